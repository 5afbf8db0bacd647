import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { RawNode } from '../../raft/raw-node.js';
import { NONE } from '../../raft/types.js';
import { type DiskWaits, StallWatch } from './stall-watch.js';

/**
 * A disk counts as hung after an election timeout, but not before this many ms. With a very short
 * timeout, an ordinary slow sync would otherwise cause an election.
 */
const MIN_STALL_MILLIS = 1000;
/**
 * After this many times as long, a leader resigns without proof that other disks work. Its
 * followers may be unable to give that proof, for example if they need a snapshot from it.
 */
const MAX_STALLS = 5;
/** A write that takes more than this many times as long extends an election no further. */
const MAX_ELECTION_STALLS = 2;

export interface StallPolicyOptions {
  readonly node: RawNode;
  readonly logger: Logger;
  readonly heartbeatMillis: number;
  /** Called just before this member gives up the leadership. */
  readonly onResigning?: (() => void) | undefined;
}

/** An empty entry by which a leader that waits for its disk learns how fast the others' disks are. */
interface Probe {
  readonly term: number;
  readonly index: number;
  /** For how many ticks the leader had waited when the entry was committed. */
  committedAfter?: number;
}

/** Decides what a slow or hung disk means for this member's role. */
export class StallPolicy {
  readonly #options: StallPolicyOptions;
  readonly #watch = new StallWatch();
  /** A disk counts as hung after this many ticks. */
  readonly #stallTicks: number;
  /** The probe of the current wait. */
  #probe: Probe | undefined;
  #lastProbeIndex = 0;
  /** Ticks by which the election timeout is extended. */
  #extraTicks = 0;

  constructor(options: StallPolicyOptions) {
    this.#options = options;
    const { electionTick } = options.node.raft.core.config;
    const least = Math.ceil(MIN_STALL_MILLIS / options.heartbeatMillis);
    this.#stallTicks = Math.max(electionTick, least);
  }

  /**
   * A follower that cannot write its log must not count towards its leader's majority for ever. That
   * leader could commit nothing, and would keep its other followers from electing a better one.
   */
  get ignoresHeartbeats(): boolean {
    return this.#watch.writeLooks >= MAX_STALLS * this.#stallTicks;
  }

  /** Passes a tick on to Raft. */
  tick(waits: DiskWaits, appliedIndex: number): void {
    const { node, logger, onResigning } = this.#options;
    const { core } = node.raft;
    const ticks = this.#watch.look(waits);
    const isStalled = ticks >= this.#stallTicks;
    if (isStalled && !core.isStalled) {
      logger.warn('the member is waiting for its disk, and leaves the leadership to others', {
        'waiting-to': waits.writing === undefined ? 'apply entries' : 'write the log',
      });
    }
    node.reportStall(isStalled);
    if (ticks === 0 || this.#probe?.term !== core.term) this.#probe = undefined;
    if (ticks > 0 && node.hasSuccessor) {
      this.#probeOthers(ticks, appliedIndex);
      if (isStalled && ticks >= this.#patience()) {
        onResigning?.();
        node.resign();
      }
    }
    if (!this.#extendsElection()) node.tick();
  }

  #probeOthers(ticks: number, appliedIndex: number): void {
    const { node } = this.#options;
    const { log, term } = node.raft.core;
    if (this.#probe !== undefined) {
      if (log.committed >= this.#probe.index) this.#probe.committedAfter ??= ticks;
      return;
    }
    // The last moment at which quick followers still let the leader resign without delay.
    const isDue = ticks + 1 >= Math.floor(this.#stallTicks / 2);
    if (!isDue || log.committed <= appliedIndex || !node.takesProposals) return;
    // On a slow disk, the write of each probe would otherwise cause the next.
    if (log.lastIndex() === this.#lastProbeIndex) return;
    node.propose(EMPTY_BYTES);
    this.#lastProbeIndex = log.lastIndex();
    this.#probe = { term, index: this.#lastProbeIndex };
  }

  /**
   * Returns the ticks for which a leader waits for its disk: twice as long as it has waited for the
   * others. Disks that are all slow, or that pause together, thus cause no election.
   */
  #patience(): number {
    const others = this.#probe?.committedAfter ?? Number.POSITIVE_INFINITY;
    return Math.min(2 * others, MAX_STALLS * this.#stallTicks);
  }

  /**
   * A vote may wait for two syncs, so on slow disks every election would time out. After a slow
   * write during an election, the timeout therefore grows by two to four times the time of that
   * write. The random part keeps the candidates apart.
   */
  #extendsElection(): boolean {
    const { lead, config } = this.#options.node.raft.core;
    const { writeLooks } = this.#watch;
    if (lead !== NONE) this.#extraTicks = 0;
    else if (writeLooks === 1 || (writeLooks > 1 && this.#extraTicks > 0)) {
      const twoSyncs = 2 * Math.min(writeLooks, MAX_ELECTION_STALLS * this.#stallTicks);
      this.#extraTicks = twoSyncs + config.random.integer(twoSyncs);
    }
    if (this.#extraTicks === 0) return false;
    this.#extraTicks--;
    return true;
  }
}
