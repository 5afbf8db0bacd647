/**
 * What `etcdkit` without arguments shows on a terminal. The list of all commands is four screens
 * long, so its beginning would scroll away. This page fits 24 lines of 80 columns with the prompt.
 */
import { PROGRAMS } from './programs.js';
import { wrap } from './wrap.js';

type Example = readonly [command: string, purpose: string];

const EXAMPLES_BY_TASK: Readonly<Record<string, readonly Example[]>> = {
  'Back up from a script': [
    ['backup run --to DIR', 'Take a verified backup'],
    ['backup verify DIR --drill', 'Test that it restores'],
  ],
  'Debug a cluster': [
    ['top', 'See members, load and keys'],
    ['history --since 10m', 'See what has just changed'],
  ],
  'Inspect a write-ahead log offline': [
    ['dump-logs DATA_DIR', 'Print its entries'],
    ['wal grep KEY --from DATA_DIR', 'Find the writes to a key'],
    ['wal verify DATA_DIR', 'Check it for corruption'],
  ],
  'Test in CI': [
    ['exec -- ./test.sh', 'Run tests on a temporary etcd'],
    ['wait --healthy', 'Wait until a cluster is ready'],
  ],
  'Recover from an incident': [
    ['doctor', 'Find the cause and the fix'],
    ['revert KEY', 'Undo a change or a deletion'],
    ['backup restore --from DIR --to NEW_DIR', 'Restore the latest backup'],
  ],
};

/** Returns the page. A terminal too narrow for two columns gets each purpose below its command. */
export function firstScreen(width: number): string {
  const head = (command: string): string => `  etcdkit ${command}`;
  const all = Object.values(EXAMPLES_BY_TASK).flat();
  const column = Math.max(...all.map(([command]) => head(command).length)) + 2;
  const fitsTwoColumns = all.every(([, purpose]) => column + purpose.length <= width);
  const row = ([command, purpose]: Example): string =>
    fitsTwoColumns
      ? `${head(command).padEnd(column)}${purpose}\n`
      : `${head(command)}\n      ${purpose}\n`;
  const tasks = Object.entries(EXAMPLES_BY_TASK).map(
    ([task, examples]) => `${task}\n${examples.map(row).join('')}`,
  );
  const pointers = [
    'Choose a cluster with --endpoints, --context or --kubeadm.',
    '"etcdkit --help" lists all commands, and "etcdkit COMMAND --help" explains one.',
  ];
  return [
    wrap(PROGRAMS.etcdkit.summary, width),
    tasks.join(''),
    pointers.map((line) => wrap(line, width)).join(''),
  ].join('\n');
}
