import { join } from 'node:path';
import { silentLogger } from '../base/logger.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { planCluster } from '../member/bootstrap/new-member.js';
import { hasTrailingHash } from '../storage/snap/snapshot-checksum.js';
import { restoreSnapshot } from '../tools/files/snapshot-restore/snapshot-restore.js';

export interface RestoredMember {
  readonly name: string;
  readonly dataDirectory: string;
  /** Maps each member's name to its peer URL. */
  readonly peerUrls: ReadonlyMap<string, string>;
}

/**
 * Creates the data directory of a member from a file that `snapshot save` wrote, or from a member's
 * database file, which has no checksum.
 * @throws the same errors as `restoreSnapshot`
 */
export async function restoreMember(
  path: string,
  { name, dataDirectory, peerUrls }: RestoredMember,
): Promise<void> {
  const size = (await nodeFs.stat(path))?.size ?? 0;
  await restoreSnapshot({
    fs: nodeFs,
    clock: nodeClock,
    logger: silentLogger,
    path,
    dataDirectory,
    walDirectory: join(dataDirectory, 'member', 'wal'),
    cluster: planCluster({
      name,
      peerUrls: new Map([...peerUrls].map(([member, url]) => [member, [url]])),
      advertisedPeerUrls: [peerUrls.get(name) ?? ''],
      token: 'etcd-cluster',
    }),
    format: 'etcdkit',
    skipsHashCheck: !hasTrailingHash(size),
    bumpRevision: 0n,
    initialMemoryMapBytes: 0n,
  });
}
