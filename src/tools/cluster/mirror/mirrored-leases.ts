import { keyText } from '../../../base/bytes.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { CallOptions, RpcCaller, StreamCall } from '../../../client/caller.js';
import { CallError } from '../../../client/errors.js';
import { GrpcCode, type RpcError } from '../../../protocol/proto/errors.js';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import { keyAt } from '../../sources/source.js';
import { isRefusal, MirrorError } from './errors.js';
import { eachOf } from './side.js';
import { grantLease, revokeLease, type Sides } from './sides.js';

/** Maximum number of leases that a mirror keeps alive. Each takes about 150 bytes. */
const MAX_LEASES = 2_000_000;
/** Number of leases that are renewed together. */
const RENEWED_TOGETHER = 500;
/** Number of lost keys that are read and written again together. */
const RESTORED_TOGETHER = 32;
/**
 * The TTL for a lease that a copied key needs, but that has already ended in the source. It can be
 * short, because the changes that delete the lease's keys are on their way.
 */
const ENDED_SECONDS = 10;
/** A lease is renewed this many times within its TTL, as clients do. */
const RENEWALS_PER_TTL = 3;

/** A lease of the source that the destination should have. Times are monotonic. */
interface Held {
  /** When to ask the source again whether it still has the lease. */
  dueMillis: number;
  /** The lease cannot expire in the destination before this time; undefined if it is not known. */
  safeMillis: number | undefined;
  /**
   * Whether this mirror has granted the lease since it last began to compare all keys of both
   * clusters; see {@link MirroredLeases.adopt}.
   */
  isGranted: boolean;
}

/**
 * Copies the leases of the mirrored keys. Each lease has the same id and TTL in the destination,
 * so that its owner can go on renewing it after moving there.
 *
 * etcd reports neither renewals nor the end of a lease to a watcher. So each lease is looked up in
 * the source from time to time, and is renewed in the destination only while the source still has
 * it. If the mirror cannot do that for a whole TTL, the lease expires in the destination, which
 * then deletes keys that the source may still have. A lease to which that may have happened is a
 * *suspect*, and {@link lostKeys} finds the keys that must be written again.
 */
export class MirroredLeases {
  readonly #sides: Sides;
  readonly #clock: Clock;
  readonly #held = new Map<bigint, Held>();
  /** Leases that may have lost keys in the destination. */
  #suspects = new Set<bigint>();
  #refreshing: Promise<void> = Promise.resolve();

  constructor(sides: Sides) {
    this.#sides = sides;
    this.#clock = sides.source.options.clock;
  }

  get hasSuspects(): boolean {
    return this.#suspects.size > 0;
  }

