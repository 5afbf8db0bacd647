import { EMPTY_BYTES, keyBytes, keyText } from '../../../base/bytes.js';
import { boundsOf, isWithin } from '../../../base/range-bounds.js';
import {
  type Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import {
  encodeInternalRequest,
  type InternalRequest,
} from '../../../protocol/proto/hot/internal-request.js';
import { keyHash } from '../../replay/examination/compare-with-log.js';
import { asTransaction, requestIn, writesOf } from '../../replay/examination/entry-writes.js';
import type { Losses } from './losses.js';
import type { SalvagedState } from './salvaged-state.js';

/** No key has this revision. */
const NO_REVISION = -1;

/**
 * Applies entries to a state that lacks earlier changes, and whose revisions therefore differ from
 * those that clients saw.
 *
 * Kubernetes makes every update depend on the key's revision, so plain replay would refuse all that
 * follow the loss. But the successful updates of a key name ever higher revisions, and one that
 * failed names a revision that an earlier update has named. So an update is taken to have succeeded
 * if it names a higher revision than any before it.
 */
export class InexactReplay {
  readonly #state: SalvagedState;
  readonly #losses: Losses;
  readonly #firstRevision: number;
  /** For each key that was changed here, the highest revision that it is known to have had. */
  readonly #superseded = new Map<string, number>();
  /** The keys of {@link applyAgain} that were met so far. */
  readonly #lacking = new Set<string>();

  constructor(state: SalvagedState, losses: Losses) {
    this.#state = state;
    this.#losses = losses;
    this.#firstRevision = state.revision;
  }

  async apply(entry: EntryFields): Promise<void> {
    const request = requestIn(entry);
    // The revision of a compaction means nothing here, and all history is dropped in the end.
    if (request?.kind === 'compaction') return;
    const transaction = request && asTransaction(request);
    if (request === undefined || transaction === undefined) await this.#state.apply(entry);
    else await this.#applyTransaction(entry, request, transaction);
  }

  /**
   * Applies an entry that the database has already, but only to keys whose rows were lost.
   * @param lacking see `Comparison`
   */
  async applyAgain(entry: EntryFields, lacking: ReadonlyMap<number, number>): Promise<void> {
    const request = requestIn(entry);
    const transaction = request && asTransaction(request);
    if (request === undefined || transaction === undefined) return;
    for (const { value } of writesOf(transaction)) {
      const from = lacking.get(keyHash(value.key));
      if (from !== undefined && from <= entry.index) this.#lacking.add(keyText(value.key));
    }
    await this.#applyTransaction(entry, request, this.#restricted(transaction));
  }

  /** Adds the keys that were changed to the uncertain ones. */
  finish(): void {
    for (const key of this.#state.keysChangedAfter(this.#firstRevision)) {
      this.#losses.uncertainKeys.add(key);
    }
  }

  async #applyTransaction(
    entry: EntryFields,
    { id, header }: InternalRequest,
    transaction: TxnRequest,
  ): Promise<void> {
    const state = this.#state;
    const writes = [...writesOf(transaction)];
    if (writes.length === 0) return;
    const keys = writes
      .filter((write) => write.$case === 'requestPut' || write.value.rangeEnd.length === 0)
      .map(({ value }) => keyText(value.key));
    const before = keys.map((key) => state.modRevisionOf(key));
    const named = new Map<string, number>();
    const bytes = TxnRequest.encode(this.#translated(transaction, named)).finish();
    const caller = { id, username: header?.username ?? '', authRevision: state.authRevision };
    await state.apply({ ...entry, data: encodeInternalRequest(caller, 'txn', bytes) });
    for (const [at, key] of keys.entries()) {
      this.#losses.uncertainKeys.add(key);
      if (state.modRevisionOf(key) === before[at]) continue;
      const known = this.#superseded.get(key) ?? before[at] ?? 0;
      this.#superseded.set(key, Math.max(known, named.get(key) ?? 0));
    }
  }

  /** @param named gets the revision of each condition that is taken to have held */
  #translated({ compare, success, failure }: TxnRequest, named: Map<string, number>): TxnRequest {
    const inner = (op: RequestOp): RequestOp =>
      op.request?.$case === 'requestTxn'
        ? { request: { $case: 'requestTxn', value: this.#translated(op.request.value, named) } }
        : op;
    return {
      compare: compare.map((each) => this.#condition(each, named)),
      success: success.map(inner),
      failure: failure.map(inner),
    };
  }

  #condition(compare: Compare, named: Map<string, number>): Compare {
    const { target, result, rangeEnd, targetUnion } = compare;
    const isOfRevision = target === CompareTarget.MOD && result === CompareResult.EQUAL;
    const wanted = targetUnion?.$case === 'modRevision' ? targetUnion.value : 0;
    if (!isOfRevision || rangeEnd.length > 0 || wanted === 0) return compare;
    const key = keyText(compare.key);
    const own = this.#state.modRevisionOf(key);
    const superseded = this.#superseded.get(key);
    const holds =
      (superseded === undefined && wanted === own) ||
      wanted > Math.max(superseded ?? own, this.#losses.exactRevision);
    if (holds) named.set(key, wanted);
    return { ...compare, targetUnion: { $case: 'modRevision', value: holds ? own : NO_REVISION } };
  }

  #restricted({ compare, success, failure }: TxnRequest): TxnRequest {
    const kept = ({ request }: RequestOp): RequestOp[] => {
      if (request === undefined || request.$case === 'requestRange') return [];
      if (request.$case === 'requestTxn') {
        return [{ request: { $case: 'requestTxn', value: this.#restricted(request.value) } }];
      }
      if (request.$case === 'requestPut' || request.value.rangeEnd.length === 0) {
        return this.#lacking.has(keyText(request.value.key)) ? [{ request }] : [];
      }
      const bounds = boundsOf(request.value);
      return [...this.#lacking]
        .filter((key) => isWithin(key, bounds))
        .map((key) => {
          const value = { key: keyBytes(key), rangeEnd: EMPTY_BYTES, prevKv: false };
          return { request: { $case: 'requestDeleteRange', value } };
        });
    };
    return { compare, success: success.flatMap(kept), failure: failure.flatMap(kept) };
  }
}
