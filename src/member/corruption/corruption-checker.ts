import { errorMessage } from '../../base/errors.js';
import type { LogFields, Logger } from '../../base/logger.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmRequest,
  AlarmType,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { FROM_KEY } from '../../storage/mvcc/key-range.js';
import type { KeyValueHash } from '../../storage/mvcc/kv-hasher.js';
import type { LocalMember } from '../local-member.js';
import { formatId } from '../membership/member.js';
import {
  compactionVerdict,
  type Finding,
  type PeerAnswer,
  periodicFindings,
  whyNotCompared,
} from './comparison.js';

/** The member id to put in an alarm when it is unknown which member's data are wrong. */
const UNKNOWN_MEMBER = 0n;

export type CheckedMember = Pick<
  LocalMember,
  | 'cluster'
  | 'store'
  | 'calls'
  | 'alarms'
  | 'requestTimeoutMillis'
  | 'linearizableRead'
  | 'propose'
  | 'peersOfHistory'
>;

/** The answer of a member, or the error of the request. */
interface AskedPeer extends PeerAnswer {
  readonly error: unknown;
}

/**
 * Compares the hash of this member's keys with the other members' hashes (etcd:
 * server/etcdserver/corrupt.go). The periodic checks raise a CORRUPT alarm for a member that
 * differs; the initial check fails instead. Members that don't answer are skipped.
 */
export class CorruptionChecker {
  readonly #member: CheckedMember;
  readonly #logger: Logger;
  /** The revision of the latest compaction for which all members had the same hash. */
  #checkedRevision = 0;

  constructor(member: CheckedMember, logger: Logger) {
    this.#member = member;
    this.#logger = logger;
  }

