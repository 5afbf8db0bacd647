import { argumentBytes } from '../../base/argument-bytes.js';
import { boolFlag, type Flags } from '../../base/flags/declaration.js';
import { shownKey } from '../../base/shown-key.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
import { type CopyOptions, planCopy } from '../../tools/write/copy-keys.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { badArguments } from '../exit.js';
import { keyProgress } from '../reading.js';
import type { Terminal } from '../terminal/terminal.js';
import { lineOfReading } from './other-reading.js';
import { grantedLine, keyCount, printReport, runWrite } from './write-keys.js';
import { WRITE_FLAGS, type WriteTarget } from './write-target.js';

/*
 * What the commands `cp` and `mv` share: their flags, the reading of their arguments, and their
 * output.
 */

/** The flags of `cp` and `mv`. */
export const COPY_FLAGS = {
  ...WRITE_FLAGS,
  prefix: boolFlag('select all keys that begin with the first argument, and replace that part'),
  overwrite: boolFlag('replace keys that exist with another value or lease'),
  force: boolFlag(
    'include Kubernetes objects, although their names stay as they are; accept a new name that looks mistaken',
  ),
  'with-leases': boolFlag(
    'grant the leases that the target lacks (default: if the keys are from another cluster)',
  ),
};

/**
 * Matches an argument that looks like a cluster, such as `context:staging` or `10.0.0.1:2379`. A
 * user who writes one in place of the new key has probably meant `--to`. `user:123` does not match.
 */
const LIKE_A_CLUSTER =
  /^(context:|(https?|unixs?):\/\/|(localhost|[\d.]{7,}|\[.+\]|[\w-]+(\.[\w-]+)+):\d+|[^/]+:2379$)/;

interface CopyNames extends Pick<CopyOptions, 'from' | 'to' | 'isPrefix' | 'allowsObjects'> {
  /** The value of `--to`, or the context that stands in place of the second key. */
  readonly place: string;
}

/**
 * Returns the old and the new name.
 * @throws CommandFailure, also if the new name is probably mistaken
 */
export async function copyNames(
  command: 'cp' | 'mv',
  input: ParsedArguments<typeof COPY_FLAGS>,
  terminal: Terminal,
): Promise<CopyNames> {
  const { flags, positionals, given } = input;
  const [from, second, surplus] = positionals;
  if (from === undefined || surplus !== undefined || !(second || flags.to || given.has('from'))) {
    throw badArguments('the command needs two keys, or two prefixes and --prefix', {
      hint: 'with --from or --to, one is enough',
    });
  }
  const shown = (key: string): string => shownKey(argumentBytes(key));
  const isPrefix = meansPrefix(from, flags.prefix);
  let [to, place] = [second ?? from, flags.to];
  const line = (keys: readonly string[], ...added: string[]): string =>
    `  ${lineOfReading(command, COPY_FLAGS, input, { positionals: keys, added }, terminal)}`;
  const refusal = (doubt: string, likely: string) =>
    badArguments(`${doubt}. Nothing was changed.`, {
      hint: `${likely}\nTo take the name as it is:\n${line(positionals, '--force')}`,
    });
  if (place === '' && LIKE_A_CLUSTER.test(to) && !LIKE_A_CLUSTER.test(from)) {
    if (contextNameIn(to) !== undefined) [to, place] = [from, to];
    else if (!flags.force) {
      const likely = `To write to that cluster:\n${line([from], `--to=${to}`)}`;
      throw refusal(`${shown(to)} could be a key or a cluster`, likely);
    }
  }
  if (place === '' && !flags.force && (await isContextName(from, to, input, terminal))) {
    const likely = `To write to that cluster:\n${line([from], `--to=context:${to}`)}`;
    throw refusal(`${shown(to)} could be a key or a context`, likely);
  }
  if (isPrefix && from !== '' && from.endsWith('/') !== to.endsWith('/')) {
    const doubt = `only one prefix ends with "/", so ${shown(`${from}x`)} would become ${shown(`${to}x`)}`;
    const folders = [from, to].map((name) => name.replace(/\/?$/, '/'));
    if (!flags.force) throw refusal(doubt, `To keep the slash:\n${line(folders)}`);
  } else if (!isPrefix && to.endsWith('/')) {
    to += from.slice(from.lastIndexOf('/') + 1);
    terminal.error(`The new name is ${shown(to)}\n`);
  }
  const keys = { from: argumentBytes(from), to: argumentBytes(to) };
  return { ...keys, place, isPrefix, allowsObjects: flags.force };
}

/** Whether a path such as `/app/a` is to get the bare name of one of the user's contexts. */
async function isContextName(
  from: string,
  to: string,
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<boolean> {
  if (!from.includes('/') || to.includes('/')) return false;
  const { usableContexts } = await import('../connection/contexts-file.js');
  return (await usableContexts(input, terminal)).has(to);
}

/** @throws CommandFailure, also if a key was not copied or renamed */
export async function runCopy(
  request: Omit<CopyOptions, keyof WriteTarget>,
  target: WriteTarget,
): Promise<void> {
  const { terminal, isJson, isDryRun } = target;
  const onProgress = keyProgress(terminal, isJson ? 'json' : 'simple');
  const plan = await planCopy({ ...target, ...request, onProgress });
  const report = await runWrite(plan, {
    ...target,
    // If a lease ends during a copy within one cluster, the original has gone with it.
    lostLeases: request.source ? target.lostLeases : 'skip',
  });
  const { copied, deleted } = plan.done;
  const verb = `${isDryRun ? 'would be ' : ''}${deleted === undefined ? 'copied' : 'renamed'}`;
  const unchanged = deleted === undefined ? report.count('unchanged') : 0;
  const lines = [
    `${keyCount(deleted ?? report.written)} ${verb}`,
    grantedLine(report, 'granted'),
    unchanged > 0 ? `already as wanted: ${keyCount(unchanged)}` : undefined,
  ];
  await printReport(
    report,
    { lines, fields: { copied, deleted: deleted ?? 0, granted_leases: report.grantedLeases } },
    target,
  );
  if (request.deletesOriginals && deleted === undefined) terminal.error('No old key is deleted.\n');
  report.requireComplete();
}
