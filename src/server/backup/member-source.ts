import { errorMessage } from '../../base/errors.js';
import { ETCD_VERSION } from '../../base/version.js';
import type { LocalMember } from '../../member/local-member.js';
import { openDatabaseImage } from '../../member/snapshots/database-image.js';
import { statusErrors } from '../../member/status-errors.js';
import { doubtOf } from '../../protocol/proto/status-errors.js';
import { withHash } from '../../storage/snap/snapshot-checksum.js';
import {
  type SnapshotPart,
  type SnapshotSource,
  standbyDoubt,
} from '../../tools/files/snapshots/snapshot-source.js';
import type { Following } from '../services/following.js';

/** Information about the member, in a form that can be sent to a worker thread. */
export type SourceFacts = Omit<SnapshotSource, 'snapshot'>;

export function sourceFacts(member: LocalMember): SourceFacts {
  const { cluster, term, store, quota } = member;
  return {
    clusterId: cluster.id,
    memberId: cluster.localMemberId,
    serverVersion: ETCD_VERSION,
    raftTerm: term,
    revision: store.currentRevision,
    quotaBytes: quota.bytes,
    doubt: doubtOf({ header: member.header(), errors: statusErrors(member) }),
  };
}

/** Lets a standby catch up with its source. If it cannot, returns the doubt of its backup. */
export async function lagOf(
  following: Following,
  signal: AbortSignal,
): Promise<string | undefined> {
  try {
    await following.catchUp(signal);
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    return standbyDoubt(following.status.endpoints, errorMessage(error));
  }
}

/**
 * Yields the database of the member that runs in this process, like the Snapshot RPC. First waits
 * until the member has applied everything that was committed before the call.
 */
export async function* memberSnapshot(
  member: LocalMember,
  signal: AbortSignal | undefined,
): AsyncGenerator<SnapshotPart> {
  await member.linearizableRead();
  const image = await openDatabaseImage(member, () => signal?.aborted !== true);
  signal?.throwIfAborted();
  if (image === undefined) throw new Error('the snapshot was aborted');
  try {
    let remainingBytes = image.bytes;
    for await (const blob of withHash(image.blocks())) {
      signal?.throwIfAborted();
      remainingBytes = Math.max(0, remainingBytes - blob.length);
      yield { blob, remainingBytes };
    }
  } finally {
    image.close();
  }
}
