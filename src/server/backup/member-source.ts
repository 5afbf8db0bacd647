import { createHash } from 'node:crypto';
import { ETCD_VERSION } from '../../base/version.js';
import type { LocalMember } from '../../member/local-member.js';
import { openDatabaseImage } from '../../member/snapshots/database-image.js';
import type { SnapshotPart, SnapshotSource } from '../../tools/backup/snapshot-source.js';

/** Information about the member, in a form that can be sent to a worker thread. */
export type SourceFacts = Omit<SnapshotSource, 'snapshot'>;

export function sourceFacts({ cluster, term }: LocalMember): SourceFacts {
  return {
    clusterId: cluster.id,
    memberId: cluster.localMemberId,
    serverVersion: ETCD_VERSION,
    raftTerm: term,
  };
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
    const hash = createHash('sha256');
    let remainingBytes = image.bytes;
    for await (const blob of image.blocks()) {
      signal?.throwIfAborted();
      remainingBytes -= blob.length;
      hash.update(blob);
      yield { blob, remainingBytes };
    }
    yield { blob: hash.digest(), remainingBytes: 0 };
  } finally {
    image.close();
  }
}
