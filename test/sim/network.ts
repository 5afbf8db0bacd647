import type { Random } from '../../src/base/platform/random/random.js';
import type {
  CreatePeerTransport,
  HistoryCheck,
  PeerIdentity,
  PeerReceiver,
  PeerTransport,
  SnapshotDatabase,
} from '../../src/member/ports/peer-transport.js';
import { stateMessageKind } from '../../src/member/repair/state-messages.js';
import { type Message, MessageType } from '../../src/raft/types.js';
import { decodeMessage, encodeMessage } from '../../src/server/peers/message-codec.js';
import type { SimulatedProcess } from './process.js';
import type { Scheduler } from './scheduler.js';

/** How the network treats messages; may be changed during a run. */
export interface NetworkConditions {
  minDelayMillis: number;
  maxDelayMillis: number;
  /** Probability that a message is lost. */
  lossRate: number;
  /** Probability that a message arrives twice. */
  duplicateRate: number;
  /**
   * Probability that a message takes up to {@link stragglerMillis}, so that later messages overtake
   * it.
   */
  stragglerRate: number;
  stragglerMillis: number;
}

export const GOOD_NETWORK: Readonly<NetworkConditions> = {
  minDelayMillis: 0.2,
  maxDelayMillis: 2,
  lossRate: 0,
  duplicateRate: 0,
  stragglerRate: 0,
  stragglerMillis: 0,
};

/** Time after which a sender notices that a message cannot arrive or was lost, in ms. */
const UNREACHABLE_AFTER_MILLIS = 50;
/** Time between two blocks of a snapshot, in ms. */
const SNAPSHOT_BLOCK_MILLIS = 1;

/** Time in which the new id of a history reaches the peers, in ms. */
const NOTICE_MILLIS = 5;

/** A member on the network. */
interface Endpoint {
  readonly id: bigint;
  readonly process: SimulatedProcess;
  readonly receiver: PeerReceiver;
  readonly transport: SimulatedTransport;
}

/** Called with a message and the id of the member that sends or receives it. */
export type MessageObserver = (member: bigint, message: Message) => void;

/**
 * The network between members, with delay, loss, duplication, reordering, and cuts in one or both
 * directions.
 */
export class SimulatedNetwork {
  conditions: NetworkConditions = { ...GOOD_NETWORK };
  readonly scheduler: Scheduler;
  readonly random: Random;
  ignoresStateRequests = false;
  /** The members that send no history id and look at none, like etcd. */
  readonly withoutHistory = new Set<bigint>();
  /** Cuts further links, for as long as it returns true. */
  isBlocked: (from: bigint, to: bigint) => boolean = () => false;
  onSent: MessageObserver = () => {};
  onArrived: MessageObserver = () => {};
  readonly #endpoints = new Map<bigint, Endpoint>();
  readonly #cut = new Set<string>();

  constructor(scheduler: Scheduler, random: Random) {
    this.scheduler = scheduler;
    this.random = random;
  }

  /** Returns the function that creates the peer transport of a process. */
  transportOf(process: SimulatedProcess): CreatePeerTransport {
    return (identity, receiver) => new SimulatedTransport(this, identity, process, receiver);
  }

  /** Cuts the link from one member to another, in this direction only. */
  cut(from: bigint, to: bigint): void {
    this.#cut.add(linkName(from, to));
  }

  mend(from: bigint, to: bigint): void {
    this.#cut.delete(linkName(from, to));
  }

  mendAll(): void {
    this.#cut.clear();
  }

  isCut(from: bigint, to: bigint): boolean {
    return this.#cut.has(linkName(from, to)) || this.isBlocked(from, to);
  }

  /** Only for {@link SimulatedTransport}. */
  connect(endpoint: Endpoint): void {
    this.#endpoints.set(endpoint.id, endpoint);
  }

  /** Only for {@link SimulatedTransport}. */
  endpointOf(id: bigint): Endpoint | undefined {
    return this.#endpoints.get(id);
  }

  /** Only for {@link SimulatedTransport}. Returns the endpoint if a message can reach it now. */
  reachable(from: bigint, to: bigint): Endpoint | undefined {
    const endpoint = this.#endpoints.get(to);
    if (endpoint === undefined || endpoint.process.isDead || this.isCut(from, to)) return undefined;
    return endpoint;
  }

  delay(): number {
    const { minDelayMillis, maxDelayMillis, stragglerRate, stragglerMillis } = this.conditions;
    const { random } = this;
    const delay = minDelayMillis + random.float() * (maxDelayMillis - minDelayMillis);
    if (stragglerRate > 0 && random.float() < stragglerRate) {
      return delay + random.float() * stragglerMillis;
    }
    return delay;
  }
}

