import { joinKeys, type KeyPair } from '../../../base/key-join.js';
import type { Random } from '../../../base/platform/random/random.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { showSameKeys } from '../../sources/shared-keys.js';
import { keyPages, type PageRequest } from '../../sources/source.js';
import { isRefusal, MirrorError } from './errors.js';
import type { KeyMap } from './key-map.js';
import type { Side } from './side.js';

/*
 * What `make-mirror` does with both of its clusters (the *sides*) together: it reads their keys
 * pair by pair, for copying and for `--verify`, and makes sure that they are not one and the same
 * cluster where that would do harm.
 */

/**
 * The TTL of the lease with which {@link isOneCluster} tests. The lease is revoked at once, so the
 * TTL matters only if the process is killed.
 */
const PROBE_SECONDS = 60;

/** The two clusters of a mirror, and what is copied between them. */
export interface Sides {
  readonly source: Side;
  readonly destination: Side;
  readonly keys: KeyMap;
  /**
   * The key in the destination that records how far the mirror has come (`checkpoint.ts`). It is
   * not part of the copy.
   */
  readonly checkpointKey: Buffer | undefined;
  readonly withLeases: boolean;
  readonly random: Random;
}

/**
 * Yields the keys of both sides in order, under their names in the destination. In each pair,
 * `before` is the key in the source and `after` its copy. Leases are compared if they are
 * copied.
 * @param revision the revision at which the source is read
 * @param destinationRevision if undefined, each page of the destination is read at its current
 *   revision, so a compaction there cannot interrupt the reading
 */
export function mirroredPairs(
  { source, destination, keys, checkpointKey, withLeases }: Sides,
  revision: number,
  destinationRevision?: number,
): AsyncGenerator<KeyPair<KeyValue>> {
  async function* originals(): AsyncGenerator<KeyValue> {
    for await (const { keyValues } of keyPages(source, { range: keys.range, revision })) {
      yield* keyValues.map((kv) => ({ ...kv, key: keys.destinationKey(kv.key) }));
    }
  }
  async function* copies(): AsyncGenerator<KeyValue> {
    const page = (request: PageRequest) =>
      destination.page({ ...request, revision: destinationRevision });
    for await (const { keyValues } of keyPages({ page }, { range: keys.destinationRange })) {
      yield* keyValues.filter(({ key }) => checkpointKey?.equals(key) !== true);
    }
  }
  return joinKeys(originals(), copies(), withLeases ? 'lease' : 'value');
}

/**
 * Refuses a mirror within one cluster that would copy its own copies again, or take the originals for
 * extra keys of the destination.
 * @throws MirrorError
 */
export async function refuseLoop(sides: Sides): Promise<void> {
  const { keys, checkpointKey } = sides;
  const readsOwnWrites = keys.overlaps || (checkpointKey && keys.isCopied(checkpointKey));
  if (!(readsOwnWrites || (await seemToShareKeys(sides))) || !(await isOneCluster(sides))) return;
  throw new MirrorError(
    'the source and the destination are the same cluster',
    readsOwnWrites
      ? 'within one cluster, --dest-prefix and --checkpoint must be outside --prefix, and --prefix outside --dest-prefix'
      : 'one of them shows the keys of the other under other names, as a proxy with --namespace does',
  );
}

async function seemToShareKeys(sides: Sides): Promise<boolean> {
  const { source, destination, keys } = sides;
  const copies = { source: destination, range: keys.destinationRange };
  return (await mayShareId(sides)) && showSameKeys({ source, range: keys.range }, copies);
}

async function mayShareId({ source, destination, keys }: Sides): Promise<boolean> {
  const { clusterId: one } = await source.header(keys.range.key);
  const { clusterId: other } = await destination.header(keys.destinationRange.key);
  // Proxies may leave the id out.
  return one === other || one === 0n || other === 0n;
}

/**
 * Whether leases can be copied. Within one cluster, the mirror would keep the source's leases alive
 * by renewing them as the destination's. Call {@link refuseLoop} first.
 */
export async function canCopyLeases(sides: Sides): Promise<boolean> {
  return sides.keys.overlaps || !(await isOneCluster(sides));
}

/**
 * Whether the source and the destination are the same cluster. Equal cluster ids do not prove that,
 * because all clusters that were started with the same peer URLs have the same id. So a lease is
 * granted in the destination and looked up in the source, which needs no permission.
 */
async function isOneCluster(sides: Sides): Promise<boolean> {
  const { source, destination, random } = sides;
  if (!(await mayShareId(sides))) return false;
  const ID = (random.bytes(8).readBigUInt64BE() >> 1n) | 1n;
  await grantLease(destination, ID, PROBE_SECONDS);
  const isShared = (await source.leaseSeconds(ID)) !== undefined;
  await revokeLease(destination, ID);
  return isShared;
}

/** Returns the TTL that the lease has got, or undefined if it exists already. */
export async function grantLease(side: Side, ID: bigint, TTL: number): Promise<number | undefined> {
  try {
    return (await side.call(({ lease }, options) => lease.grant({ ID, TTL }, options))).TTL;
  } catch (error) {
    if (isRefusal(error, 'LeaseExist')) return undefined;
    throw error;
  }
}

/** Revokes a lease, unless it has ended already. */
export async function revokeLease(side: Side, id: bigint): Promise<void> {
  try {
    await side.call(({ lease }, options) => lease.revoke(id, options));
  } catch (error) {
    if (!isRefusal(error, 'LeaseNotFound')) throw error;
  }
}
