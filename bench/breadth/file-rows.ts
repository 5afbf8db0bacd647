import { NEEDLE, NEEDLE_KEY } from '../data/shapes.js';
import { DIFFERS, JUDGES, KUBERNETES, likeEtcdutl, type Row, row } from './row.js';

/** For a command that changes a data directory. */
const COPY = { before: 'cp -r dir out/d' };
const SAVE = 'etcdctl snapshot save out/s && etcdutl snapshot status out/s';
const WAL = 'dir/member/wal/*.wal';

const DATABASES: readonly Row[] = [
  likeEtcdutl('snapshot status new.db'),
  likeEtcdutl('snapshot restore new.db --data-dir out/d'),
  row('snapshot diff old.db new.db', DIFFERS),
  row('diff --from old.db --to new.db', DIFFERS),
  // etcdutl changes the file that it hashes.
  likeEtcdutl('hashkv out/db', { before: 'cp dir/member/snap/db out/db' }),
  likeEtcdutl('defrag --data-dir out/d', COPY),
  row('migrate --data-dir out/d --target-version 3.5 --force', COPY),
  row('export out/d out/e', {
    before: 'etcdkit snapshot restore new.db --data-dir out/d --format etcdkit',
  }),
  row('db verify new.db'),
  row('verify dir'),
  row('doctor --from dir', JUDGES),
  row('salvage dir --to out/d'),
  row('pick-survivor dir'),
  row('exec --seed new.db -- true'),
  row('dump-db hash dir'),
  row('dump-db list-bucket dir'),
  row('dump-db iterate-bucket dir key --decode'),
  row('dump-db iterate-bucket dir key --decode --limit 10'),
  row('dump-db scan-keys dir $MID'),
];

/** Writes the number of the first leaf page with several elements to `out/leaf`. */
const FIND_LEAF = {
  before: `etcdkit bbolt pages old.db | awk '$2 == "leaf" && $3 > 1 && !n++ { print $1 }' >out/leaf`,
};

const BBOLT: readonly Row[] = [
  ...['buckets', 'check', 'info', 'inspect', 'pages', 'stats', 'surgery meta validate'].map(
    (name) => row(`bbolt ${name} new.db`),
  ),
  row('bbolt compact -o out/db new.db'),
  row('bbolt dump new.db 0'),
  row('bbolt get new.db meta consistent_index'),
  row('bbolt keys new.db key'),
  row('bbolt page new.db 0'),
  row('bbolt page-item old.db $(<out/leaf) 0', FIND_LEAF),
  ...[
    'clear-page --pageId $(<out/leaf)',
    'clear-page-elements --pageId $(<out/leaf) --from-index 0 --to-index 1',
    'copy-page --from-page $(<out/leaf) --to-page $(($(<out/leaf) + 1))',
  ].map((args) => row(`bbolt surgery ${args} --output out/db old.db`, FIND_LEAF)),
  ...[
    'freelist abandon',
    'freelist rebuild',
    'meta update --fields root:16',
    'revert-meta-page',
  ].map((args) => row(`bbolt surgery ${args} --output out/db old.db`)),
];

const BACKUPS: readonly Row[] = [
  row('backup run --to out/b', { peer: `${SAVE} && zstd -q out/s` }),
  row('backup run --to out/b --compression gzip', { peer: `${SAVE} && gzip out/s` }),
  row('backup follow --to out/b --interval 1s -w json', {
    // With the full backup alone, it has to catch up on the second half.
    before: 'mkdir out/b && cp store/*.db.zst store/*.json out/b',
    until: '"revision":$LAST',
  }),
  row('backup list store'),
  row('backup prune store --keep-last 1 --dry-run'),
  row('backup verify store'),
  row('backup verify store --drill'),
  row('backup restore store --data-dir out/d'),
  { command: 'library makeBackup $CLUSTER out/b' },
  { command: 'library verifyBackup store' },
];

const LOGS: readonly Row[] = [
  row('wal verify dir'),
  row('wal stat dir'),
  row(`wal grep ${NEEDLE_KEY} --from dir`, { peer: `grep -ac ${NEEDLE_KEY} ${WAL}` }),
  row(`wal grep --value ${NEEDLE} --from dir`, { peer: `grep -ac ${NEEDLE} ${WAL}` }),
  row('wal grep /app/config --from dir --summary'),
  row('wal grep -n team-1 --from dir --summary', KUBERNETES),
  row('wal grep --rev $LAST --from dir'),
  row(`wal follow dir --key ${NEEDLE_KEY} --start-index 1`, { until: '\n' }),
  row('wal replay dir --to $EMPTY --dry-run'),
  row('dump-logs dir --start-index 1'),
  row('dump-logs dir --start-index 1 --summary'),
  row('dump-logs dir --last 10 --summary'),
  row('dump-logs dir --events'),
  { command: 'library readLog dir' },
];

/** The uses of whole files, directories and stores. None of them writes to `$CLUSTER`. */
export const FILE_ROWS: readonly Row[] = [...DATABASES, ...BBOLT, ...BACKUPS, ...LOGS];
