import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { isErrno } from '../../base/platform/errno.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { type Message, MessageType, NONE, type Snapshot } from '../../raft/types.js';
import { formatId, type Member } from '../membership/member.js';
import type {
  CreatePeerTransport,
  PeerIdentity,
  PeerReceiver,
  PeerTransport,
} from '../ports/peer-transport.js';
import { LeaderFeed, type LeaderFeedParts } from './leader-feed.js';
import { stateMessage, stateMessageKind } from './state-messages.js';
import { Voter, type VoterParts } from './voter.js';

/** Rounds for which a member may promise the state without sending it. It reads all data first. */
const MAX_OFFERED_ROUNDS = 600;
/** The wait is logged after this many rounds, and then every {@link LOGGED_ROUNDS}. */
const FIRST_LOGGED_ROUND = 10;
const LOGGED_ROUNDS = 30;
/** A repair fails if its disk has refused this many snapshots. */
const MAX_REFUSED_SNAPSHOTS = 3;

/**
 * What to do if one of two voters cannot be repaired. A commit needs both, but the other may not know
 * that its last entries are committed, and --force-new-cluster would drop those.
 */
export const LAST_VOTER_REMEDY =
  'The log of the other voter has every acknowledged write. Stop both members, run "etcdkit salvage" on the data directory of the other, and start it on the result. Then empty the data directory of this member, and start it with --join';

