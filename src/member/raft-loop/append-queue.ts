import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import type { StorageAppend } from '../../raft/ready.js';
import { type Entry, EntryType, type HardState, type Snapshot } from '../../raft/types.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import type { StateMachine } from './state-machine.js';

export interface AppendQueueOptions {
  readonly wal: WalWriter;
  /** Has the hard state of the last write. */
  readonly storage: Pick<MemoryStorage, 'initialState'>;
  readonly stateMachine: Pick<StateMachine, 'saveSnapshot'>;
  /** Called with the appends that a write has made durable, in order. */
  readonly onSaved: (appends: readonly StorageAppend[]) => void;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Writes entries to the write-ahead log. Appends that arrive during a write are combined into the
 * next write, with a single sync. On a leader, the limits of `Proposals` bound the number of queued
 * appends. On a follower, this number is bounded by the leader's limit on unacknowledged messages.
 *
 * An append with nothing but a new commit index waits for the next write: nobody waits for it, and
 * the log would keep it in memory anyway. There is at most one for each entry that was written.
 */
export class AppendQueue {
  readonly #options: AppendQueueOptions;
  #appends: StorageAppend[] = [];
  #writing: Promise<void> | undefined;
  #isDue = false;

  constructor(options: AppendQueueOptions) {
    this.#options = options;
  }

  /** The write in progress. */
  get writing(): Promise<void> | undefined {
    return this.#writing;
  }

  push(append: StorageAppend): void {
    this.#appends.push(append);
    this.#isDue ||= append.mustSync || append.responses.length > 0;
  }

  /** Resolves when the current write has ended and the log has the commit index. Never rejects. */
  async settle(): Promise<void> {
    await this.#writing;
    if (this.#isDue) return;
    this.write(true);
    await this.#writing;
  }

  /** Writes all queued appends, unless a write is running or none of them is due. */
  write(needsCommitIndex: boolean): void {
    if (!this.#isDue && !needsCommitIndex) return;
    if (this.#writing !== undefined || this.#appends.length === 0) return;
    const appends = this.#appends;
    this.#appends = [];
    this.#isDue = false;
    this.#writing = this.#save(appends)
      .then(() => {
        this.#writing = undefined;
        this.#options.onSaved(appends);
      })
      .catch(this.#options.onFatal);
  }

  #save(appends: readonly StorageAppend[]): Promise<void> {
    let hardState: HardState | undefined;
    let entries: readonly Entry[] = [];
    const snapshots: Snapshot[] = [];
    for (const append of appends) {
      hardState = append.hardState ?? hardState;
      if (append.snapshot !== undefined) {
        // The snapshot replaces all earlier entries, including those not written yet.
        entries = [];
        snapshots.push(append.snapshot);
      }
      entries = entries.length === 0 ? append.entries : entries.concat(append.entries);
    }
    if (snapshots.length === 0 && entries.length === 0)
      return this.#options.wal.save(hardState, []);
    const state = hardState ?? this.#options.storage.initialState().hardState;
    if (state === undefined) throw new Error('a log with entries has no term');
    if (snapshots.length > 0) return this.#saveAfter(snapshots, state, entries);
    return this.#saveEntries(state, entries);
  }

  /**
   * Ends the write with a hard state that commits only entries of earlier writes. If that record is
   * found behind damage, it shows what had been synced (`storage/wal/lost-entries.ts`).
   */
  #saveEntries(state: HardState, entries: readonly Entry[]): Promise<void> {
    let commit = state.commit;
    for (const { index } of entries) commit = Math.min(commit, index - 1);
    // No leader can be elected unless the first write of a cluster commits its own entries.
    if (commit === state.commit || state.term === BOOTSTRAP_TERM) {
      return this.#options.wal.save(state, entries);
    }
    return this.#saveCommitted(state, commit, entries);
  }

  /** Saves entries that the others have committed already. Their commit index needs no sync. */
  async #saveCommitted(state: HardState, synced: number, entries: readonly Entry[]): Promise<void> {
    const { wal } = this.#options;
    await wal.save({ ...state, commit: synced }, entries);
    await wal.save(state, []);
    // After a crash, the voters that a member counts may be only one change behind its log.
    if (entries.some(({ type }) => type !== EntryType.Normal)) await wal.sync();
  }

  async #saveAfter(
    snapshots: readonly Snapshot[],
    state: HardState,
    entries: readonly Entry[],
  ): Promise<void> {
    const { wal } = this.#options;
    const { index } = snapshots.at(-1) as Snapshot;
    for (const snapshot of snapshots) await this.#saveSnapshot(snapshot);
    // A snapshot counts only once it is committed. If a torn write kept the entries behind it but
    // not this record, the log would seem to have a gap.
    await wal.save({ ...state, commit: index }, []);
    // `save` syncs only if there are new entries, a new term or a new vote.
    await wal.sync();
    // Release older segments for deletion only after the sync: if the member crashes before the
    // sync, it still needs the old log.
    wal.releaseTo(index);
    if (entries.length > 0) await this.#saveEntries(state, entries);
  }

  /**
   * Writes the file of a snapshot and then records the snapshot in the log. If the order were
   * reversed, the log could refer to a missing file after a crash.
   */
  async #saveSnapshot(snapshot: Snapshot): Promise<void> {
    const { index, term, confState } = snapshot;
    await this.#options.stateMachine.saveSnapshot(snapshot);
    await this.#options.wal.saveSnapshot({ index, term, confState });
  }
}
