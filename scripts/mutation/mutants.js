import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Instrumenter } from '@stryker-mutator/instrumenter';

/** Nearly all texts are messages, whose wording no test should fix. */
const OPTIONS = { plugins: null, ignorers: [], excludedMutations: ['StringLiteral'] };
const SILENT = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false };

/**
 * Lets Stryker put all mutants into the text of some files, each behind a switch. The names of the
 * mutants depend on their code and not on their lines, so a seed keeps most of its sample when the
 * files change.
 * @param paths `active` is a file with the id of the mutant to switch on. Without it, the code
 *   appends the ids of the mutants that it reaches to the file `reached`. Files also get to the
 *   programs that tests start with an environment of their own.
 */
export async function instrument(names, paths) {
  const texts = new Map(names.map((name) => [name, readFileSync(name, 'utf8')]));
  const sources = [...texts].map(([name, content]) => ({ name, content, mutate: true }));
  const { files, mutants } = await new Instrumenter(SILENT).instrument(sources, OPTIONS);
  const counts = new Map();
  const described = ({ id, fileName: file, location: { start, end }, replacement }) => {
    const lines = texts
      .get(file)
      .split('\n')
      .slice(start.line, end.line + 1);
    lines.push(lines.pop().slice(0, end.column));
    const change = [lines.join(' ').slice(start.column), replacement].map(shortened).join('  =>  ');
    const key = `${file} ${change}`;
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return { id, name: hash(`${key} ${counts.get(key)}`), file, line: start.line + 1, change };
  };
  return {
    files: files.map(({ name, content }) => ({ name, content: withSwitches(content, paths) })),
    mutants: mutants.filter(({ status }) => status !== 'Ignored').map(described),
  };
}

export function sampleOf(mutants, seed, count) {
  const ranked = mutants.map((mutant) => ({ mutant, rank: hash(`${seed} ${mutant.name}`) }));
  ranked.sort((a, b) => a.rank.localeCompare(b.rank));
  return ranked.slice(0, count).map(({ mutant }) => mutant);
}

function withSwitches(content, paths) {
  const [active, reached] = [paths.active, paths.reached].map((path) => JSON.stringify(path));
  return `import * as $fs from 'node:fs';
    const $active = $fs.existsSync(${active}) ? $fs.readFileSync(${active}, 'utf8') : undefined;
    const $isActive = (id) => id === $active;
    const $seen = (globalThis.reachedMutants ??= new Set());
    function $reach(...ids) {
      if ($active !== undefined || $seen.has(ids[0])) return;
      $seen.add(ids[0]);
      $fs.appendFileSync(${reached}, JSON.stringify({ ids }) + '\\n');
    }
    ${content.replace(/stryMutAct_\w+\("/g, '$isActive("').replace(/stryCov_\w+\("/g, '$reach("')}`;
}

function hash(text) {
  return createHash('sha256').update(text).digest('hex').slice(0, 8);
}

function shortened(code) {
  return code.replace(/\s+/g, ' ').slice(0, 100);
}