  /**
   * Checks that this member has the same keys as the other members. It may have missed changes
   * while it was down. The check runs before the member takes part in the cluster again.
   * @throws Error `<member id> found data inconsistency with peers`
   */
  async initialCheck(): Promise<void> {
    const { store } = this.#member;
    const local = { 'local-member-id': this.#localId() };
    this.#logger.info('starting initial corruption check', {
      ...local,
      timeout: this.#timeoutText(),
    });
    const isComparable = this.#areHashesComparable();
    const own = await store.hashKeyValues(0);
    let mismatches = 0;
    for (const peer of await this.#askAll(own.revision)) {
      const fields = { ...local, ...initialFields(own, peer) };
      if (peer.hash === undefined) this.#warnOfMissing(peer, fields);
      else if (peer.hash.hash === own.hash) continue;
      else if (peer.hash.compactRevision !== own.compactRevision) {
        this.#logger.warn('found different compact revision values from remote peer', fields);
      } else if (isComparable) {
        this.#logger.warn('found different hash values from remote peer', fields);
        mismatches++;
      }
    }
    if (mismatches > 0) throw new Error(`${this.#localId()} found data inconsistency with peers`);
    this.#logger.info('initial corruption checking passed; no corruption', local);
  }

  /**
   * The periodic check of a leader. Raises at most one alarm.
   * @throws EtcdError if hashing, the linearizable read or the proposal of the alarm fails
   */
  async periodicCheck(): Promise<void> {
    const { store, cluster } = this.#member;
    const isComparable = this.#areHashesComparable();
    const before = await store.hashKeyValues(0);
    const peers = await this.#askAll(before.revision);
    await this.#member.linearizableRead();
    const areHashesComparable = isComparable && this.#areHashesComparable();
    const after = await store.hashKeyValues(0);
    const findings = periodicFindings({
      localMemberId: cluster.localMemberId,
      before,
      peers,
      after,
      revision: after.currentRevision,
      areHashesComparable,
    });
    for (const { message, fields } of findings) this.#logger.warn(message, fields);
    await this.#raiseFirst(findings);
    this.#logger.info('finished peer corruption check', {
      'number-of-peers-checked': peers.filter(({ hash }) => hash !== undefined).length,
    });
  }

  /** Compares the hashes that were computed during compactions, newest first. */
  async compactHashCheck(): Promise<void> {
    this.#logger.info('starting compact hash check', {
      'local-member-id': this.#localId(),
      timeout: this.#timeoutText(),
    });
    const hashes = this.#member.store.compactionHashes
      .filter(({ revision }) => revision > this.#checkedRevision)
      .sort((left, right) => right.revision - left.revision);
    let checked = 0;
    for (const own of hashes) {
      checked++;
      const peers = await this.#askAll(own.revision);
      if (peers.length > 0 && (await this.#settleCompaction(own, peers))) break;
    }
    this.#logger.info('finished compaction hash check', { 'number-of-hashes-checked': checked });
  }

  /**
   * Evaluates the hashes of one compaction.
   * @returns true if older compactions need not be checked
   */
  async #settleCompaction(own: KeyValueHash, peers: readonly AskedPeer[]): Promise<boolean> {
    const { localMemberId } = this.#member.cluster;
    for (const peer of peers) {
      const reason = whyNotCompared(own, peer);
      if (reason === undefined) continue;
      this.#logger.warn("Skipped peer's hash", {
        'number-of-peers': peers.length,
        'leader-id': this.#localId(),
        'peer-id': formatId(peer.id),
        reason,
      });
    }
    const verdict = compactionVerdict(localMemberId, own, peers);
    if (verdict.kind === 'equal') return this.#noteEqual(own, verdict.isComplete, peers.length);
    const fields = {
      'leader-id': this.#localId(),
      'leader-revision': own.revision,
      'leader-compact-revision': own.compactRevision,
      'leader-hash': own.hash,
    };
    if (verdict.wrong === undefined) {
      this.#logger.error(
        'Detected compaction hash mismatch but cannot identify the corrupted members, so intentionally set the memberID as 0',
        fields,
      );
      await this.#raise(UNKNOWN_MEMBER);
      return true;
    }
    for (const id of verdict.wrong) {
      this.#logger.error('Detected compaction hash mismatch', {
        ...fields,
        'corrupted-member-id': formatId(id),
      });
      await this.#raise(id);
    }
    return true;
  }

  #noteEqual({ revision }: KeyValueHash, isComplete: boolean, peers: number): boolean {
    const fields = { 'number-of-peers': peers, revision };
    if (!isComplete) {
      this.#logger.warn('successfully checked hash on partial cluster', fields);
      return false;
    }
    this.#logger.info('successfully checked hash on whole cluster', fields);
    this.#checkedRevision = Math.max(this.#checkedRevision, revision);
    return true;
  }

  async #raiseFirst([first]: readonly Finding[]): Promise<void> {
    if (first !== undefined) await this.#raise(first.memberId);
  }

  async #raise(memberID: bigint): Promise<void> {
    const raised = this.#member.alarms.list(AlarmType.CORRUPT);
    // The alarm is already raised. Proposing it again at each check would only fill the log.
    if (raised.some((alarm) => alarm.memberID === memberID)) return;
    const request = { action: AlarmAction.ACTIVATE, memberID, alarm: AlarmType.CORRUPT };
    await this.#member.propose('alarm', request, AlarmRequest.encode(request).finish());
  }

  /**
   * Whether hashes can be compared. If no keys are left, the hash covers revisions that the running
   * compaction has not deleted yet, so it depends on the progress of each member's compaction. etcd
   * compares the hashes even then, and raises false alarms.
   */
  #areHashesComparable(): boolean {
    const { reader } = this.#member.store;
    if (reader.compactRevision <= 0) return true;
    return reader.select('', FROM_KEY, reader.revision, 1).length > 0;
  }

  #askAll(revision: number): Promise<AskedPeer[]> {
    const { calls, requestTimeoutMillis } = this.#member;
    // A member from before a restore serves nobody, so it is no reason to stop all writes.
    const others = this.#member.peersOfHistory();
    return Promise.all(
      others.map(async ({ id, peerUrls }): Promise<AskedPeer> => {
        try {
          const hash = await calls.hashKeyValues(peerUrls, revision, requestTimeoutMillis);
          return { id, hash, error: undefined };
        } catch (error) {
          this.#logger.warn('failed hash kv request', {
            'local-member-id': this.#localId(),
            'requested-revision': revision,
            'remote-peer-id': formatId(id),
            error: errorMessage(error),
          });
          return { id, hash: undefined, error };
        }
      }),
    );
  }

  #warnOfMissing({ error }: AskedPeer, fields: LogFields): void {
    const why = { ...fields, error: errorMessage(error) };
    if (isEtcdError(error, 'FutureRev')) {
      this.#logger.warn('cannot fetch hash from slow remote peer', why);
    } else if (isEtcdError(error, 'Compacted')) {
      this.#logger.warn('cannot fetch hash from remote peer; local member is behind', why);
    } else if (isEtcdError(error, 'ClusterIDMismatch')) {
      this.#logger.warn('cluster ID mismatch', why);
    }
  }

  #localId(): string {
    return formatId(this.#member.cluster.localMemberId);
  }

  #timeoutText(): string {
    return `${this.#member.requestTimeoutMillis / 1000}s`;
  }
}

function initialFields(own: KeyValueHash, { id, hash }: AskedPeer): LogFields {
  return {
    'local-member-revision': own.revision,
    'local-member-compact-revision': own.compactRevision,
    'local-member-hash': own.hash,
    'remote-peer-id': formatId(id),
    ...(hash === undefined
      ? {}
      : {
          'remote-peer-revision': hash.revision,
          'remote-peer-compact-revision': hash.compactRevision,
          'remote-peer-hash': hash.hash,
        }),
  };
}
