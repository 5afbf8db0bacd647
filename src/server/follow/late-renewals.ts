import { keyText } from '../../base/bytes.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { FollowParts } from './follow-parts.js';
import { type LeaseEnd, LeaseEnds } from './lease-ends.js';
import { keysOfLeases } from './named-keys.js';

/** Number of leases that one round asks for. */
const ROUND_LEASES = 1024;
/** A lease is looked at this often in its remaining time, and at least once in the longest pause. */
const LOOKS = 4;
const MAX_PAUSE_MILLIS = 10_000;

/**
 * After the promotion, each lease exists in both clusters. A client that was not moved renews it only
 * at the source, and believes that it still holds its lock. The leader therefore lets no lease that
 * holds moved keys end here before it ends there. One object serves one term of a leader.
 */
export class LateRenewals {
  readonly #parts: FollowParts;
  readonly #ends: LeaseEnds;
  /** When to look next at each lease that may still exist at the source, in monotonic ms. */
  readonly #due: Map<bigint, number>;
  readonly #renewed = new Set<bigint>();

  constructor(parts: FollowParts) {
    this.#parts = parts;
    this.#ends = new LeaseEnds(parts.source);
    this.#due = new Map(parts.member.lessor.list().map(({ id }) => [id, 0]));
  }

  /** Number of leases that are being renewed at the source. */
  get count(): number {
    return this.#renewed.size;
  }

  get text(): string {
    const keys = keysOfLeases(this.#parts.member.lessor, this.#renewed);
    return `clients of the source still renew the leases of these keys, which are kept here meanwhile: ${keys.text}`;
  }

  async round(signal: AbortSignal): Promise<void> {
    const { member, clock, logger } = this.#parts;
    if (!member.lessor.isPrimary) return;
    const ids = this.#dueLeases();
    const ends = await this.#withMovedKeys(await this.#ends.look(ids));
    const existing = new Set(ends.map(({ id }) => id));
    for (const id of ids) if (!existing.has(id)) this.#forget(id);
    const wasQuiet = this.count === 0;
    for (const { id, wasRenewed } of ends) if (wasRenewed) this.#renewed.add(id);
    if (wasQuiet && this.count > 0) logger.error(this.text);
    await Promise.all(
      ends.map(async ({ id, earliestMillis }) => {
        const ownMillis = this.#ownEnd(id);
        if (this.#renewed.has(id) || earliestMillis > ownMillis) await this.#renew(id, signal);
        const now = clock.monotonicMillis();
        const remaining = Math.min(earliestMillis, ownMillis) - now;
        this.#due.set(id, now + Math.min(remaining / LOOKS, MAX_PAUSE_MILLIS));
      }),
    );
  }

  /** Leaves out the leases that go on at the source only for keys that have stayed there. */
  async #withMovedKeys(ends: readonly LeaseEnd[]): Promise<LeaseEnd[]> {
    const { source, keys } = this.#parts;
    const longer = ends.flatMap(({ id, earliestMillis, wasRenewed }) =>
      !this.#renewed.has(id) && (wasRenewed || earliestMillis > this.#ownEnd(id)) ? id : [],
    );
    const others = new Set<bigint>();
    for await (const lease of source.leaseTimes(longer, true)) {
      if (!lease.keys.some((key) => keys.isMoved(keyText(key)))) others.add(lease.ID);
    }
    return ends.filter(({ id }) => !others.has(id));
  }

  #ownEnd(id: bigint): number {
    return this.#parts.member.lessor.get(id)?.expiryMillis ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the leases with keys whose look is most overdue. */
  #dueLeases(): bigint[] {
    const { member, clock } = this.#parts;
    const now = clock.monotonicMillis();
    const due: [bigint, number][] = [];
    for (const entry of this.#due) {
      const [id, millis] = entry;
      if (millis > now) continue;
      if (!member.lessor.has(id)) this.#forget(id);
      else if (member.lessor.isUnused(id)) this.#renewed.delete(id);
      else due.push(entry);
    }
    due.sort(([, a], [, b]) => a - b);
    return due.slice(0, ROUND_LEASES).map(([id]) => id);
  }

  async #renew(id: bigint, signal: AbortSignal): Promise<void> {
    try {
      await this.#parts.member.leases.renewHere(id, signal);
    } catch (error) {
      if (!isEtcdError(error, 'LeaseNotFound')) throw error;
    }
  }

  #forget(id: bigint): void {
    this.#due.delete(id);
    this.#renewed.delete(id);
  }
}
