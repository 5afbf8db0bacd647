import type { Clock } from '../../base/platform/time/clock.js';
import type { Steps } from '../../base/steps.js';
import type { StorageApply } from '../../raft/ready.js';
import type { Entry, Snapshot } from '../../raft/types.js';
import type { StateMachine } from './state-machine.js';

/** Maximum number of entries that are applied in one turn of the event loop. */
const APPLY_SLICE = 256;
/** The clock is checked after this many entries, and after each step of a large entry. */
const ENTRIES_PER_LOOK = 8;
/** Time after which the queue yields to the event loop, even within a large entry, in ms. */
const APPLY_SLICE_MILLIS = 5;

export interface ApplyQueueOptions {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /**
   * Time that one turn may spend on a large entry, in ms. Default: {@link APPLY_SLICE_MILLIS}. With
   * 0, each turn runs a single step.
   */
  readonly sliceMillis?: number | undefined;
  readonly stateMachine: Omit<StateMachine, 'saveSnapshot' | 'onApplied'>;
  /** Reports applied entries to Raft. */
  readonly done: (apply: StorageApply) => void;
  /** Called after each batch of applied entries and after a snapshot, with the last index. */
  readonly onApplied: (index: number) => void;
  /** Schedules another call of {@link ApplyQueue.run}. */
  readonly schedule: () => void;
  readonly onFatal: (error: unknown) => void;
}

type Work =
  | { readonly kind: 'entries'; readonly apply: StorageApply }
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot };

/** An entry that is being applied in several steps. */
interface OpenEntry {
  readonly index: number;
  readonly steps: Steps<void>;
  isHeld: boolean;
}

/**
 * Applies committed entries and snapshots in order. Raft limits the total size of the queued
 * entries.
 *
 * A large entry takes several turns of the event loop. Until the entry is completely applied, the
 * applied index does not include it and readers do not see its changes.
 */
export class ApplyQueue {
  readonly #options: ApplyQueueOptions;
  readonly #queue: Work[] = [];
  /** Index of the next entry to apply within the first queue element. */
  #position = 0;
  #applied: number;
  #pause: Promise<void> | undefined;
  #installing: Promise<void> | undefined;
  #open: OpenEntry | undefined;
  #whenWhole: (() => void)[] = [];

  /** @param applied the last applied index */
  constructor(options: ApplyQueueOptions, applied: number) {
    this.#options = options;
    this.#applied = applied;
  }

  get appliedIndex(): number {
    return this.#applied;
  }

  /** The commit or installation for which the queue is waiting. */
  get pause(): Promise<void> | undefined {
    return this.#pause;
  }

  /** Whether everything in the queue is applied. */
  get isIdle(): boolean {
    return this.#queue.length === 0;
  }

  /** Whether {@link run} has something to do now. */
  get hasWork(): boolean {
    return this.#pause === undefined && this.#queue.length > 0;
  }

  /**
   * Waits for a snapshot installation and completes a partly applied entry. Never rejects: if an
   * entry fails, the backend refuses to commit and reports the error when it is closed.
   */
  async settle(): Promise<void> {
    await this.#installing;
    const { clock } = this.#options;
    try {
      while (this.#open !== undefined && !this.#continue(this.#open, clock.monotonicMillis())) {
        await new Promise<void>((resolve) => clock.defer(resolve));
      }
    } catch {
      // Closing the backend reports this error.
    }
  }

  /** Calls `act` as soon as no entry is partly applied, which may be immediately. */
  whenWhole(act: () => void): void {
    if (this.#open === undefined) act();
    else this.#whenWhole.push(act);
  }

  pushEntries(apply: StorageApply): void {
    this.#queue.push({ kind: 'entries', apply });
  }

  pushSnapshot(snapshot: Snapshot): void {
    this.#queue.push({ kind: 'snapshot', snapshot });
  }

  /** Applies entries until the time for one turn is used up. */
  run(): void {
    if (this.#pause !== undefined || this.#queue.length === 0) return;
    const started = this.#options.clock.monotonicMillis();
    if (this.#open !== undefined && !this.#continue(this.#open, started)) {
      this.#resume(undefined);
      return;
    }
    let budget = APPLY_SLICE;
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      if (next.kind === 'snapshot') {
        this.#install(next.snapshot);
        return;
      }
      const { entries } = next.apply;
      while (this.#position < entries.length) {
        const pressure = this.#options.stateMachine.backpressure();
        budget--;
        const isOver =
          budget < 0 ||
          (budget % ENTRIES_PER_LOOK === 0 && this.#isOver(started, APPLY_SLICE_MILLIS));
        if (pressure !== undefined || isOver) {
          this.#options.onApplied(this.#applied);
          this.#resume(pressure);
          return;
        }
        if (!this.#apply(entries[this.#position++] as Entry, started)) {
          this.#options.onApplied(this.#applied);
          this.#resume(undefined);
          return;
        }
      }
      this.#queue.shift();
      this.#position = 0;
      this.#options.done(next.apply);
      if (this.#queue.length === 0) this.#options.onApplied(this.#applied);
    }
  }

  /** Applies an entry. Returns false if steps remain. */
  #apply(entry: Entry, started: number): boolean {
    const steps = this.#options.stateMachine.apply(entry);
    if (steps === undefined) {
      this.#applied = entry.index;
      return true;
    }
    this.#open = { index: entry.index, steps, isHeld: false };
    return this.#continue(this.#open, started);
  }

  /**
   * Runs steps of a large entry until the entry is complete or the time is used up. Returns whether
   * the entry is complete.
   */
  #continue(open: OpenEntry, started: number): boolean {
    const { stateMachine, sliceMillis = APPLY_SLICE_MILLIS } = this.#options;
    let isWhole = false;
    try {
      do isWhole = open.steps.next().done === true;
      while (!isWhole && !this.#isOver(started, sliceMillis));
    } catch (error) {
      this.#open = undefined;
      if (open.isHeld) stateMachine.release();
      throw error;
    }
    if (!isWhole) {
      if (!open.isHeld) stateMachine.hold();
      open.isHeld = true;
      return false;
    }
    this.#open = undefined;
    this.#applied = open.index;
    if (open.isHeld) stateMachine.release();
    for (const act of this.#whenWhole.splice(0)) act();
    return true;
  }

  #isOver(started: number, millis: number): boolean {
    return this.#options.clock.monotonicMillis() - started >= millis;
  }

  #install(snapshot: Snapshot): void {
    const installed = this.#options.stateMachine.install(snapshot).then(() => {
      this.#queue.shift();
      this.#applied = snapshot.index;
      this.#options.onApplied(this.#applied);
    });
    const settle = (): void => {
      this.#installing = undefined;
    };
    this.#installing = installed.then(settle, settle);
    this.#resume(installed);
  }

  #resume(pause: Promise<void> | undefined): void {
    const { schedule, onFatal } = this.#options;
    if (pause === undefined) {
      schedule();
      return;
    }
    this.#pause = pause;
    pause
      .then(() => {
        this.#pause = undefined;
        schedule();
      })
      .catch(onFatal);
  }
}
