import { createHash } from 'node:crypto';

/**
 * Computes the id of a member: the first 8 bytes of a SHA-1 hash over the sorted peer URLs and the
 * cluster token (etcd: server/etcdserver/api/membership/member.go). The name and the client URLs
 * don't affect the id.
 * @param unixSeconds also hashed; given only for members added to a running cluster
 * @throws Error if the hash is 0, which is not a valid id
 */
export function memberId(
  peerUrls: readonly string[],
  clusterToken: string,
  unixSeconds?: number,
): bigint {
  const hash = createHash('sha1');
  for (const url of [...peerUrls].sort()) hash.update(url);
  hash.update(clusterToken);
  if (unixSeconds !== undefined) hash.update(String(unixSeconds));
  const id = hash.digest().readBigUInt64BE(0);
  if (id === 0n) throw new Error('cannot use 0 as member id');
  return id;
}

/**
 * Computes the id of a cluster from the ids of its initial members. The cluster id stays the same
 * when the membership changes.
 */
export function clusterId(memberIds: readonly bigint[]): bigint {
  const ordered = [...memberIds].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
  const bytes = Buffer.alloc(8 * ordered.length);
  for (const [position, id] of ordered.entries()) bytes.writeBigUInt64BE(id, 8 * position);
  return createHash('sha1').update(bytes).digest().readBigUInt64BE(0);
}
