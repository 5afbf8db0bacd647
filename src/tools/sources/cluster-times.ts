import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { TimeEvidence, TimeSpan } from '../../base/time-span.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { errorFromReason, errorText } from '../../client/errors.js';
import { isRecent } from '../../client/watch-cost.js';
import { GrpcCode, isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import { TIMES_METHODS } from '../../protocol/proto/times-methods.js';
import { decodeSpans } from '../../storage/revision-times.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { DEFAULT_REGISTRY_PREFIX } from '../decoding/object-key.js';
import { SeveralRegistriesError } from '../decoding/object-selector.js';
import { sampledRenewals, type WitnessMemory } from './lease-renewals.js';
import { findRegistryPrefix } from './selected-objects.js';
import { type KeySource, prefixRange, type SourceRevisions, type TimesRequest } from './source.js';

interface ClusterAccess {
  readonly client: Client;
  readonly callOptions: () => CallOptions;
}

/**
 * Yields what a running cluster tells about when its revisions were made, the best evidence first.
 * etcd stores no times. A member that runs etcdkit keeps a record of them, and in a Kubernetes
 * cluster each renewal of a Lease has a time in its value.
 */
export async function* clusterTimes(
  source: KeySource,
  access: ClusterAccess,
  revisions: SourceRevisions,
  request: TimesRequest,
  memory: WitnessMemory,
): AsyncGenerator<TimeEvidence> {
  const record = await recordOfMember(access, revisions);
  if (record !== undefined) yield record;
  yield await timesOfLeases(source, revisions, request, memory);
}

/** Returns undefined if the server keeps no record: it is etcd, a proxy, or an older etcdkit. */
async function recordOfMember(
  { client, callOptions }: ClusterAccess,
  { current, compacted }: SourceRevisions,
): Promise<TimeEvidence | undefined> {
  try {
    const spans: TimeSpan[] = [];
    for (let afterRevision = Math.max(0, compacted - 1); ;) {
      const options = { ...callOptions(), expected: 'any' } as const;
      const askedMillis = nodeClock.wallMillis();
      const page = await client.call(TIMES_METHODS.list, { afterRevision }, options);
      for (const span of decodeSpans(page.spans)) spans.push(span);
      const last = spans.at(-1)?.last ?? 0;
      if (!page.more || last <= afterRevision || last >= current) {
        const { nowMillis } = page;
        // `nowMillis` is the member's clock at some moment during the call. If it lies between the
        // start and the end of the call by our clock, the clocks count as equal. Otherwise the
        // offset is its distance from the nearer of the two.
        const nearest = Math.min(Math.max(nowMillis, askedMillis), nodeClock.wallMillis());
        const clockOffsetMillis = nowMillis - nearest;
        return { name: "the member's record", spans, nowMillis, clockOffsetMillis };
      }
      afterRevision = last;
    }
  } catch (error) {
    if (error instanceof RpcError && error.code === GrpcCode.Unimplemented) return undefined;
    throw error;
  }
}

/** Estimates times from the renewals of Kubernetes' Leases that the cluster still has. */
async function timesOfLeases(
  source: KeySource,
  revisions: SourceRevisions,
  request: TimesRequest,
  memory: WitnessMemory,
): Promise<TimeEvidence> {
  let clocks = new LeaseClocks(request.decoding);
  const notes: string[] = [];
  try {
    clocks = await readClocks(source, revisions, request, memory).catch(async (error: unknown) => {
      // Kubernetes compacts every five minutes, so a second attempt has time.
      if (!isEtcdError(error, 'Compacted')) throw error;
      const { compacted } = await source.revisions();
      const current = Math.max(revisions.current, compacted);
      return readClocks(source, { current, compacted }, request, memory);
    });
  } catch (error) {
    if (error instanceof SeveralRegistriesError) notes.push(error.message);
    // A user who may not read the Leases has no evidence from them.
    else if (!isEtcdError(errorFromReason(errorText(error)), 'PermissionDenied')) throw error;
  }
  const localMillis = nodeClock.wallMillis();
  const evidence = clocks.evidence(localMillis);
  const clockOffsetMillis = (evidence.nowMillis ?? localMillis) - localMillis;
  return { ...evidence, clockOffsetMillis, notes: [...notes, ...(evidence.notes ?? [])] };
}

/** Returns undefined if there are no Leases. */
async function leaseDirectory(
  source: KeySource,
  typed: string | undefined,
): Promise<string | undefined> {
  const ifUsed = async (registry: string): Promise<string | undefined> => {
    const directory = `${registry}leases/`;
    return (await source.count(prefixRange(Buffer.from(directory)))) > 0 ? directory : undefined;
  };
  // The search for the registry makes etcd visit every key in it.
  const usual = typed === undefined ? await ifUsed(DEFAULT_REGISTRY_PREFIX) : undefined;
  return usual ?? ifUsed(await findRegistryPrefix([{ source }], typed));
}

async function readClocks(
  source: KeySource,
  revisions: SourceRevisions,
  request: TimesRequest,
  memory: WitnessMemory,
): Promise<LeaseClocks> {
  const { current, compacted } = revisions;
  const clocks = new LeaseClocks(request.decoding);
  const directory = await leaseDirectory(source, request.registryPrefix);
  if (directory === undefined) return clocks;
  const range = prefixRange(Buffer.from(directory));
  const renewals = isRecent({ from: compacted + 1, current })
    ? source.changes({ range, to: current })
    : sampledRenewals(source, directory, revisions, request, memory);
  for await (const batch of renewals) {
    for (const { isDelete, keyValue } of batch)
      clocks.see(keyValue.key, isDelete ? undefined : keyValue.value, keyValue.modRevision);
  }
  return clocks;
}