function linkName(from: bigint, to: bigint): string {
  return `${from}>${to}`;
}

class SimulatedTransport implements PeerTransport {
  readonly #network: SimulatedNetwork;
  readonly #id: bigint;
  readonly #process: SimulatedProcess;
  readonly #receiver: PeerReceiver;
  readonly #peers = new Map<bigint, { readonly since: number }>();
  readonly #history: HistoryCheck | undefined;
  /** The peers that have passed the comparison of histories, which is made once for a connection. */
  readonly #connections = new Map<bigint, { readonly to: Endpoint; readonly since: number }>();
  #isStarted = false;

  constructor(
    network: SimulatedNetwork,
    { memberId: id, history }: PeerIdentity,
    process: SimulatedProcess,
    receiver: PeerReceiver,
  ) {
    this.#network = network;
    this.#id = id;
    this.#history = network.withoutHistory.has(id) ? undefined : history;
    this.#process = process;
    this.#receiver = receiver;
  }

  start(): void {
    this.#isStarted = true;
    this.#network.connect({
      id: this.#id,
      process: this.#process,
      receiver: this.#receiver,
      transport: this,
    });
    for (const id of this.#peers.keys()) this.#connect(id);
  }

  /** Compares the histories with a peer, unless that was done for both of the present processes. */
  #connect(id: bigint): void {
    const network = this.#network;
    const [peer, self] = [network.reachable(this.#id, id), network.reachable(id, this.#id)];
    if (peer === undefined || this.#connections.get(id)?.to === peer) return;
    const isAdmitted = peer.transport.#admits(this);
    // Without the way back, the peer has got a posted message, and its answer is lost.
    if (self === undefined || !this.#admits(peer.transport) || !isAdmitted) return;
    this.#connections.set(id, { to: peer, since: this.#process.monotonicMillis() });
    const since = peer.process.monotonicMillis();
    peer.transport.#connections.set(this.#id, { to: self, since });
  }

  announceHistory(): void {
    const network = this.#network;
    for (const id of this.#peers.keys()) {
      const peer = network.reachable(this.#id, id);
      // What keeps the notice from a peer also ends the connection to it.
      if (peer === undefined) this.#connections.delete(id);
      else {
        network.scheduler.schedule(NOTICE_MILLIS, peer.process, () => {
          if (this.#isStarted && !this.#process.isDead) peer.transport.#admits(this);
        });
      }
    }
  }

  #admits(peer: SimulatedTransport): boolean {
    return this.#history?.admits(peer.#id, peer.#history?.text) ?? true;
  }

  #refuses(id: bigint): boolean {
    return this.#history?.refuses(id) === true;
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (!this.#peers.has(message.to)) continue;
      this.#connect(message.to);
      if (this.#refuses(message.to)) continue;
      this.#network.onSent(this.#id, message);
      this.#post(copyOf(message));
    }
  }

  #post(message: Message): void {
    const { random, conditions } = this.#network;
    if (conditions.lossRate > 0 && random.float() < conditions.lossRate) {
      if (random.integer(2) === 0) this.#reportLater(message.to);
      return;
    }
    this.#deliverLater(message);
    // Don't duplicate proposals. Raft tolerates duplicates of its own messages, but a duplicated
    // proposal would be proposed twice. A real stream never duplicates messages.
    if (message.type === MessageType.Prop) return;
    if (conditions.duplicateRate > 0 && random.float() < conditions.duplicateRate) {
      this.#deliverLater(copyOf(message));
    }
  }

  #deliverLater(message: Message): void {
    const network = this.#network;
    const target = network.reachable(this.#id, message.to);
    if (target === undefined) {
      this.#reportLater(message.to);
      return;
    }
    network.scheduler.schedule(network.delay(), target.process, () => {
      const now = network.reachable(this.#id, message.to);
      if (now === target) target.transport.deliver(message, this);
    });
  }

  /** Delivers a message. If the sender was removed, drops the message and notifies the sender. */
  deliver(message: Message, sender: SimulatedTransport): void {
    if (!this.#isStarted || this.#refuses(message.from)) return;
    // The message of a process that has ended says nothing about the history of its successor.
    if (sender.#process.isDead && sender.#history?.text !== sender.#latestText()) return;
    if (this.#receiver.isRemoved(message.from)) {
      this.#network.reachable(this.#id, message.from)?.transport.tellRemoved(this.#id);
      return;
    }
    // A lagging member may not know the new leader yet, but must be able to answer it.
    this.addRemote(message.from);
    this.#network.onArrived(this.#id, message);
    if (this.#network.ignoresStateRequests && stateMessageKind(message) === 'request') return;
    this.#receiver.receive(message);
  }

  #latestText(): string | undefined {
    const latest = this.#network.endpointOf(this.#id)?.transport ?? this;
    return latest.#history?.text;
  }

  /** Called when a peer refuses a message because this member was removed. */
  tellRemoved(by: bigint): void {
    if (this.#network.isCut(by, this.#id)) return;
    this.#process.setTimer(this.#network.delay(), () => this.#receiver.reportRemoved());
  }

  #reportLater(to: bigint): void {
    this.#process.setTimer(UNREACHABLE_AFTER_MILLIS, () => {
      if (this.#isStarted && this.#peers.has(to)) this.#receiver.reportUnreachable(to);
    });
  }

  sendSnapshot(message: Message, database: SnapshotDatabase): void {
    this.#network.onSent(this.#id, message);
    const copy = copyOf(message);
    this.#transfer(copy, database).then(
      (arrived) => {
        if (!arrived) this.#receiver.reportUnreachable(message.to);
        this.#receiver.reportSnapshot(message.to, arrived);
      },
      (error: unknown) => this.#network.scheduler.fail(error),
    );
  }

  /**
   * Sends a snapshot. Returns whether the receiver confirmed in time that it stored the database.
   */
  async #transfer(message: Message, database: SnapshotDatabase): Promise<boolean> {
    const network = this.#network;
    const target = network.reachable(this.#id, message.to);
    const blocks: Buffer[] = [];
    try {
      await this.#process.sleep(network.delay());
      let bytes = 0;
      for await (const block of database.blocks()) {
        blocks.push(Buffer.from(block));
        bytes += block.length;
        await this.#process.sleep(SNAPSHOT_BLOCK_MILLIS);
      }
      if (bytes !== database.bytes) throw new Error(`${bytes} of ${database.bytes} bytes arrived`);
    } finally {
      database.close();
    }
    const isLost = network.random.float() < network.conditions.lossRate;
    if (target === undefined || isLost || this.#refuses(message.to)) return false;
    if (network.reachable(this.#id, message.to) !== target) return false;
    return new Promise((resolve) => {
      // The sender gets the response unless one of the two processes has ended.
      const answer = (arrived: boolean): void => {
        this.#process.setTimer(network.delay(), () => resolve(arrived));
      };
      this.#process.setTimer(SNAPSHOT_ANSWER_MILLIS, () => resolve(false));
      network.scheduler.schedule(network.delay(), target.process, () => {
        target.transport.takeSnapshot(message, blocks, this).then(
          () => answer(true),
          () => answer(false),
        );
      });
    });
  }

  /** Stores the database and then delivers the message, like the HTTP handler of a peer. */
  async takeSnapshot(
    message: Message,
    blocks: readonly Buffer[],
    sender: SimulatedTransport,
  ): Promise<void> {
    if (!this.#admits(sender) || this.#refuses(message.from)) throw new Error('another history');
    if (this.#receiver.isRemoved(message.from)) throw new Error('the sender was removed');
    const process = this.#process;
    async function* arriving(): AsyncGenerator<Buffer> {
      for (const block of blocks) {
        await process.sleep(SNAPSHOT_BLOCK_MILLIS);
        yield block;
      }
    }
    this.#network.onArrived(this.#id, message);
    await this.#receiver.saveSnapshotDatabase(message.snapshot?.index ?? 0, arriving());
    this.deliver(message, sender);
  }

  addPeer(id: bigint): void {
    if (id === this.#id || this.#peers.has(id)) return;
    this.#peers.set(id, { since: this.#process.monotonicMillis() });
  }

  addRemote(id: bigint): void {
    this.addPeer(id);
  }

  updatePeer(): void {}

  removePeer(id: bigint): void {
    this.#peers.delete(id);
  }

  removeAllPeers(): void {
    this.#peers.clear();
  }

  activeSince(id: bigint): number | undefined {
    const isActive =
      this.#network.reachable(this.#id, id) !== undefined && !this.#network.isCut(id, this.#id);
    const since = this.#peers.get(id)?.since;
    if (!isActive || since === undefined) return undefined;
    return Math.max(since, this.#connections.get(id)?.since ?? 0);
  }

  async stop(): Promise<void> {
    this.#isStarted = false;
  }
}

/** How long the sender of a snapshot waits for the response, in ms. */
const SNAPSHOT_ANSWER_MILLIS = 5000;

/** Encodes and decodes a message, as if it were sent as bytes. */
function copyOf(message: Message): Message {
  return decodeMessage(encodeMessage(message));
}
