import { type KeyText, keyText } from '../../base/bytes.js';
import { finish, type Steps } from '../../base/steps.js';
import { encodeKeyValue, encodeTombstone } from '../../protocol/proto/hot/key-value.js';
import { allocateValue } from '../backend/row-checksum.js';
import { DeleteEvent } from './delete-event.js';
import { DeletedKeys, MixedEvents } from './deleted-keys.js';
import { exclusiveEnd, ONE_KEY, type RangeEnd } from './key-range.js';
import type { MvccMetrics } from './metrics.js';
import { MvccReader } from './reader.js';
import { revisionKeyText } from './revision-key.js';
import type { MvccState } from './state.js';
import type { LeaseAttachments, MvccChange, MvccEvent } from './types.js';

/** Number of keys deleted per step when their values, which may be large, are also read. */
const VALUES_PER_STEP = 8;
/** If a step deletes at least this many keys, their rows and events are created lazily. */
const DEFERRED_KEYS = 8;
const NO_EVENTS: (MvccEvent | DeletedKeys)[] = [];

/** The parts of the store that a write transaction uses. */
export interface WriteContext {
  readonly state: MvccState;
  readonly leases: LeaseAttachments;
  readonly metrics: MvccMetrics;
  /** Called by {@link WriteTransaction.end} after the current revision was increased. */
  onChange(change: MvccChange): void;
}

/**
 * Collects changes under one main revision. A transaction sees its own writes and cannot be rolled
 * back, so check everything before the first write. A transaction without changes does not increase
 * the revision.
 *
 * A transaction may stay open over several turns of the event loop. Until it ends, other reads see
 * the store without its changes. Between the turns, `Backend.hold` must keep the backend from
 * committing.
 */
export class WriteTransaction extends MvccReader {
  readonly #context: WriteContext;
  readonly #main: number;
  #events: (MvccEvent | DeletedKeys)[] = NO_EVENTS;
  /** Number of changes so far, which is the next sub revision. */
  #changes = 0;
  #isEnded = false;
  #puts = 0;
  /** Total length of keys and values, counted as etcd does. */
  #putBytes = 0;
  /** Number of range deletions, including those that found no key. */
  #deletions = 0;
  #ranges = 0;

  constructor(context: WriteContext) {
    super(context.state, context.metrics);
    if (context.state.isWriting) throw new Error('a write transaction is open already');
    context.state.isWriting = true;
    this.#context = context;
    this.#main = context.state.currentRevision + 1;
  }

  get isChanged(): boolean {
    return this.#changes > 0;
  }

  /** The transaction's own revision if it changed something, otherwise the current one. */
  override get revision(): number {
    return this.isChanged ? this.#main : this.#main - 1;
  }

  /** The ranges are counted when the transaction ends, together with its writes. */
  override countRead(ranges: number): void {
    this.#ranges += ranges;
  }

  /** Writes a key and returns the revision. With `lease` 0n the key is detached from its lease. */
  put(key: Buffer, value: Buffer, lease: bigint): number {
    this.#requireOpen();
    const { state, leases } = this.#context;
    const main = this.#main;
    const text = keyText(key);
    const sub = this.#changes++;
    const { created, version } = state.index.put(text, main, sub);
    const fields = { key, createRevision: created, modRevision: main, version, value, lease };
    const keyValue = encodeKeyValue(fields, allocateValue);
    state.backend.put('key', revisionKeyText(main, sub, false), keyValue);
    const isCreate = version === 1;
    this.#note({ isDelete: false, key: text, keyValue, isCreate, modRevision: main });
    const before = isCreate || leases.attachedKeys === 0 ? 0n : leases.leaseOf(text);
    if (before !== lease) {
      if (before !== 0n) {
        leases.detach(before, text);
      }
      if (lease !== 0n) {
        leases.attach(lease, text);
      }
    }
    this.#puts++;
    this.#putBytes += key.length + value.length;
    return main;
  }

