/**
 * The pages that a newcomer sees first: `etcdkit --help`, and a part of it for `etcdkit` without
 * arguments. They show a few commands for each task, all of which work with a plain etcd.
 */
import { PROGRAMS } from './programs.js';
import { wrap } from './wrap.js';

/** The mark before a command that writes, by what it writes. */
const MARKS = { cluster: '*', files: '+' } as const;
const LEGEND = `${MARKS.cluster} changes the cluster   ${MARKS.files} writes files   The others only read.`;

interface Example {
  readonly line: string;
  readonly purpose: string;
  readonly writes?: keyof typeof MARKS;
  /** Whether the first screen has it too. */
  readonly isFirst?: true;
}

const EXAMPLES_BY_TASK: Readonly<Record<string, readonly Example[]>> = {
  'Read and write keys': [
    { line: 'ls /', purpose: 'List one level of keys' },
    { line: 'get KEY', purpose: 'Print a value' },
    { line: 'put KEY VALUE', purpose: 'Set a value', writes: 'cluster' },
    { line: 'del KEY', purpose: 'Delete a key', writes: 'cluster' },
  ],
  'Back up and restore': [
    { line: 'backup run --to DIR', purpose: 'Take a backup', writes: 'files', isFirst: true },
    // It records the result in the backup's manifest.
    {
      line: 'backup verify DIR --drill',
      purpose: 'Test that it restores',
      writes: 'files',
      isFirst: true,
    },
    {
      line: 'backup restore DIR --data-dir NEW_DIR',
      purpose: 'Restore the latest backup',
      writes: 'files',
      isFirst: true,
    },
  ],
  'Debug a cluster': [
    { line: 'doctor', purpose: 'Find why it is slow or down', isFirst: true },
    { line: 'top', purpose: 'See members, load and keys' },
    { line: 'history KEY', purpose: 'See how a key has changed', isFirst: true },
    { line: 'diff --from DIR', purpose: 'Compare with a backup' },
    { line: 'revert KEY', purpose: "Undo a key's last change", writes: 'cluster', isFirst: true },
  ],
  'Inspect and recover the files of a member': [
    { line: 'dump-logs DATA_DIR', purpose: 'Print its write-ahead log' },
    { line: 'wal grep KEY --from DATA_DIR', purpose: 'Find the writes to a key', isFirst: true },
    { line: 'verify --data-dir DATA_DIR', purpose: 'Check it for damage', isFirst: true },
    { line: 'pick-survivor DATA_DIR', purpose: 'Recover from quorum loss' },
    { line: 'salvage DATA_DIR --to SAVED_DIR', purpose: 'Rescue its data', writes: 'files' },
  ],
  'Test in CI': [
    { line: 'exec -- ./test.sh', purpose: 'Run tests on a temporary etcd', isFirst: true },
    { line: 'wait --healthy', purpose: 'Wait until a cluster is ready' },
  ],
};

const CONNECTIONS: readonly (readonly [flag: string, meaning: string])[] = [
  ['--endpoints HOST:PORT', "with etcdctl's other flags, or its ETCDCTL_* variables"],
  ['--kubeadm', 'to the etcd of this Kubernetes node, as root'],
  ['--context NAME', 'with the settings that "etcdkit context set" has stored'],
];

/** Returns the page of `etcdkit --help`, which has at most 50 rows of 80 columns. */
export function overview(width: number): string {
  const column = Math.max(...CONNECTIONS.map(([flag]) => flag.length));
  const connections = CONNECTIONS.map(([flag, meaning]) =>
    wrap(meaning, width, `  ${flag.padEnd(column)}  `),
  );
  const pointers = [
    'All commands, such as serve, member and lease: etcdkit help --all',
    'The flags and examples of one: etcdkit COMMAND --help',
    'The flags that all of them accept: etcdkit options',
  ];
  return [
    wrap(PROGRAMS.etcdkit.summary, width),
    `Connect\n${connections.join('')}`,
    ...taskLists(width, () => true),
    wrap(LEGEND, width),
    pointers.map((line) => wrap(line, width)).join(''),
  ].join('\n');
}

/** Returns the part of the overview that fits 24 rows of 80 columns, with the prompt. */
export function firstScreen(width: number): string {
  const pointers = [
    'Choose a cluster with --endpoints, --kubeadm or --context.',
    'More: etcdkit --help',
  ];
  return [
    wrap(PROGRAMS.etcdkit.summary, width),
    taskLists(width, ({ isFirst }) => isFirst === true).join('') + wrap(LEGEND, width),
    pointers.map((line) => wrap(line, width)).join(''),
  ].join('\n');
}

/** A terminal too narrow for two columns gets each purpose below its command. */
function taskLists(width: number, isShown: (example: Example) => boolean): string[] {
  const head = ({ line, writes }: Example): string =>
    `${writes === undefined ? ' ' : MARKS[writes]} etcdkit ${line}`;
  const all = Object.values(EXAMPLES_BY_TASK).flat();
  const column = Math.max(...all.map((example) => head(example).length)) + 2;
  const fitsTwoColumns = all.every(({ purpose }) => column + purpose.length <= width);
  const row = (example: Example): string =>
    fitsTwoColumns
      ? `${head(example).padEnd(column)}${example.purpose}\n`
      : `${head(example)}\n      ${example.purpose}\n`;
  return Object.entries(EXAMPLES_BY_TASK).flatMap(([task, examples]) => {
    const rows = examples.filter(isShown).map(row);
    return rows.length === 0 ? [] : `${task}\n${rows.join('')}`;
  });
}
