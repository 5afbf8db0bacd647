import type { CallOptions } from '../../../client/caller.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { HashFacts } from '../facts.js';
import type { ExaminedServer } from './examined-server.js';

/**
 * Larger databases are not hashed, because etcd blocks writes while it computes the hash: about a
 * second for each gigabyte.
 */
export const MAX_HASHED_BYTES = 256 * 1024 * 1024;

/**
 * Asks each member in turn for the hash of its keys, using the newest revision that all members
 * have reached. Returns undefined if that revision has been compacted in the meantime.
 */
export async function hashesOf(
  servers: readonly ExaminedServer[],
  callOptions: () => CallOptions,
): Promise<readonly HashFacts[] | undefined> {
  const revisions = servers.flatMap(({ status }) => (status === undefined ? [] : status.revision));
  const revision = Math.min(...revisions);
  const hashes: HashFacts[] = [];
  for (const { client, status } of servers) {
    if (client === undefined || status === undefined) continue;
    try {
      const answer = await client.maintenance.hashKv(revision, callOptions());
      const { hash, compactRevision } = answer;
      hashes.push({ memberId: status.memberId, hash, revision, compactRevision });
    } catch (error) {
      if (isEtcdError(error, 'Compacted')) return undefined;
      throw error;
    }
  }
  return hashes;
}

/** Whether members that were compacted to the same revision have different keys. */
export function differ(hashes: readonly HashFacts[]): boolean {
  return hashes.some((one) =>
    hashes.some(
      (other) => one.compactRevision === other.compactRevision && one.hash !== other.hash,
    ),
  );
}
