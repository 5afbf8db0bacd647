/** The meaning of exit codes, by code. */
export type ExitCodes = Readonly<Record<string, string>>;

/** The codes of all commands. The numbers are those of etcdctl. */
export const COMMON_EXIT_CODES: ExitCodes = {
  0: 'the command has done all that it said',
  1: 'an error, such as a refused request or a timeout; also an unknown command or flag, or a flag with an invalid value',
  2: "no connection to the cluster. etcd's own commands, such as `get`, mostly report this with 1",
  3: 'invalid input, such as a transaction, a file to import or a wrong key for a backup',
  4: 'an unsupported feature or output format',
  5: 'interrupted: a download or a watch ended early',
  6: 'a file, directory or bucket is missing or cannot be used',
  128: 'wrong arguments, including an empty value for a flag that etcdkit adds',
  141: 'the program that read the output has ended',
};

const LIKE_DIFF = { 0: 'nothing differs', 1: 'something differs', 2: 'an error' };
const DELETED_AGAIN = 'a key was written, but has been deleted again';
const INCOMPLETE = `the restore of Kubernetes objects is incomplete, or ${DELETED_AGAIN}`;
const PARTIAL_LOG = 'part of the WAL is corrupt or missing';
const SOUND = { 0: 'the data is intact', 1: 'the data is damaged, or cannot be read' };

/** The codes that have a special meaning for a command, by the command's words. */
export const EXIT_CODES: Readonly<Record<string, ExitCodes>> = {
  'auth can-i': { 0: 'the access is allowed', 1: 'the access is denied, or an error' },
  'backup follow': {
    0: 'the command was stopped by a signal, and all changes that it had received are stored',
    1: 'the changes are stored after a doubtful backup',
    2: 'the cluster did not answer at startup, or for the time of `--give-up-after`',
    6: 'the directory or bucket cannot be written',
  },
  'backup list': {
    1: 'there are no backups, and the location holds other files or is an unused prefix of a bucket; or `--max-age` is not met',
  },
  'backup prune': {
    0: 'all expired backups were removed, or reported as locked',
    1: 'there are no backups, or none with a given name or tag; or, without a `--keep` flag, a selected backup must stay',
    6: 'the directory or bucket cannot be read, or refuses a removal',
  },
  'backup restore': {
    1: 'there is no such backup, or it is damaged; or a key could not be restored into a running cluster',
    3: 'the backup is encrypted, and the key is missing or wrong',
    7: INCOMPLETE,
  },
  'backup run': {
    0: 'the backup is complete',
    1: "the member's database is damaged, or the backup is stored as doubtful",
    2: 'no endpoint can be backed up, or the member refuses the snapshot: with authentication on, the user needs the role `root`',
    5: 'the download ended early',
    6: 'the directory or bucket cannot be used, an old backup that is not locked cannot be removed, or the metrics cannot be written',
  },
  'backup verify': {
    0: 'all checked backups are valid',
    1: 'a backup is damaged or doubtful, there is no backup, or `--window` or `--max-age` is not met',
    3: 'a backup is encrypted, and the key is missing or wrong; or a file is not unpacked because of its format or size',
    6: 'a file cannot be read, or there is no space for temporary files',
  },
  batch: { other: 'the code of the first command that failed' },
  'cert inspect': { 1: 'there is no certificate, or the handshake got no answer' },
  'check perf': { 1: 'the cluster is too slow for the load, or an error' },
  conformance: { 0: 'nothing is missing', 1: 'a feature is missing, or a check got no answer' },
  cp: { 7: 'another client changed a copy meanwhile, or the target lacks a lease' },
  'db verify': SOUND,
  diff: LIKE_DIFF,
  doctor: {
    0: 'no problem was found',
    1: 'there is a verdict, a server log leaves a doubt, or an answer did not arrive',
    128: 'a data directory is missing',
  },
  'dump-logs': { 7: PARTIAL_LOG },
  edit: {
    1: 'the editor failed, the key was changed meanwhile, or an error',
    3: 'the edited text is invalid',
  },
  'endpoint health': { 0: 'all endpoints are healthy', 1: 'an endpoint is not healthy' },
  'endpoint status': { 1: 'an endpoint did not answer' },
  exec: {
    127: 'the program was not found',
    other: 'the code of the program; 128 + N if the signal N killed it',
  },
  fault: {
    1: 'the command does not run under `exec`, or the fault cannot be injected, for example after quorum loss',
    128: 'an unknown fault or member, or wrong arguments',
  },
  grep: { 0: 'something matches', 1: 'nothing matches', 2: 'an error' },
  history: { 1: 'the output may be incomplete, or an error', 7: PARTIAL_LOG },
  import: { 3: 'the file is refused, and nothing was written', 7: DELETED_AGAIN },
  link: { 1: 'another program has one of the names' },
  'lease keep-alive': {
    0: 'the cluster says that the lease has expired or was revoked',
    2: 'the lease cannot be renewed, and may still exist',
  },
  lock: {
    75: 'with `--try`, another client holds the lock',
    76: 'the lock was lost while the program ran',
    124: 'another client still held the lock after `--timeout`',
    other: 'the code of the program that ran under the lock',
  },
  'maintain recover-space': { 1: 'a step failed, or the database stays full' },
  mv: {
    7: 'another client changed a key meanwhile, or the target lacks its lease; it is not deleted',
  },
  'make-mirror': { 1: 'an error; with `--verify`, keys differ', 2: 'with `--verify`, an error' },
  'pick-survivor': {
    1: 'none of the members can start with intact data, or a named directory is missing or is no data directory',
  },
  revert: {
    1: 'there is nothing to revert, the plan was declined, or an error',
    7: 'some changes were not reverted, for example because a key has changed again',
  },
  salvage: {
    0: 'no loss was found, and no key is doubtful',
    1: 'there is no result: nothing is left, a server uses the directory, or the target cannot be written',
    3: 'the backup is damaged, or belongs to another cluster',
    7: 'the result was written, but something is or may be lost',
    128: 'the data directory is missing, or other wrong arguments',
  },
  'snapshot diff': LIKE_DIFF,
  'snapshot save': { 5: 'any failure after the arguments were checked' },
  top: { 1: 'without a terminal: the report is incomplete' },
  txn: {
    0: 'the transaction ran, whether or not its conditions held',
    3: 'the input is invalid or ends early, and nothing was sent',
  },
  undelete: { 7: `${INCOMPLETE}; or the WAL or the backups that were read may lack keys` },
  verify: SOUND,
  wait: {
    0: 'the condition holds',
    124: 'the condition did not hold in time, or the cluster did not answer',
  },
  'wal follow': { 7: PARTIAL_LOG },
  'wal grep': { 0: 'an entry was found', 1: 'no entry was found', 2: 'an error', 7: PARTIAL_LOG },
  'wal replay': {
    1: 'the user lacks permission for some writes in the WAL, or an error',
    7: PARTIAL_LOG,
  },
  'wal stat': { 7: PARTIAL_LOG },
  'wal verify': SOUND,
  watch: {
    5: 'the server ended the watch: the revision is compacted, or the cluster was restored',
  },
};