  /** Grants those of the leases that are new to the mirror. */
  async provide(ids: ReadonlySet<bigint>): Promise<void> {
    const unknown = [...ids].filter((id) => !this.#held.has(id));
    await eachOf(unknown, async (id) => {
      await this.#grant(id, (await this.#sides.source.leaseSeconds(id)) ?? ENDED_SECONDS);
    });
  }

  /** Grants leases again, after the destination has refused a write for the lack of one of them. */
  async provideAgain(ids: ReadonlySet<bigint>): Promise<void> {
    for (const id of ids) {
      this.#held.delete(id);
      this.#suspects.add(id);
    }
    await this.provide(ids);
  }

  /**
   * Called when the mirror begins to compare all keys of both clusters. That finds every key that
   * was lost so far, so the suspects can be forgotten.
   */
  beginComparison(): void {
    this.#suspects.clear();
    for (const held of this.#held.values()) held.isGranted = false;
  }

  /**
   * Keeps a lease alive from now on. A comparison calls this when it finds a key that the
   * destination already has, with this lease.
   */
  adopt(id: bigint): void {
    const held = this.#hold(id);
    // If the mirror had to grant the lease during this comparison, the lease may have expired after
    // the comparison read the key, and the key may be gone.
    if (held.isGranted) this.#suspects.add(id);
    held.isGranted = false;
  }

  /**
   * Has a lease looked up in the source at the next refresh, for example because the source has
   * deleted one of its keys, which may mean that the lease has ended.
   */
  review(id: bigint): void {
    this.#hold(id).dueMillis = 0;
  }

  /**
   * Makes all leases of the source suspects. A mirror that resumes does this, because nobody has
   * renewed them in the destination while it was not running. Returns false if no reliable list is
   * available: the user may not list leases, or the member that answers has not yet reached
   * `revision`.
   */
  async suspectAll(revision: number): Promise<boolean> {
    const list = await unlessDenied(this.#sides.source.call(({ lease }, call) => lease.list(call)));
    if (list === 'denied' || (list.header?.revision ?? 0) < revision) return false;
    for (const { ID } of list.leases) this.#suspects.add(ID);
    return true;
  }

  /**
   * Yields the keys of suspected leases that the destination lacks, as the source had them at the
   * mirror's revision. Keys that the source has changed since then may be left out, because the
   * mirror is about to copy those changes anyway.
   */
  async *lostKeys(revision: number): AsyncGenerator<KeyValue[]> {
    const { source, destination, keys } = this.#sides;
    const suspects = [...this.#suspects];
    this.#suspects = new Set();
    for (const ids of slices(suspects, RENEWED_TOGETHER)) {
      const lost: { readonly id: bigint; readonly key: Buffer }[] = [];
      await eachOf(ids, async (id) => {
        const wanted = (await source.leaseKeys(id))?.filter((key) => keys.isCopied(key)) ?? [];
        if (wanted.length === 0) return;
        this.#hold(id);
        const present = new Set((await destination.leaseKeys(id))?.map(keyText));
        for (const key of wanted) {
          if (!present.has(keyText(keys.destinationKey(key)))) lost.push({ id, key });
        }
      });
      for (const some of slices(lost, RESTORED_TOGETHER)) {
        const found: KeyValue[] = [];
        await eachOf(some, async ({ id, key }) => {
          const keyValue = await keyAt(source, key, revision);
          if (keyValue?.lease === id) found.push(keyValue);
        });
        yield found;
      }
    }
  }

  /**
   * Looks up the leases that are due in the source, and renews or revokes them in the destination.
   * Calls of this method run one after another.
   */
  refreshDue(): Promise<void> {
    this.#refreshing = this.#refreshing.then(() => this.#refreshDue());
    return this.#refreshing;
  }

  async #refreshDue(): Promise<void> {
    const now = this.#clock.monotonicMillis();
    const due: [bigint, Held][] = [];
    this.#held.forEach((held, id) => {
      if (held.dueMillis <= now) due.push([id, held]);
    });
    for (const some of slices(due, RENEWED_TOGETHER)) await this.#refresh(some);
  }

  async #refresh(leases: readonly [bigint, Held][]): Promise<void> {
    const { source, destination } = this.#sides;
    const alive = new Map<bigint, number>();
    await eachOf(leases, async ([id, held]) => {
      // The renewal below can only lower `dueMillis`, so the old value has to be cleared. That is
      // done before the lookup, so that a call of `review` during the lookup keeps its effect.
      held.dueMillis = Number.POSITIVE_INFINITY;
      const seconds = await source.leaseSeconds(id);
      if (seconds === undefined) await this.#retire(id, held);
      else alive.set(id, seconds);
    });
    const sentMillis = this.#clock.monotonicMillis();
    const renewed = await destination.call(({ caller }, options) =>
      renewLeases(caller, [...alive.keys()], options),
    );
    const answeredMillis = this.#clock.monotonicMillis();
    await eachOf([...alive], async ([id, sourceSeconds]) => {
      const seconds = renewed.get(id) ?? 0;
      // Even a successful renewal may have come too late. If a mirror of another prefix shares the
      // lease, it may have granted the lease again after it had expired with this mirror's keys.
      const isLate = answeredMillis >= (this.#held.get(id)?.safeMillis ?? Number.POSITIVE_INFINITY);
      if (seconds === 0) await this.#grant(id, sourceSeconds);
      else this.#noteRenewal(id, sentMillis, seconds);
      if (seconds === 0 || isLate) this.#suspects.add(id);
    });
  }

  /**
   * Revokes a lease that has ended in the source. A lease that has keys is left to expire: the
   * changes that delete them may not have arrived, or the keys may be somebody else's.
   */
  async #retire(id: bigint, held: Held): Promise<void> {
    const { source, destination } = this.#sides;
    const keys = (await unlessDenied(destination.leaseKeys(id))) ?? [];
    if (keys === 'denied' || keys.length > 0) {
      held.dueMillis = Math.min(
        held.dueMillis,
        this.#clock.monotonicMillis() + 1000 * ENDED_SECONDS,
      );
      return;
    }
    await revokeLease(destination, id);
    // Meanwhile the source may have granted a new lease with the same id, and the mirror may have
    // written a key with it, which the revocation has just deleted. The lease is then made due at
    // once, so that the next refresh grants it again and looks for lost keys.
    if ((await source.leaseSeconds(id)) !== undefined) held.dueMillis = 0;
    else if (this.#held.get(id) === held) this.#held.delete(id);
  }

  async #grant(id: bigint, sourceSeconds: number): Promise<void> {
    const sentMillis = this.#clock.monotonicMillis();
    const seconds = await grantLease(this.#sides.destination, id, sourceSeconds);
    // The destination already had the lease. It may be about to expire, so renew it soon.
    if (seconds === undefined) this.review(id);
    else this.#noteRenewal(id, sentMillis, seconds);
    this.#hold(id).isGranted = true;
  }

  #noteRenewal(id: bigint, sentMillis: number, seconds: number): void {
    const held = this.#hold(id, Number.POSITIVE_INFINITY);
    held.safeMillis = sentMillis + 1000 * seconds;
    held.dueMillis = Math.min(held.dueMillis, sentMillis + (1000 * seconds) / RENEWALS_PER_TTL);
  }

