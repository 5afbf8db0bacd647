import type { Clock } from '../base/platform/time/clock.js';
import type { ResponseHeader } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { ResponseHeaderEncoder } from '../protocol/proto/hot/header.js';
import type { RaftStatus } from '../raft/status.js';
import type { Backend } from '../storage/backend/backend.js';
import type { MvccStore } from '../storage/mvcc/store.js';
import type { ReplicatedState } from './apply/applier.js';
import type { History } from './history/history.js';
import type { MemberParts } from './member-parts.js';
import type { Member } from './membership/member.js';
import type { PeerCalls } from './ports/peer-calls.js';

/** The part of the local member's state that services read. */
export class MemberState {
  readonly clock: Clock;
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: ReplicatedState['lessor'];
  readonly alarms: ReplicatedState['alarms'];
  readonly cluster: ReplicatedState['cluster'];
  readonly quota: ReplicatedState['quota'];
  readonly auth: ReplicatedState['auth'];
  readonly authorizer: ReplicatedState['authorizer'];
  readonly following: ReplicatedState['following'];
  readonly #parts: MemberParts;
  readonly #headers: ResponseHeaderEncoder;

  constructor(parts: MemberParts) {
    const { clock, cluster } = parts;
    this.#parts = parts;
    this.clock = clock;
    this.backend = parts.backend;
    this.store = parts.store;
    this.lessor = parts.lessor;
    this.alarms = parts.alarms;
    this.cluster = cluster;
    this.quota = parts.quota;
    this.auth = parts.auth;
    this.authorizer = parts.authorizer;
    this.following = parts.following;
    this.#headers = new ResponseHeaderEncoder(cluster.id, cluster.localMemberId);
  }

  /** Timeout of a request, in ms: 5 s plus two election timeouts, as in etcd. */
  get requestTimeoutMillis(): number {
    return 5000 + 2 * this.electionMillis;
  }

  /** Minimum time that a follower waits for its leader before an election, in ms. */
  get electionMillis(): number {
    const { electionTicks, heartbeatMillis } = this.#parts.settings;
    return electionTicks * heartbeatMillis;
  }

  /** Whether this member is a learner: it has no vote and serves almost no requests. */
  get isLearner(): boolean {
    return this.cluster.self?.isLearner ?? false;
  }

  get calls(): PeerCalls {
    return this.#parts.calls;
  }

  get history(): History {
    return this.#parts.history;
  }

  /** Returns the other members, without those whose data belongs to another history. */
  peersOfHistory(): Member[] {
    const { cluster, history } = this;
    return cluster
      .members()
      .filter(({ id }) => id !== cluster.localMemberId && !history.refuses(id));
  }

  /** Returns Raft's status. Only the leader's status includes the progress of other members. */
  raftStatus(): RaftStatus {
    return this.#parts.node.status();
  }

  get term(): number {
    return this.#parts.node.raft.core.term;
  }

  get committedIndex(): number {
    return this.#parts.node.raft.core.log.committed;
  }

  /** Returns a response header. `revision` defaults to the store's current revision. */
  header(revision = this.store.currentRevision): ResponseHeader {
    const { id, localMemberId } = this.cluster;
    return { clusterId: id, memberId: localMemberId, revision, raftTerm: this.term };
  }

  /** Like {@link header}, but returns the encoded header. */
  encodeHeader(revision: number): Buffer {
    return this.#headers.encode(revision, this.term);
  }

  /** Returns an encoded response that contains only a header. */
  encodeHeaderResponse(revision: number): Buffer {
    return this.#headers.encodeResponse(revision, this.term);
  }

  /** Rewrites the backend without its free pages. */
  defragment(): Promise<void> {
    return this.backend.defragment();
  }

  /** Whether the log still needs the segment file `name`. */
  holdsLogSegment(name: string): boolean {
    return this.#parts.wal.holds(name);
  }
}
