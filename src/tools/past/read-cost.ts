import { keyText } from '../../base/bytes.js';
import { boundsOf, isWithin } from '../../base/range-bounds.js';
import { unlessRefused } from '../../client/errors.js';
import { PastEvents } from '../../client/feed/past-events.js';
import { EVERY_KEY, type FeedRange } from '../../client/feed/revision-feed.js';
import { type PastSpan, scannedRevisions } from '../../client/watch-cost.js';
import { GrpcCode, isEtcdError, RpcError, unlessCompacted } from '../../protocol/proto/errors.js';
import type { Event } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { TIMES_METHODS } from '../../protocol/proto/times-methods.js';
import type { PastAccess } from './past-access.js';

/*
 * Estimates what a watch of old revisions costs etcd. The unit of all costs is the CPU time that etcd
 * needs to send one byte of a snapshot, so a snapshot costs the size of the database.
 */

/** The cost of one row in a scan, and of each of its bytes, as measured with etcd 3.6 and 3.7. */
const ROW_COST = 150;
const BYTE_COST = 0.25;
/** What a revision is taken to cost if the user may not see any of other keys: one row of 1 kB. */
const USUAL_REVISION_COST = ROW_COST + 1000 * BYTE_COST;
/** A snapshot holds up no write, so watches may cost only this share of one. */
const SNAPSHOT_SHARE = 0.2;
/** Watches may always cost this much, which is about a tenth of a second. */
const HARMLESS_COST = 10_000_000;
/** One scan may cost no more, which is about a second, however large a snapshot would be. */
const MAX_SCAN_COST = 100_000_000;
/** The number of the newest revisions from which the size and the keys of all are estimated. */
const SAMPLED_REVISIONS = 500;

/** The amount of some events. */
export interface Sample {
  /** The number of revisions that were looked at, and of those with one of the events. */
  readonly revisions: number;
  readonly changedRevisions: number;
  readonly rows: number;
  readonly bytes: number;
}

export function sampleOf(events: readonly Event[], revisions: number): Sample {
  const changedRevisions = new Set(events.map(({ kv }) => kv?.modRevision)).size;
  const bytes = events.reduce((sum, { kv }) => sum + (kv ? kv.key.length + kv.value.length : 0), 0);
  return { revisions, changedRevisions, rows: events.length, bytes };
}

function revisionCostOf({ revisions, rows, bytes }: Sample): number {
  return (rows * ROW_COST + bytes * BYTE_COST) / revisions;
}

/** What is known of one etcd, to estimate costs. */
export class ReadCost {
  /** The size of a snapshot; undefined if the user may not ask, and so gets none either. */
  readonly snapshotBytes: number | undefined;
  /** The changes of the newest revisions, without their values. */
  readonly #newest: readonly { readonly key: string; readonly revision: number }[];
  #revisionCost: number;

  private constructor(snapshotBytes: number | undefined, newest: readonly Event[]) {
    this.snapshotBytes = snapshotBytes;
    this.#newest = newest.flatMap(({ kv }) =>
      kv ? { key: keyText(kv.key), revision: kv.modRevision } : [],
    );
    this.#revisionCost = revisionCostOf(sampleOf(newest, SAMPLED_REVISIONS)) || USUAL_REVISION_COST;
  }

  /** Returns undefined for a member that runs etcdkit, which reads each revision once, in steps. */
  static async survey(access: PastAccess, current: number): Promise<ReadCost | undefined> {
    if (await runsEtcdkit(access)) return undefined;
    const options = { ...access.callOptions(), expected: 'any' } as const;
    const [status, newest] = await Promise.all([
      unlessRefused(access.client.caller.call(SERVICES.maintenance.status, {}, options)),
      unlessCompacted(unlessRefused(newestEvents(access, current))),
    ]);
    return new ReadCost(status?.dbSize, newest ?? []);
  }

  /** Estimates the share of the revisions that change a key of a range. */
  shareOf(range: FeedRange): number {
    const bounds = boundsOf(range);
    const matches = this.#newest.filter(({ key }) => isWithin(key, bounds));
    return new Set(matches.map(({ revision }) => revision)).size / SAMPLED_REVISIONS;
  }

  /** Takes note that older revisions may be larger than the newest. */
  learn(sample: Sample): void {
    this.#revisionCost = Math.max(this.#revisionCost, revisionCostOf(sample));
  }

  /** The cost of one scan from a revision on. */
  ofScan({ from, current }: PastSpan): number {
    return (current - from + 1) * this.#revisionCost;
  }

  /** Whether even a plain watch is over before anybody notices it. */
  isHarmless(span: PastSpan, share: number): boolean {
    return this.#ofWatch(span, share) <= HARMLESS_COST;
  }

  /**
   * Whether a watch is better than a snapshot.
   * @param spent the cost of the earlier scans that a snapshot would have saved
   */
  allowsWatch(span: PastSpan, share: number, spent: number): boolean {
    const budget = Math.max(HARMLESS_COST, SNAPSHOT_SHARE * (this.snapshotBytes ?? 0));
    return spent + this.#ofWatch(span, share) <= budget && this.ofScan(span) <= MAX_SCAN_COST;
  }

  #ofWatch(span: PastSpan, share: number): number {
    return scannedRevisions(span, share) * this.#revisionCost;
  }
}

/** Only etcdkit knows the call for the times of revisions, whether or not it lets the user make it. */
async function runsEtcdkit({ client, callOptions }: PastAccess): Promise<boolean> {
  const request = { afterRevision: Number.MAX_SAFE_INTEGER };
  try {
    await client.caller.call(TIMES_METHODS.list, request, { ...callOptions(), expected: 'any' });
    return true;
  } catch (error) {
    if (isEtcdError(error, 'PermissionDenied')) return true;
    if (error instanceof RpcError && error.code === GrpcCode.Unimplemented) return false;
    throw error;
  }
}

async function newestEvents(access: PastAccess, current: number): Promise<Event[]> {
  const batches: Event[][] = [];
  const from = current - SAMPLED_REVISIONS + 1;
  for await (const events of new PastEvents(access, EVERY_KEY, from, current)) batches.push(events);
  return batches.flat();
}
