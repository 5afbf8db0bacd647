import type { Steps } from '../../base/steps.js';
import type { Entry, Snapshot } from '../../raft/types.js';

/** The state to which committed entries are applied. `RaftLoop` calls its methods in log order. */
export interface StateMachine {
  /**
   * Applies a committed entry. For a large entry, returns the remaining steps, which the caller
   * must run before it applies the next entry.
   * @throws Error only if the member must stop
   */
  apply(entry: Entry): Steps<void> | undefined;
  /** Keeps the backend from committing while an entry is partly applied. */
  hold(): void;
  /** Ends {@link hold}: the entry is applied completely. */
  release(): void;
  /**
   * Returns a promise if the backend has too much to write. Nothing is applied until the promise
   * resolves.
   */
  backpressure(): Promise<void> | undefined;
  /**
   * Saves the `.snap` file of a snapshot from the leader durably. The snapshot's database is
   * already stored.
   */
  saveSnapshot(snapshot: Snapshot): Promise<void>;
  /** Replaces the state with that of a saved snapshot. */
  install(snapshot: Snapshot): Promise<void>;
  /** Called after each batch of applied entries and after a snapshot, with the last index. */
  onApplied(index: number): void;
}
