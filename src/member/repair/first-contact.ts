import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import { type Message, MessageType } from '../../raft/types.js';
import type { Cluster } from '../membership/cluster.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerCalls } from '../ports/peer-calls.js';

/** Timeout of a request for the member list, in ms. */
const LIST_TIMEOUT_MILLIS = 2000;
/** Maximum number of a peer's messages that wait for its list. Raft repeats those that are dropped. */
const MAX_HELD_MESSAGES = 64;

/** The other members, as far as a member knows them without its log. */
export interface KnownPeers {
  /** From the cluster that it has joined, or the one that it founds. */
  readonly members: readonly Pick<Member, 'id' | 'peerUrls'>[];
  /** From its flags. */
  readonly urls: readonly string[];
}

export interface FirstContactOptions {
  readonly cluster: Pick<Cluster, 'id' | 'localMemberId' | 'member'>;
  readonly knownPeers: KnownPeers;
  readonly calls: Pick<PeerCalls, 'members'>;
  readonly logger: Logger;
  /** Whether no leader has written to this member's log yet. */
  readonly isNew: () => boolean;
  readonly deliver: (message: Message) => void;
  readonly onLostLog: (evidence: string) => void;
}

/**
 * Tells a new member from one whose data directory was emptied. Both have the same files, but the
 * cluster has the client URLs of a member that has run before. So a member that looks new reads the
 * member list of each peer with a history before it votes for that peer or follows it.
 */
export class FirstContact {
  readonly #options: FirstContactOptions;
  /** The messages of the peers whose lists are being fetched. */
  readonly #held = new Map<bigint, Message[]>();
  readonly #cleared = new Set<bigint>();
  #state: 'checking' | 'passed' | 'lost' = 'checking';

  constructor(options: FirstContactOptions) {
    this.#options = options;
  }

  /** Returns whether Raft must not get the message now. It may then be delivered later. */
  holds(message: Message): boolean {
    if (this.#state === 'checking' && !this.#options.isNew()) this.#state = 'passed';
    if (this.#state !== 'checking') return this.#state === 'lost';
    const { from } = message;
    if (!showsHistory(message) || this.#cleared.has(from)) return false;
    const held = this.#held.get(from);
    if (held === undefined) {
      this.#held.set(from, [message]);
      void this.#check(from);
    } else if (held.length < MAX_HELD_MESSAGES) {
      held.push(message);
    }
    return true;
  }

  async #check(from: bigint): Promise<void> {
    const { cluster, knownPeers, isNew, deliver, onLostLog } = this.#options;
    const sender = knownPeers.members.find(({ id }) => id === from) ?? cluster.member(from);
    const addresses = sender ? [sender.peerUrls] : knownPeers.urls.map((url) => [url]);
    const lists = await Promise.all(addresses.map((urls) => this.#fetchList(urls)));
    const held = this.#held.get(from) ?? [];
    this.#held.delete(from);
    if (this.#state === 'lost') return;
    // If another peer was quicker, the member may have published its URLs by now.
    if (isNew() && lists.some((list) => hasCounted(cluster.localMemberId, list))) {
      this.#state = 'lost';
      onLostLog(
        `the cluster knows that member ${formatId(cluster.localMemberId)} has run before, but its log is that of a new member`,
      );
      return;
    }
    const isAnswered = lists.some((list) => list.length > 0);
    if (isAnswered) this.#cleared.add(from);
    // A leader has all committed entries, and its address may be known only from them.
    for (const message of held) if (isAnswered || !isBallot(message)) deliver(message);
  }

  /** Returns no members if no member of this cluster answers. */
  async #fetchList(urls: readonly string[]): Promise<readonly Member[]> {
    const { cluster, calls, logger } = this.#options;
    try {
      const { clusterId, members } = await calls.members(urls, LIST_TIMEOUT_MILLIS);
      return clusterId === cluster.id ? members : [];
    } catch (error) {
      logger.warn('cannot ask whether this member has run before, so it does not vote yet', {
        address: urls.join(),
        error: errorMessage(error),
      });
      return [];
    }
  }
}

function isBallot({ type }: Message): boolean {
  return type === MessageType.Vote || type === MessageType.PreVote;
}

/** Whether the sender is a leader, or a candidate that has followed one. */
function showsHistory(message: Message): boolean {
  const { type, logTerm } = message;
  if (isBallot(message)) return logTerm > BOOTSTRAP_TERM;
  return type === MessageType.App || type === MessageType.Heartbeat || type === MessageType.Snap;
}

/**
 * Whether a member may have helped to commit entries that another voter lacks. Of two voters, each
 * has all committed entries.
 */
function hasCounted(id: bigint, list: readonly Member[]): boolean {
  const own = list.find((member) => member.id === id);
  if (own === undefined || own.clientUrls.length === 0) return false;
  // The list may not show yet that this member was promoted.
  return list.filter((member) => member === own || !member.isLearner).length > 2;
}
