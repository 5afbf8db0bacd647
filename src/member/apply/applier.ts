import type { Logger } from '../../base/logger.js';
import { finish, type Steps } from '../../base/steps.js';
import { etcdError } from '../../protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  type AlarmMember,
  type AlarmRequest,
  AlarmType,
  type LeaseCheckpointRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Backend } from '../../storage/backend/backend.js';
import { ONE_KEY } from '../../storage/mvcc/key-range.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import type { AlarmStore } from '../alarm/alarm-store.js';
import { LEASE_GRANT_COST, type Quota } from '../alarm/quota.js';
import type { AuthStore } from '../auth/auth-store.js';
import type { Authorizer } from '../auth/authorizer.js';
import type { Caller } from '../auth/caller.js';
import type { FollowStore } from '../follow/follow-store.js';
import type { Lessor } from '../lease/lessor.js';
import type { Cluster } from '../membership/cluster.js';
import { applyFollow, followCost } from './apply-follow.js';
import { authHandlers } from './auth-handlers.js';
import { authorizeApplied } from './authorize.js';
import type { ConsistentIndex } from './consistent-index.js';
import { putCost, txnCost } from './kv/cost.js';
import { applyDeleteRange } from './kv/delete-range.js';
import { applyPut } from './kv/put.js';
import { applySmallTxn, applyTxn } from './kv/txn.js';
import type {
  AppliedKind,
  AuthKind,
  RequestOf,
  ResultOf,
  RevisionResult,
  SmallKind,
  SteppedKind,
} from './requests.js';

export interface ReplicatedState {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly alarms: AlarmStore;
  readonly cluster: Cluster;
  readonly quota: Quota;
  readonly auth: AuthStore;
  readonly authorizer: Authorizer;
  readonly following: FollowStore;
  readonly consistentIndex: Pick<ConsistentIndex, 'beforeEntry' | 'beforeEntryElsewhere' | 'index'>;
}

type Handlers<Kinds extends AppliedKind> = {
  readonly [Kind in Kinds]: (request: RequestOf<Kind>, isAwaited: boolean) => ResultOf<Kind>;
};

type SteppedHandlers = {
  readonly [Kind in SteppedKind]: (
    request: RequestOf<Kind>,
    isAwaited: boolean,
  ) => Steps<ResultOf<Kind>>;
};

/** Kinds of requests that are refused while a CORRUPT alarm is active. */
const STOPPED_BY_CORRUPTION: ReadonlySet<AppliedKind> = new Set([
  'put',
  'deleteRange',
  'txn',
  'compaction',
  'leaseGrant',
  'leaseRevoke',
  'follow',
] as const);

/** Kinds of requests that are refused while the keys and leases come from another cluster. */
const STOPPED_BY_FOLLOWING: ReadonlySet<AppliedKind> = new Set([
  'put',
  'deleteRange',
  'txn',
  'leaseGrant',
  'leaseRevoke',
] as const);

/** Number of keys to delete per step when a lease is revoked. */
const KEYS_PER_STEP = 64;

/**
 * Applies committed requests to the replicated state. The same request on the same state gives the
 * same result on every member. The checks run in etcd's order: CORRUPT alarm, NOSPACE alarm,
 * permissions, quota. While an alarm is active, a user without permissions therefore gets the error
 * of the alarm.
 */
export class Applier {
  readonly #state: ReplicatedState;
  readonly #handlers: Handlers<SmallKind>;