  /**
   * Deletes the keys of a range in byte order, one sub revision each, and detaches them from their
   * leases. Returns the number of deleted keys.
   *
   * @param previous if given, receives the last KeyValue of each deleted key
   */
  deleteRange(key: KeyText, rangeEnd: RangeEnd, previous?: Buffer[]): number {
    return finish(this.deleteInSteps(key, rangeEnd, previous));
  }

  /**
   * Like {@link deleteRange}, in short steps. Do not use the transaction for anything else between
   * the steps.
   */
  *deleteInSteps(key: KeyText, rangeEnd: RangeEnd, previous?: Buffer[]): Steps<number> {
    this.#requireOpen();
    this.#deletions++;
    const { index } = this.state;
    const end = rangeEnd === ONE_KEY ? `${key}\0` : exclusiveEnd(rangeEnd);
    const before = this.#changes;
    let next: KeyText | undefined = key;
    for (;;) {
      const sub = this.#changes;
      if (previous === undefined) {
        const deleted = index.tombstoneSome(next, end, this.#main, sub);
        this.#noteDeletions(deleted.keys);
        next = deleted.next;
      } else {
        next = index.tombstoneChunk(next, end, this.#main, sub, VALUES_PER_STEP, (found, last) => {
          previous.push(this.fetch(last));
          this.#noteDeletion(found);
        });
      }
      if (next === undefined) return this.#changes - before;
      yield;
    }
  }

  /** Ends the transaction. The change listener is called before other code can read the change. */
  end(): void {
    this.#requireOpen();
    const { state, metrics } = this;
    this.#isEnded = true;
    state.isWriting = false;
    if (this.#ranges + this.#puts + this.#deletions > 1) metrics.transactions.inc();
    if (this.#ranges > 0) metrics.ranges.inc(this.#ranges);
    if (this.#deletions > 0) metrics.deletes.inc(this.#deletions);
    if (!this.isChanged) return;
    state.currentRevision = this.#main;
    if (this.#puts > 0) {
      metrics.puts.inc(this.#puts);
      metrics.putBytes.inc(this.#putBytes);
    }
    const events = this.#events as MvccEvent[];
    const isMixed = events.length < this.#changes;
    this.#context.onChange({
      revision: this.#main,
      events: isMixed ? new MixedEvents(this.#events, this.#changes) : events,
    });
  }

  #requireOpen(): void {
    if (this.#isEnded) throw new Error('the write transaction has ended');
  }

  /** Like {@link #noteDeletion} for several keys in order. */
  #noteDeletions(keys: readonly KeyText[]): void {
    if (keys.length < DEFERRED_KEYS) {
      for (const key of keys) this.#noteDeletion(key);
      return;
    }
    const deleted = new DeletedKeys(keys, this.#main, this.#changes);
    this.#context.state.backend.append('key', deleted);
    this.#note(deleted);
    this.#changes += keys.length;
    if (this.#context.leases.attachedKeys === 0) return;
    for (const key of keys) this.#detach(key);
  }

  /** Stores a key's tombstone and records the event. The index already marks the key as deleted. */
  #noteDeletion(key: KeyText): void {
    const { state } = this.#context;
    const main = this.#main;
    const sub = this.#changes++;
    // A stored tombstone contains only the key. The event also contains mod_revision.
    state.backend.put('key', revisionKeyText(main, sub, true), encodeTombstone(key));
    this.#note(new DeleteEvent(key, main));
    this.#detach(key);
  }

  #note(event: MvccEvent | DeletedKeys): void {
    // Avoid `push` for the first event: it would allocate space for 17 elements, and most
    // transactions have only one event.
    if (this.#events === NO_EVENTS) this.#events = [event];
    else this.#events.push(event);
  }

  #detach(key: KeyText): void {
    const { leases } = this.#context;
    const lease = leases.leaseOf(key);
    if (lease !== 0n) {
      leases.detach(lease, key);
    }
  }
}
