import { SHORTFALLS } from '../../src/base/shortfall.js';

/** The meaning of exit codes, by code. */
type ExitCodes = Readonly<Record<string, string>>;

/** The codes of all commands. Apart from 7, the numbers are those of etcdctl. */
const COMMON_EXIT_CODES: ExitCodes = {
  0: 'the command has done all that it said',
  1: 'an error, such as a refused request, a timeout or damaged data',
  2: "no connection to the cluster. etcd's own commands, such as `get`, mostly report this with 1",
  3: 'invalid input, such as a transaction, a file to import, or a missing or wrong key for a backup',
  4: 'an unsupported feature or output format',
  5: 'interrupted: a download or a watch ended early',
  6: 'a file, directory or bucket is missing or cannot be used',
  7: 'a part of the answer or the work is missing, and stderr names it. If a plan already knows that, nothing is written, and its dry run has the same code',
  128: "a wrong or ambiguous command line. Under the names of etcd's programs, an unknown command or flag has their code, mostly 1",
  141: 'the program that read the output has ended',
};

const LIKE_DIFF = { 1: 'something differs', 2: 'an error' };
const LIKE_GREP = { 1: 'nothing matches', 2: 'an error' };
const SOUND = { 1: 'the data is damaged, or cannot be read' };
const NOTHING_TO_DO = { 1: 'nothing matches, or the plan was declined' };

/** The codes that are an answer of a command, or that it uses in a way of its own. */
export const EXIT_CODES: Readonly<Record<string, ExitCodes>> = {
  'auth can-i': { 1: 'the access is denied' },
  'backup follow': { 2: 'the cluster did not answer at startup, or for `--give-up-after`' },
  'backup list': { 1: 'the location is no store, or `--max-age` is not met' },
  'backup prune': { 1: 'there is no such backup, or a selected one must stay' },
  'backup run': { 2: 'the member refuses the snapshot, for example without the role `root`' },
  'backup verify': {
    1: 'a backup is damaged or doubtful, or `--window` or `--max-age` is not met',
  },
  batch: { other: 'the code of the first command that failed' },
  'cert inspect': { 1: 'there is no certificate, or the handshake got no answer' },
  'check perf': { 1: 'the cluster is too slow for the load' },
  conformance: { 1: 'a feature is missing, or a check got no answer' },
  'db verify': SOUND,
  diff: LIKE_DIFF,
  doctor: {
    1: 'there is a verdict, a server log leaves a doubt, or an answer did not arrive',
    128: 'a data directory is missing',
  },
  'endpoint health': { 1: 'an endpoint is not healthy' },
  exec: {
    127: 'the program was not found',
    other: 'the code of the program; 128 + N if the signal N killed it',
  },
  grep: LIKE_GREP,
  'lease keep-alive': {
    0: 'the cluster says that the lease has expired or was revoked',
    2: 'the lease cannot be renewed, and may still exist',
  },
  link: { 1: 'another program has one of the names' },
  lock: {
    75: 'with `--try`, another client holds the lock',
    76: 'the lock was lost while the program ran',
    124: 'another client still held the lock after `--timeout`',
    other: 'the code of the program that ran under the lock',
  },
  'make-mirror': { 1: 'with `--verify`, keys differ', 2: 'with `--verify`, an error' },
  'pick-survivor': { 1: 'no member can start with intact data, or a named directory is missing' },
  revert: NOTHING_TO_DO,
  salvage: { 128: 'a data directory is missing' },
  'snapshot diff': LIKE_DIFF,
  'snapshot save': { 5: 'the download has failed' },
  txn: { 0: 'the transaction ran, whether or not its conditions held' },
  undelete: NOTHING_TO_DO,
  verify: SOUND,
  wait: { 124: 'the condition did not hold in time, or the cluster did not answer' },
  'wal grep': LIKE_GREP,
  'wal verify': SOUND,
};

/** Returns the rows of the manual's table: the code, the commands that have it, and its meaning. */
export function exitCodeRows(): string[][] {
  const commandsBy = new Map<string, string[]>();
  for (const [command, codes] of Object.entries(EXIT_CODES)) {
    for (const row of Object.entries(codes).map((entry) => JSON.stringify(entry)))
      commandsBy.set(row, [...(commandsBy.get(row) ?? []), `\`${command}\``]);
  }
  const rows = [
    ...Object.entries(COMMON_EXIT_CODES).map(([code, text]) => [code, 'all', text]),
    ...Object.entries(SHORTFALLS).map(([kind, { exitCode, sentence }]) => [
      String(exitCode),
      'all',
      `\`${kind}\`: ${sentence}`,
    ]),
    ...[...commandsBy].map(([row, commands]) => {
      const [code = '', text = ''] = JSON.parse(row) as string[];
      return [code, commands.join(', '), text];
    }),
  ];
  const rank = ([code]: readonly string[]): number => (code === 'other' ? 256 : Number(code));
  return rows.sort((a, b) => rank(a) - rank(b));
}