  constructor(state: ReplicatedState, logger: Logger) {
    this.#state = state;
    const { auth, consistentIndex } = state;
    this.#handlers = {
      ...this.#ownHandlers,
      ...authHandlers({
        auth,
        atRevision: () => this.#atRevision(),
        indexBefore: () => consistentIndex.beforeEntry,
        indexBeforeElsewhere: () => consistentIndex.beforeEntryElsewhere,
        logger,
      }),
    };
  }

  /**
   * Applies a request that changes at most a few rows; see `needsSteps`.
   * @param caller the user who proposed the request
   * @param isAwaited whether a client of this member waits for the result; if not, work that only
   *   the response needs is skipped
   * @throws EtcdError if the request is refused. The state is then unchanged, with the same two
   *   exceptions as in etcd. Lease checkpoints may be applied in part. Also, if a request exceeds
   *   the quota before the NOSPACE alarm is active, every member applies it although its client
   *   gets NoSpace.
   */
  apply<Kind extends SmallKind>(
    kind: Kind,
    request: RequestOf<Kind>,
    caller: Caller,
    isAwaited: boolean,
  ): ResultOf<Kind> {
    const fits = this.#check(kind, request, caller);
    const result = this.#handlers[kind](request, isAwaited);
    if (!fits) throw etcdError('NoSpace');
    return result;
  }

  /**
   * Like {@link apply}, for a request that may take long. The caller must run all steps before it
   * applies anything else. Until the last step, readers see the state before the request.
   */
  *applyInSteps<Kind extends SteppedKind>(
    kind: Kind,
    request: RequestOf<Kind>,
    caller: Caller,
    isAwaited: boolean,
  ): Steps<ResultOf<Kind>> {
    const { lessor } = this.#state;
    const fits = this.#check(kind, request, caller);
    lessor.beginChanges();
    try {
      const result = yield* this.#steppedHandlers[kind](request, isAwaited);
      if (!fits) throw etcdError('NoSpace');
      return result;
    } finally {
      lessor.endChanges();
    }
  }

  /**
   * Returns whether the request fits into the quota.
   * @throws EtcdError if the request is refused
   */
  #check<Kind extends AppliedKind>(kind: Kind, request: RequestOf<Kind>, caller: Caller): boolean {
    const { alarms, quota, auth, authorizer, following } = this.#state;
    if (alarms.has(AlarmType.CORRUPT) && STOPPED_BY_CORRUPTION.has(kind)) {
      throw etcdError('Corrupt');
    }
    if (following.isActive) {
      const isEarly = kind === 'compaction' && following.isCopying;
      if (isEarly || STOPPED_BY_FOLLOWING.has(kind)) throw etcdError('NotCapable');
    }
    const cost = requestCost(kind, request);
    if (cost > 0 && alarms.has(AlarmType.NOSPACE)) throw etcdError('NoSpace');
    if (auth.enabled) authorizeApplied(authorizer, auth, kind, request, caller);
    return quota.allows(cost);
  }

  readonly #steppedHandlers: SteppedHandlers = {
    deleteRange: (request) => applyDeleteRange(this.#state.store, request),
    txn: (request, isAwaited) => applyTxn(this.#state.store, request, isAwaited),
    leaseRevoke: ({ ID }) => this.#revoke(ID),
    follow: (request) => applyFollow(this.#state, request),
  };

  readonly #ownHandlers: Handlers<Exclude<SmallKind, AuthKind>> = {
    put: (request) => applyPut(this.#state.store, request),
    deleteRange: (request) => finish(applyDeleteRange(this.#state.store, request)),
    txn: (request, isAwaited) => applySmallTxn(this.#state.store, request, isAwaited),
    compaction: ({ revision }) => {
      const finished = this.#state.store.compact(revision);
      return { revision: this.#state.store.currentRevision, finished };
    },
    leaseGrant: ({ ID, TTL }) => {
      const ttlSeconds = this.#state.lessor.grant(ID, TTL);
      return { ...this.#atRevision(), ttlSeconds };
    },
    leaseCheckpoint: (request) => this.#checkpoint(request),
    alarm: (request) => ({ ...this.#atRevision(), alarms: this.#alarm(request) }),
    clusterVersionSet: ({ ver }) => {
      this.#state.cluster.setVersion(ver);
      return undefined;
    },
    clusterMemberAttrSet: ({ memberID, memberAttributes }) => {
      const { name = '', clientUrls = [] } = memberAttributes ?? {};
      this.#state.cluster.setAttributes(memberID, name, clientUrls);
      return undefined;
    },
    downgradeInfoSet: ({ enabled, ver }) => {
      this.#state.cluster.setDowngrade(enabled ? ver : undefined);
      return undefined;
    },
    downgradeVersionTest: () => undefined,
  };

  #atRevision(): RevisionResult {
    return { revision: this.#state.store.currentRevision };
  }

  *#revoke(id: bigint): Steps<RevisionResult> {
    const { lessor, store } = this.#state;
    yield* lessor.revoke(id, function* (keys) {
      const transaction = store.write();
      for (const [position, key] of keys.entries()) {
        transaction.deleteRange(key, ONE_KEY);
        if (position % KEYS_PER_STEP === KEYS_PER_STEP - 1) yield;
      }
      transaction.end();
    });
    return this.#atRevision();
  }

  /**
   * Applies the checkpoints in order. If a checkpoint names an unknown lease, the remaining
   * checkpoints are skipped, and the request fails with LeaseNotFound.
   */
  #checkpoint({ checkpoints }: LeaseCheckpointRequest): RevisionResult {
    for (const { ID, remainingTTL } of checkpoints) {
      this.#state.lessor.checkpoint(ID, remainingTTL);
    }
    return this.#atRevision();
  }

  #alarm({ action, memberID, alarm }: AlarmRequest): readonly AlarmMember[] {
    const { alarms } = this.#state;
    switch (action) {
      case AlarmAction.GET:
        return alarms.list(alarm);
      case AlarmAction.ACTIVATE:
        return alarm === AlarmType.NONE ? [] : [alarms.activate(memberID, alarm)];
      case AlarmAction.DEACTIVATE: {
        const removed = alarms.deactivate(memberID, alarm);
        return removed === undefined ? [] : [removed];
      }
      default:
        return [];
    }
  }
}

/** Returns the estimated number of bytes that a request adds to the backend. */
function requestCost<Kind extends AppliedKind>(kind: Kind, request: RequestOf<Kind>): number {
  switch (kind) {
    case 'put':
      return putCost(request as RequestOf<'put'>);
    case 'txn':
      return txnCost(request as RequestOf<'txn'>);
    case 'leaseGrant':
      return LEASE_GRANT_COST;
    case 'follow':
      return followCost(request as RequestOf<'follow'>);
    default:
      return 0;
  }
}