export interface StateFetchParts
  extends Pick<VoterParts, 'node' | 'storage' | 'wal'>,
    Pick<LeaderFeedParts, 'neededIndex' | 'apply'> {
  readonly identity: PeerIdentity;
  /** The other members. */
  readonly peers: readonly Member[];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly heartbeatMillis: number;
  readonly electionTicks: number;
  readonly createTransport: CreatePeerTransport;
  readonly saveDatabase: (index: number, blocks: AsyncIterable<Buffer>) => Promise<void>;
  /** Returns the error for a member that was removed from its cluster. */
  readonly removedError: () => Error;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Fetches the replicated state for a member that has a log but no database. It asks the leader and
 * then the other members, one in each round (an election timeout). If none understands the request,
 * it also turns to Raft itself; see {@link LeaderFeed}.
 */
export class StateFetch implements PeerReceiver {
  readonly #parts: StateFetchParts;
  readonly #transport: PeerTransport;
  readonly #voter: Voter;
  readonly #feed: LeaderFeed;
  #resolve: (snapshot: Snapshot | undefined) => void = () => {};
  #reject: (error: unknown) => void = () => {};
  #isOver = false;
  #asked = NONE;
  #isOffered = false;
  #offeredRounds = 0;
  /** Number of requests in a row that got no offer. */
  #unanswered = 0;
  #rounds = 0;
  #downloads = 0;
  #refusedSnapshots = 0;

  constructor(parts: StateFetchParts) {
    this.#parts = parts;
    const transport = parts.createTransport(parts.identity, this);
    this.#transport = transport;
    const shared = {
      ...parts,
      send: (messages: readonly Message[]) => transport.send(messages),
      onFatal: (error: unknown) => this.#reject(error),
    };
    this.#voter = new Voter(shared);
    this.#feed = new LeaderFeed({
      ...shared,
      id: parts.identity.memberId,
      voter: this.#voter,
      successors: () =>
        parts.peers
          .filter(({ id, isLearner }) => !isLearner && transport.activeSince(id) !== undefined)
          .map(({ id }) => id),
      onDone: () => this.#resolve(undefined),
    });
  }

  /**
   * Waits as long as it takes. Returns the snapshot whose database was saved, or undefined if the
   * needed entries were applied instead.
   */
  async run(): Promise<Snapshot | undefined> {
    const { clock, peers, heartbeatMillis, electionTicks, signal } = this.#parts;
    const result = new Promise<Snapshot | undefined>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    const abort = (): void => this.#reject(signal?.reason);
    signal?.addEventListener('abort', abort);
    if (signal?.aborted === true) abort();
    for (const { id, peerUrls } of peers) this.#transport.addPeer(id, peerUrls);
    this.#transport.start();
    let ticks = 0;
    const timer = clock.setPeriodic(heartbeatMillis, () => {
      this.#guard(() => this.#voter.tick());
      // The first round begins as soon as the leader is known.
      const isFirst = this.#asked === NONE && this.#voter.leader !== NONE;
      if (++ticks < electionTicks && !isFirst) return;
      ticks = 0;
      this.#round();
    });
    try {
      return await result;
    } finally {
      this.#isOver = true;
      timer.cancel();
      signal?.removeEventListener('abort', abort);
      await this.#transport.stop();
      await this.#feed.stop();
      await this.#voter.settle();
    }
  }

  receive(message: Message): boolean {
    if (this.#isOver) return false;
    const { type, from, snapshot } = message;
    if (stateMessageKind(message) === 'offer') {
      this.#isOffered ||= from === this.#asked;
    } else if (type === MessageType.Snap && snapshot !== undefined) {
      // Whoever sent it, and in whichever term: a snapshot contains only committed entries.
      this.#parts.logger.info('received the state', {
        from: formatId(from),
        index: snapshot.index,
      });
      this.#resolve(snapshot);
    } else if (type !== MessageType.App) {
      this.#guard(() => this.#voter.receive(message));
    } else if (this.#needsRaft()) {
      this.#feed.receiveAppend(message);
    }
    return true;
  }

  async saveSnapshotDatabase(index: number, blocks: AsyncIterable<Buffer>): Promise<void> {
    const { neededIndex, saveDatabase } = this.#parts;
    this.#downloads++;
    try {
      if (index < Math.max(1, neededIndex)) {
        throw new Error(`the snapshot is older than the log, which follows entry ${neededIndex}`);
      }
      await saveDatabase(index, blocks);
    } catch (error) {
      // The next round asks another member.
      this.#offeredRounds = MAX_OFFERED_ROUNDS;
      if (isDiskError(error) && ++this.#refusedSnapshots >= MAX_REFUSED_SNAPSHOTS) {
        const reason = `cannot store the state from another member: ${errorMessage(error)}`;
        this.#reject(new Error(reason, { cause: error }));
      }
      throw error;
    } finally {
      this.#downloads--;
    }
  }

  isRemoved(): boolean {
    return false;
  }

  /** Requests are repeated anyway. */
  reportUnreachable(): void {}

  /** This member sends no snapshots. */
  reportSnapshot(): void {}

  reportRemoved(): void {
    this.#reject(this.#parts.removedError());
  }

  #needsRaft(): boolean {
    return this.#unanswered >= this.#parts.peers.length;
  }

  #round(): void {
    const { identity, peers, logger } = this.#parts;
    if (this.#downloads > 0) return;
    if (++this.#rounds === FIRST_LOGGED_ROUND || this.#rounds % LOGGED_ROUNDS === 0) {
      logger.warn('the repair is waiting for the state from another member', {
        members: peers.map(({ id }) => formatId(id)),
        ...this.#obstacle(),
      });
    }
    if (this.#asked !== NONE) this.#unanswered = this.#isOffered ? 0 : this.#unanswered + 1;
    if (!this.#isOffered || ++this.#offeredRounds > MAX_OFFERED_ROUNDS) {
      this.#offeredRounds = 0;
      this.#asked = this.#nextSource();
    }
    this.#isOffered = false;
    this.#transport.send([stateMessage('request', identity.memberId, this.#asked)]);
    if (this.#needsRaft()) this.#feed.round();
  }

  /** Explains why no state has arrived. */
  #obstacle(): { reason: string; remedy?: string } {
    const { peers } = this.#parts;
    if (this.#isOffered) return { reason: 'a member is preparing the state' };
    if (!peers.some(({ id }) => this.#transport.activeSince(id) !== undefined)) {
      return { reason: 'no other member is connected', remedy: 'Start the other members' };
    }
    if (this.#voter.leader !== NONE) return { reason: 'the leader has not sent the state yet' };
    const reason = 'the connected members send the state only as the leader, and none is elected';
    if (peers.filter(({ isLearner }) => !isLearner).length > 1) {
      return { reason, remedy: 'Start the other members' };
    }
    return {
      reason: `${reason}: the only other voter needs this member's vote, but has a shorter log`,
      remedy: LAST_VOTER_REMEDY,
    };
  }

  /** The leader is first, because a sender keeps the log that this member needs afterwards. */
  #nextSource(): bigint {
    const { leader } = this.#voter;
    if (this.#asked === NONE && leader !== NONE) return leader;
    const ids = this.#parts.peers.map(({ id }) => id);
    return ids[(ids.indexOf(this.#asked) + 1) % ids.length] ?? NONE;
  }

  #guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#reject(error);
    }
  }
}

function isDiskError(error: unknown): boolean {
  return isErrno(error, 'ENOSPC', 'EDQUOT', 'EIO', 'EROFS', 'EACCES');
}
