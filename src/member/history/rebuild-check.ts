import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { ReplicatedState } from '../apply/applier.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerCalls, PeerHash } from '../ports/peer-calls.js';
import { digest } from './history-id.js';

/** Time until peers that have given no answer are asked again, in ms. */
const RETRY_MILLIS = 1000;
/** Timeouts of a small request, and of one for which the peer hashes all its keys, in ms. */
const QUESTION_MILLIS = 5000;
const HASH_MILLIS = 60_000;
/** In a request for a hash, revision 0 stands for the current one. */
const CURRENT_REVISION = 0;

type StateBesideKeys = Pick<ReplicatedState, 'auth' | 'lessor' | 'alarms'>;

/**
 * Returns a digest of the users' revision, the leases and the number of alarms. These change without
 * a new revision of the keys, so two members with the same keys can still differ in them.
 */
export function digestBesideKeys({ auth, lessor, alarms }: StateBesideKeys): string {
  const leases = lessor.list().map(({ id }) => String(id));
  return digest(
    `${auth.enabled} ${auth.revision} ${alarms.list(AlarmType.NONE).length} ${leases.sort()}`,
  );
}

export interface RebuildCheckOptions
  extends StateBesideKeys,
    Pick<ReplicatedState, 'cluster' | 'store'> {
  readonly calls: Pick<PeerCalls, 'members' | 'downgradeEnabled' | 'hashKeyValues'>;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly logger: Logger;
  /** Whether no leader has written to this member's log yet. */
  readonly isNew: () => boolean;
  /** @param witness the peer URLs of a member that has the same data */
  readonly onSameData: (witness: readonly string[]) => void;
  readonly onFatal: (error: unknown) => void;
}

/**
 * Decides whether a member that was restored from a snapshot may join its old cluster, which is
 * still running. The operator may want either of two things:
 *
 * - To take the whole cluster back to the snapshot, beginning with this host. The member must not
 *   join, because the cluster would overwrite the restored data.
 * - To rebuild only this member, for example after the loss of its disk. The member should join.
 *
 * The member cannot know which. But if the cluster has exactly the restored data, joining loses
 * nothing in either case, and `onSameData` is called. Otherwise the member warns, and stays apart.
 */
export class RebuildCheck {
  readonly #options: RebuildCheckOptions;
  #state: 'idle' | 'started' | 'stopped' = 'idle';
  #timer: Timer | undefined;

  constructor(options: RebuildCheckOptions) {
    this.#options = options;
  }

  /** Asks the peers until a majority has answered. Further calls have no effect. */
  start(): void {
    if (this.#state !== 'idle' || !this.#isNeeded()) return;
    this.#state = 'started';
    this.#schedule(0);
  }

  stop(): void {
    this.#state = 'stopped';
    this.#timer?.cancel();
  }

  /** Once a leader has written to the member's log, the member is part of a cluster already. */
  #isNeeded(): boolean {
    return this.#state !== 'stopped' && this.#options.isNew();
  }

  #schedule(millis: number): void {
    const { clock, onFatal } = this.#options;
    this.#timer = clock.setTimer(millis, () => void this.#askCluster().catch(onFatal));
  }

  /**
   * Fetches the hashes of the peers' keys. Only a majority counts: the lone survivor of a cluster
   * may have the restored data too, but then there is no working cluster to join.
   */
  async #askCluster(): Promise<void> {
    const { cluster, calls } = this.#options;
    const peers = cluster.members().filter(({ id }) => id !== cluster.localMemberId);
    const majority = Math.floor((peers.length + 1) / 2) + 1;
    const hashOf = ({ peerUrls }: Member): Promise<PeerHash> =>
      calls.hashKeyValues(peerUrls, CURRENT_REVISION, HASH_MILLIS);
    const serving = await this.#askEach(peers, (peer) => this.#requireServing(peer));
    const hashes = serving.length >= majority ? await this.#askEach(serving, hashOf) : [];
    if (!this.#isNeeded()) return;
    const [witness] = serving;
    if (witness !== undefined && hashes.length >= majority) await this.#decide(hashes, witness);
    else this.#schedule(RETRY_MILLIS);
  }

  async #decide(hashes: readonly PeerHash[], witness: Member): Promise<void> {
    const { store, logger, onSameData } = this.#options;
    const own = await store.hashKeyValues(CURRENT_REVISION);
    if (!this.#isNeeded()) return;
    const besideKeys = digestBesideKeys(this.#options);
    const isSame = (peer: PeerHash): boolean =>
      peer.revision === store.currentRevision &&
      peer.hash === own.hash &&
      // A peer that runs etcd sends no such digest, so only its keys can be compared.
      (peer.besideKeys === undefined || peer.besideKeys === besideKeys);
    const different = hashes.find((peer) => !isSame(peer));
    if (different === undefined) {
      onSameData(witness.peerUrls);
      return;
    }
    logger.warn('the running cluster has other data than the snapshot, so this member waits', {
      'restored-revision': store.currentRevision,
      'cluster-revision': different.revision,
    });
  }

  /** Returns the peer if it belongs to the old cluster and has applied every committed entry. */
  async #requireServing(peer: Member): Promise<Member> {
    const { cluster, calls } = this.#options;
    const { clusterId, members } = await calls.members(peer.peerUrls, QUESTION_MILLIS);
    const listed = members.find(({ id }) => id === cluster.localMemberId);
    // A member publishes its client URLs when it first runs in a cluster. A peer that was restored
    // too has a fresh member list, without them.
    if (clusterId !== cluster.id || !listed?.clientUrls.length) {
      throw new Error('it has not seen this member run');
    }
    // The answer does not matter. The peer makes a linearizable read for this request, so it
    // answers only if it reaches a leader and has caught up.
    await calls.downgradeEnabled(peer.peerUrls, QUESTION_MILLIS);
    return peer;
  }

  /** Returns the answers of those peers that give one. */
  async #askEach<Answer>(
    peers: readonly Member[],
    ask: (peer: Member) => Promise<Answer>,
  ): Promise<Answer[]> {
    const answers: Answer[] = [];
    const askOne = async (peer: Member): Promise<void> => {
      try {
        answers.push(await ask(peer));
      } catch (error) {
        this.#options.logger.debug('cannot compare the restored data with a member', {
          'remote-peer-id': formatId(peer.id),
          error: errorMessage(error),
        });
      }
    };
    await Promise.all(peers.map(askOne));
    return answers;
  }
}
