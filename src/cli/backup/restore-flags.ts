import { boolFlag, type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { namesCluster } from '../../tools/sources/endpoint-text.js';
import { isBackupName } from '../../tools/stores/file-names.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { CONFIRM_FLAGS, keysAfterSource, prefixFlag } from '../args/grammar.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { requireAtMostOne } from '../args/time-flags.js';
import type { Context } from '../connection/contexts-file.js';
import { badArguments } from '../exit.js';
import { RESTORE_FLAGS } from '../files/member-flags.js';
import { OBJECT_RESTORE_FLAGS, restoredSelection } from '../kubernetes/restore-flags.js';
import { SOURCE_FLAGS } from '../sources/source-flags.js';
import { INCOMPLETE_FLAG, SKIP_FLAGS } from '../write/write-target.js';
import { onlyStoreOf } from './backup-context.js';
import { TAG_FLAG } from './store-arguments.js';

/*
 * The flags of `backup restore`, and which of them go together. The command has two modes with
 * different flags: it creates data directories, or it puts keys back into a running cluster. The
 * value of `--to` selects the mode.
 */

/** Flags of a restore into new data directories, in addition to those of `snapshot restore`. */
const CLUSTER_FLAGS = {
  'all-members': boolFlag(
    'restore all members, each into a directory below --data-dir: those of --initial-cluster or, without it, those in the backup',
  ),
  'if-missing': boolFlag(
    'do nothing if --data-dir already has a member, for a restore before each start of a server',
  ),
  for: valueFlag(
    'string',
    '',
    'kubernetes: raise the revisions above those that clients have seen, mark the old ones as compacted, and print what to restart (default for data that an API server has written)',
    { values: ['kubernetes'] },
  ),
  'with-files': boolFlag(
    'also put the included files back in their places, with the manifests of static pods last; overwrites nothing',
  ),
  'replace-cluster': boolFlag(
    'with --kubeadm or --static-pod: restore the member even if its peers still have a quorum, and perhaps newer data',
  ),
  'files-to': valueFlag(
    'string',
    '',
    'write the included files below this directory; without another target, restore only them',
    { ifRepeated: 'refuse', mayBeEmpty: false },
  ),
  node: valueFlag(
    'string',
    '',
    'take the included files of this node, as "backup list" names it (default: --name, or this host)',
    { ifRepeated: 'refuse', mayBeEmpty: false },
  ),
  'to-snapshot': valueFlag(
    'string',
    '',
    'write a new snapshot file for etcdutl, k3s, RKE2 or Talos instead of a data directory; - for standard output',
    { ifRepeated: 'refuse', mayBeEmpty: false },
  ),
};

/**
 * The flags that select Kubernetes objects, except `--name`. That flag also names the restored
 * member, and is declared as in `snapshot restore`.
 */
const { name: _names, ...OBJECT_FLAGS } = OBJECT_RESTORE_FLAGS;
/** The flags for plain keys, which cannot be combined with a selection of Kubernetes objects. */
const KEY_FLAGS = ['prefix', 'all-keys', 'with-leases', 'without-leases', 'delete-created'];

/** Flags of a restore into a running cluster. */
const PARTIAL_FLAGS = {
  prefix: {
    ...prefixFlag('into a cluster: restore the keys with the given prefix'),
    ifRepeated: 'refuse' as const,
  },
  'all-keys': boolFlag('into a cluster: restore all keys, instead of those of --prefix'),
  'dry-run': boolFlag('into a cluster: only show the differences'),
  overwrite: boolFlag('into a cluster: also replace keys that exist with another value or lease'),
  'with-leases': boolFlag(
    "into a cluster: grant the backup's leases that the cluster lacks (default: if the backup is of another cluster)",
  ),
  'without-leases': boolFlag('into a cluster: restore keys whose lease has ended, without a lease'),
  ...SKIP_FLAGS,
  'delete-created': boolFlag('into a cluster: also delete keys that were created since the backup'),
  ...OBJECT_FLAGS,
};

export const BACKUP_RESTORE_FLAGS = {
  ...RESTORE_FLAGS,
  name: {
    ...RESTORE_FLAGS.name,
    ifRepeated: 'refuse' as const,
    description: `${RESTORE_FLAGS.name.description}; into a cluster: only Kubernetes objects with these names, separated by commas`,
  },
  ...CLUSTER_FLAGS,
  ...PARTIAL_FLAGS,
  from: valueFlag(
    'string',
    '',
    'the directory, bucket or file to restore (default: the store of --context)',
  ),
  to: valueFlag(
    'string',
    '',
    'a new data directory, - for a snapshot on standard output, or the endpoint or context:NAME of a running cluster to restore keys into',
    { ifRepeated: 'refuse' },
  ),
  'allow-incomplete': {
    ...INCOMPLETE_FLAG['allow-incomplete'],
    description:
      'restore a state although it may have had other users, roles or passwords than its full backup; into a cluster: write what the source has, although it may lack keys or changes',
  },
  ...TAG_FLAG,
  yes: CONFIRM_FLAGS.yes,
  ...SOURCE_FLAGS,
};

export type BackupRestoreFlags = FlagValues<typeof BACKUP_RESTORE_FLAGS>;

export type Input = ParsedArguments<typeof BACKUP_RESTORE_FLAGS>;

/**
 * A single argument is usually the backups. But a cluster needs to be told which keys it gets, so
 * if nothing else says that, the argument is the key, and the backups are those of the context.
 */
export function withKeyOfContext(input: Input, context: Context): Input {
  const { flags, given, switches, positionals } = input;
  const namesKeys = ['prefix', 'all-keys', 'namespace', 'kind', 'name'].some(
    (name) => given.has(name) || switches.has(name),
  );
  if (namesKeys || given.has('from') || positionals.length !== 1 || !namesCluster(flags.to))
    return input;
  const from = onlyStoreOf(context, '--from');
  return from ? { ...input, flags: { ...flags, from }, given: new Set([...given, 'from']) } : input;
}

/** A command line in one form, see {@link resolvedInput}. */
export interface ResolvedInput extends Input {
  /** The one key to restore, if the command line names no prefix. */
  readonly key?: string | undefined;
}

/**
 * The command can be spelled in several ways: the backups are named by an argument or by `--from`,
 * and a directory by `--to` or `--data-dir`. This brings all spellings into one form. The result has
 * the location of the backups and any backup's name as its arguments, a prefix as the value of
 * `--prefix`, and a `--to` that is no cluster in `--to-snapshot` or `--data-dir` too.
 * @throws CommandFailure
 */
export function resolvedInput(input: Input): ResolvedInput {
  const { positionals, flags, switches } = input;
  // The name of a backup follows the store. The last argument before `--prefix` is always the key.
  const nameAt = flags.from === '' ? 1 : 0;
  const candidates = switches.has('prefix') ? positionals.slice(0, -1) : positionals;
  const names = candidates.slice(nameAt, nameAt + 1).filter(isBackupName);
  const withoutName = { ...input, positionals: positionals.toSpliced(nameAt, names.length) };
  const { key, isPrefix, rest } = keysAfterSource(withoutName, flags.from);
  requireAtMostOne(input.given, ['to', 'data-dir', 'to-snapshot'], ['with-files', 'files-to']);
  const { to } = input.flags;
  if (!namesCluster(to) && /^context:|:\/\/|:$/.test(to))
    throw badArguments(withoutUrlSecrets(`--to ${to} is neither a cluster nor a local directory`));
  if (!isPrefix && !namesCluster(to))
    throw badArguments('a key needs --to with the endpoint or context:NAME of a running cluster');
  const hasPrefix = switches.has('prefix') || (!isPrefix && meansPrefix(key, false));
  const named = {
    ...(hasPrefix && { prefix: key }),
    ...(to !== '' && !namesCluster(to) && { [to === '-' ? 'to-snapshot' : 'data-dir']: to }),
  };
  return {
    ...input,
    flags: { ...input.flags, ...named },
    given: new Set([...input.given, ...Object.keys(named)]),
    positionals: [...rest, ...names],
    key: isPrefix || hasPrefix ? undefined : key,
  };
}

/** The flags that only mean something for a new data directory. */
const DIRECTORY_FLAGS = [
  ...['data-dir', 'wal-dir', 'name', 'format', 'disable-auth', 'all-members', 'if-missing'],
  ...['initial-cluster', 'initial-cluster-token', 'initial-advertise-peer-urls', 'replace-cluster'],
];

/** Says what the data is restored to. `nothing` is for `--files-to` alone. */
export function dataTargetOf({
  flags,
  given,
}: Input): 'cluster' | 'snapshot' | 'directories' | 'nothing' {
  if (namesCluster(flags.to)) return 'cluster';
  if (flags['to-snapshot'] !== '') return 'snapshot';
  const namesDirectory = given.has('data-dir') || flags['all-members'];
  return flags['files-to'] === '' || namesDirectory ? 'directories' : 'nothing';
}

/**
 * Returns the Kubernetes objects to put back, or undefined if none are selected.
 * @throws CommandFailure
 */
export function selectionToPutBack(
  flags: BackupRestoreFlags,
  given: ReadonlySet<string>,
): Selection | undefined {
  const name = given.has('name') ? flags.name.split(',') : [];
  if (name.includes('')) throw badArguments('--name must not be empty');
  return restoredSelection({ ...flags, name }, given, KEY_FLAGS);
}

/**
 * Checks that the flags can be used together.
 * @throws CommandFailure
 */
export function checkRestoreFlags(input: ResolvedInput): void {
  const { flags, given } = input;
  if (namesCluster(flags.to)) checkFlagsForCluster(input);
  else refuseFlagsForCluster(given);
  checkFlagsForFiles(input);
  if (flags['if-missing'] && flags['disable-auth']) {
    throw badArguments('--if-missing cannot be used with --disable-auth', {
      hint: 'an existing member would keep its passwords, and a later restore would open the cluster unnoticed; restore once, into a new directory',
    });
  }
  if (flags.for !== '' && flags.for !== 'kubernetes') {
    throw badArguments(`unknown --for "${flags.for}": the only valid value is kubernetes`);
  }
  const [single] = ['name', 'wal-dir', 'initial-advertise-peer-urls', 'if-missing'].filter((name) =>
    given.has(name),
  );
  if (flags['all-members'] && single !== undefined) {
    throw badArguments(`--all-members cannot be used with --${single}`);
  }
}

/** Checks the flags that concern a snapshot file or included files, so that none is ignored. */
function checkFlagsForFiles(input: Input): void {
  const { flags, given } = input;
  const target = dataTargetOf(input);
  const unused = {
    snapshot: DIRECTORY_FLAGS,
    // The other flags may stay in a command that is repeated for its files.
    nothing: ['wal-dir', 'format', 'disable-auth'],
    directories: [],
    cluster: [],
  }[target].find((name) => given.has(name));
  if (unused !== undefined) {
    const subject = target === 'snapshot' ? 'a snapshot file' : '--files-to without --data-dir';
    throw badArguments(`--${unused} has no effect on ${subject}`);
  }
  requireAtMostOne(given, ['if-missing', 'with-files', 'files-to'], ['all-members', 'with-files']);
  const readsFiles = ['with-files', 'files-to', 'kubeadm', 'static-pod'].some((name) =>
    given.has(name),
  );
  if (flags.node !== '' && !readsFiles)
    throw badArguments('--node needs --with-files, --files-to or --kubeadm');
}

/** For a restore into data directories: refuses the flags that need a running cluster. */
function refuseFlagsForCluster(given: ReadonlySet<string>): void {
  const partial = Object.keys(PARTIAL_FLAGS).find((name) => given.has(name));
  if (partial === undefined) return;
  throw badArguments(
    `--${partial} needs --to with the endpoint or context:NAME of a running cluster`,
  );
}

/** Checks the flags of a restore into a running cluster. */
function checkFlagsForCluster({ flags, given, key }: ResolvedInput): void {
  const forDirectories = Object.keys({ ...RESTORE_FLAGS, ...CLUSTER_FLAGS });
  const other = forDirectories.find((name) => name !== 'name' && given.has(name));
  if (other !== undefined) throw badArguments(`--to with a cluster cannot be used with --${other}`);

  const selectsObjects = selectionToPutBack(flags, given) !== undefined;
  const ways = [selectsObjects, key !== undefined, given.has('prefix'), flags['all-keys']];
  if (ways.filter(Boolean).length !== 1) {
    throw badArguments('--to with a cluster needs either a key, a --prefix or --all-keys', {
      hint: '--namespace, --kind and --name select Kubernetes objects instead',
    });
  }
  if (key === '') throw badArguments('the key must not be empty', { hint: EMPTY_HINT });
  if (flags['with-leases'] && flags['without-leases']) {
    throw badArguments('--with-leases cannot be used with --without-leases');
  }
  const destroys = flags.overwrite || flags['delete-created'];
  if (given.has('prefix') && flags.prefix === '' && destroys && !flags['dry-run']) {
    throw badArguments('--prefix must not be empty with --overwrite or --delete-created', {
      hint: 'if the value comes from a variable, check that it is set; --all-keys takes all keys',
    });
  }
}
