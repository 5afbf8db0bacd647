import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { globSync } from 'tinyglobby';
import { expect, it } from 'vitest';
import { CI, FULL_RUN_ONLY, QUICK } from '../levels.js';
import { BUILT_TIERS, patternsOf, TIERS, type Tier } from '../projects.js';

const support = (name: string): string => join('test', 'support', `${name}.ts`);

/** Files that start the built program, a real etcd, or a program built for a test. */
const PROGRAMS = ['binary', 'real-programs', 'child-program'].map(support);

/** Returns the files in `test` that a test loads, including the test itself. */
function loadedFiles(path: string, found = new Set<string>()): Set<string> {
  if (found.has(path)) return found;
  found.add(path);
  const imports = readFileSync(path, 'utf8').matchAll(/from '(\.[^']+)\.js'/g);
  for (const [, name = ''] of imports) {
    const file = `${join(dirname(path), name)}.ts`;
    if (file.startsWith('test')) loadedFiles(file, found);
  }
  return found;
}

function filesOf(tier: Tier): string[] {
  const { include, exclude } = patternsOf(tier);
  return globSync(include, { ignore: exclude });
}

it('unit tests start no program', () => {
  const files = filesOf('unit');
  expect(files.length).toBeGreaterThan(100);
  const starts = (file: string): boolean => {
    const loaded = loadedFiles(file);
    return PROGRAMS.some((program) => loaded.has(program));
  };
  expect(files.filter(starts), 'name them NAME.slow.test.ts').toEqual([]);
});

it('only tiers with a build start the built program', () => {
  const files = TIERS.filter((tier) => !BUILT_TIERS.includes(tier)).flatMap(filesOf);
  expect(files.filter((file) => loadedFiles(file).has(support('binary')))).toEqual([]);
});

it('the tests of npm test need no S3 server', () => {
  const files = QUICK.tiers.flatMap(filesOf);
  expect(files.filter((file) => loadedFiles(file).has(support('s3-server')))).toEqual([]);
});

it('.ci/run has every tier', () => {
  expect(new Set([...QUICK.tiers, ...CI.tiers])).toEqual(new Set(TIERS));
});

it('each pattern for the full run takes some test out of .ci/run', () => {
  const files = new Set(CI.tiers.flatMap(filesOf));
  const isUsed = (pattern: string) => globSync(pattern).some((file) => files.has(file));
  expect(FULL_RUN_ONLY.filter((pattern) => !isUsed(pattern))).toEqual([]);
});

it('npm test has the tests of the safety rules', () => {
  expect(QUICK.tiers.flatMap(filesOf)).toEqual(
    expect.arrayContaining(globSync('test/safety/*.test.ts')),
  );
});

it('tests do not mock modules, because test files share the loaded modules', () => {
  const mocks = /\bvi\.(do)?[mM]ock\(/;
  const files = globSync('test/**/*.test.ts');
  expect(files.filter((file) => mocks.test(readFileSync(file, 'utf8')))).toEqual([]);
});

it('every test belongs to one tier', () => {
  const all = TIERS.flatMap(filesOf);
  expect(all.sort()).toEqual(globSync('test/**/*.test.ts').sort());
});