  /**
   * Returns the record of a lease, and creates it if the lease is new to the mirror.
   * @param dueMillis the due time of a new record
   */
  #hold(id: bigint, dueMillis = 0): Held {
    let held = this.#held.get(id);
    if (held !== undefined) return held;
    if (this.#held.size >= MAX_LEASES) {
      throw new MirrorError(
        `the keys have more than ${MAX_LEASES} leases`,
        'run several mirrors, each with a longer --prefix',
      );
    }
    held = { dueMillis, safeMillis: undefined, isGranted: false };
    this.#held.set(id, held);
    return held;
  }
}

/**
 * Returns `denied` if a call about leases is refused for lack of permission. Newer releases of etcd
 * list the keys of a lease only for a user who may read all of them.
 */
async function unlessDenied<T>(call: Promise<T>): Promise<T | 'denied'> {
  try {
    return await call;
  } catch (error) {
    if (isRefusal(error, 'PermissionDenied')) return 'denied';
    throw error;
  }
}

function* slices<Item>(items: readonly Item[], size: number): Generator<Item[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}

/**
 * Renews leases once, all on one stream, because with authentication the client logs in for every
 * new stream. Returns their TTLs in seconds; 0 for a lease that does not exist.
 * @param ids without repetitions
 * @throws RpcError
 */
function renewLeases(
  caller: RpcCaller,
  ids: readonly bigint[],
  options: CallOptions,
): Promise<Map<bigint, number>> {
  const seconds = new Map<bigint, number>();
  if (ids.length === 0) return Promise.resolve(seconds);
  return new Promise((resolve, reject) => {
    let call: StreamCall<LeaseKeepAliveRequest> | undefined;
    const listener = {
      onMessage: ({ ID, TTL }: LeaseKeepAliveResponse) => {
        seconds.set(ID, Math.max(0, TTL));
        if (seconds.size < ids.length) return;
        resolve(seconds);
        call?.cancel();
      },
      onClose: (error: RpcError | undefined) =>
        reject(error ?? new CallError(GrpcCode.Unavailable, 'the keep-alive stream has ended')),
    };
    caller
      .bidiStream(SERVICES.lease.leaseKeepAlive, { ...options, requireLeader: true }, listener)
      .then((opened) => {
        call = opened;
        for (const ID of ids) opened.send({ ID });
      })
      .catch(reject);
  });
}
