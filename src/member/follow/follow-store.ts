import {
  type Drained,
  FollowState,
  FollowState_Phase as Phase,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { Backend } from '../../storage/backend/backend.js';
import { FOLLOW_STATE_KEY } from '../../storage/follow-rows.js';
import type { MvccStore } from '../../storage/mvcc/store.js';

/** Whether and how far this cluster follows another. The state is replicated. */
export class FollowStore {
  /** Called when the revision was raised and compacted without an event. */
  onRevisionBump: () => void = () => {};
  readonly #backend: Backend;
  readonly #store: Pick<MvccStore, 'advanceTo'>;
  readonly #listeners = new Set<() => void>();
  readonly #reportListeners = new Set<(report: Drained) => void>();
  #state = FollowState.create();

  constructor(backend: Backend, store: Pick<MvccStore, 'advanceTo'>) {
    this.#backend = backend;
    this.#store = store;
  }

  /** Loads the state from the backend. The store must be restored first. */
  restore(): void {
    const row = this.#backend.get('meta', FOLLOW_STATE_KEY);
    this.#adopt(row === undefined ? FollowState.create() : FollowState.decode(row));
  }

  get state(): Readonly<FollowState> {
    return this.#state;
  }

  /** Whether keys and leases come from the source, and nobody may change them here. */
  get isActive(): boolean {
    return this.#state.phase === Phase.FOLLOWING || this.isCopying;
  }

  get isCopying(): boolean {
    return this.#state.phase === Phase.COPYING;
  }

  /** Whether there is a complete copy, current or not. */
  get hasCopy(): boolean {
    return this.#state.phase === Phase.FOLLOWING || this.isPromoted;
  }

  /** Whether the users are those of the source. Before, everybody would count as an administrator. */
  get hasUsers(): boolean {
    // Earlier releases did not record it, but they too copied the users before the first row.
    return this.#state.hasUsers || this.hasCopy || this.#state.revision > 1;
  }

  /** Once true, it stays true. */
  get isPromoted(): boolean {
    return this.#state.phase === Phase.PROMOTED;
  }

  /** Only for applying an entry. */
  update(changes: Partial<FollowState>): void {
    const row = FollowState.encode({ ...this.#state, ...changes }).finish();
    this.#backend.put('meta', FOLLOW_STATE_KEY, row);
    // Decoding the row keeps no reference to the large entry that the changes came in.
    this.#adopt(FollowState.decode(row));
  }

  /**
   * Calls `listener` in the turn of each change.
   * @returns a function that removes the listener
   */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Only for applying an entry. Reports are passed on, and not stored. */
  report(drained: Drained): void {
    for (const listener of this.#reportListeners) listener(drained);
  }

  /**
   * Calls `listener` with each report of a member on a hold.
   * @returns a function that removes the listener
   */
  onDrained(listener: (report: Drained) => void): () => void {
    this.#reportListeners.add(listener);
    return () => this.#reportListeners.delete(listener);
  }

  #adopt(state: FollowState): void {
    this.#state = state;
    // The source's latest revisions may have changed only keys that are not copied.
    this.#store.advanceTo(state.revision);
    for (const listener of this.#listeners) listener();
  }
}
