import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { quoteGo } from '../../../base/go-format.js';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
} from '../../../base/platform/locks/directory-lock.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError, type ToolErrorKind } from '../../../base/tool-error.js';
import { planCluster } from '../../../member/bootstrap/new-member.js';
import { parseInitialCluster, parseUrlList } from '../../../protocol/net/urls.js';
import {
  BboltError,
  RestoreError,
  restoreSnapshot,
  SnapshotChecksumError,
  type SnapshotRestoreOptions,
} from './snapshot-restore.js';
import { storedMembers } from './stored-members.js';

/*
 * The second half of a restore: makes data directories from a snapshot file, for one member or for
 * all members of a cluster. `files/snapshot-restore` writes each directory; this file works out the
 * members for it, and turns its errors into those of etcd's tools.
 */

export interface DirectoryOptions
  extends OperationOptions,
    Pick<
      SnapshotRestoreOptions,
      | 'path'
      | 'isDisposable'
      | 'logger'
      | 'format'
      | 'skipsHashCheck'
      | 'keepsEtcdMessages'
      | 'bumpRevision'
      | 'disablesAuth'
      | 'initialMemoryMapBytes'
    > {
  /**
   * The value of `--initial-cluster-token`, which goes into the ids of the new cluster and members.
   */
  readonly token: string;
  /** Checks each new directory. If it throws, the restore fails. */
  readonly verify?: ((member: MemberTarget) => Promise<void>) | undefined;
}

/** A member and its new data directory. */
export interface MemberTarget {
  readonly name: string;
  readonly directory: string;
  /** Default: in the data directory. */
  readonly walDirectory?: string | undefined;
  /** The member's peer URLs, separated by commas. */
  readonly peerUrls: string;
  /** All members, as `NAME=PEER_URL,...`. */
  readonly initialCluster: string;
}

interface MemberSettings {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Creates the data directory of one member from a snapshot.
 * @throws ToolError with etcd's messages
 */
export async function restoreMember(
  member: MemberTarget,
  options: DirectoryOptions,
): Promise<void> {
  const { directory: dataDirectory, walDirectory = join(dataDirectory, 'member', 'wal') } = member;
  const cluster = parsed('failed', () =>
    planCluster({
      name: member.name,
      advertisedPeerUrls: parseUrlList(member.peerUrls).map(({ text }) => text),
      peerUrls: new Map(
        membersOf(member.initialCluster).map(({ name, peerUrls }) => [name, peerUrls]),
      ),
      token: options.token,
    }),
  );
  const platform = { fs: nodeFs, clock: nodeClock, takeDirectory: acquireDirectoryLock };
  await runStep('restoring snapshot', options, (onProgress) =>
    restoreSnapshot({ ...options, ...platform, dataDirectory, walDirectory, cluster, onProgress }),
  ).catch((error: unknown) => {
    throw restoreError(error);
  });
  await options.verify?.(member);
}

/**
 * Creates `NAME.etcd` in `parent` for each member of a cluster, or for none: an incomplete set
 * might later be completed from a different backup.
 * @param initialCluster default: the members in the snapshot
 * @throws ToolError
 */
export async function restoreCluster(
  parent: string,
  initialCluster: string | undefined,
  options: DirectoryOptions,
): Promise<readonly MemberTarget[]> {
  const members =
    initialCluster === undefined
      ? await membersIn(options.path)
      : parsed('invalid-argument', () => membersOf(initialCluster));
  const unfit = members.find(({ name }) => /[/\\\0]/.test(name));
  if (unfit !== undefined) {
    const message = `the member name ${quoteGo(unfit.name)} cannot be the name of a directory`;
    const hint = 'restore the members one by one, with --name and --data-dir';
    throw new ToolError('invalid-argument', message, { hint });
  }
  const urls = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  const restored: MemberTarget[] = [];
  try {
    for (const { name, peerUrls } of members) {
      const directory = join(parent, `${name}.etcd`);
      const member = { name, directory, peerUrls: peerUrls.join(), initialCluster: urls.join() };
      await restoreMember(member, options);
      restored.push(member);
    }
    return restored;
  } catch (error) {
    for (const { directory } of restored) await nodeFs.removeTree(directory);
    throw error;
  }
}

/** Turns the known errors of `restoreSnapshot` into a {@link ToolError} with etcd's message. */
export function restoreError(cause: unknown): unknown {
  const failed = (message: string, hint?: string) =>
    new ToolError('failed', message, { cause, hint });
  if (cause instanceof DirectoryLockedError) {
    return failed(`another restore is writing to ${cause.directory}`);
  }
  if (cause instanceof RestoreError) return failed(cause.message, cause.hint);
  if (cause instanceof SnapshotChecksumError || cause instanceof BboltError) {
    return failed(cause.message);
  }
  if (!isSystemError(cause)) return cause;
  return failed(fileErrorText(cause.syscall ?? 'restore', cause.path ?? '', cause));
}

/**
 * Returns the members recorded in a snapshot, excluding learners.
 * @throws ToolError if there are no members, or a member has no name
 */
async function membersIn(snapshot: string): Promise<readonly MemberSettings[]> {
  const members = await storedMembers(nodeFs, snapshot);
  if (members.length > 0 && members.every(({ name }) => name !== '')) return members;
  const message = 'the backup does not name all members: list them with --initial-cluster';
  throw new ToolError('invalid-argument', message);
}

function membersOf(initialCluster: string): MemberSettings[] {
  return [...parseInitialCluster(initialCluster)].map(([name, urls]) => ({
    name,
    peerUrls: urls.map(({ text }) => text),
  }));
}

/** @param parse throws only for invalid settings */
function parsed<T>(kind: ToolErrorKind, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw new ToolError(kind, errorMessage(error), { cause: error });
  }
}
