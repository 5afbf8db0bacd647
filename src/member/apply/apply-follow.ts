import { EMPTY_BYTES, keyText } from '../../base/bytes.js';
import { finish, type Steps } from '../../base/steps.js';
import {
  type BeginCopy,
  type ClearRows,
  type CopiedRows,
  type CopiedUsers,
  type FollowRequest,
  FollowState,
  FollowState_Phase as Phase,
  type Promotion,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { DeleteRangeRequest, PutRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { summaryOf } from '../../protocol/proto/hot/key-value.js';
import type { Backend, Row } from '../../storage/backend/backend.js';
import { encodeMainRevision } from '../../storage/mvcc/revision-key.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import type { AuthStore } from '../auth/auth-store.js';
import type { FollowStore } from '../follow/follow-store.js';
import { addPart, takeParts } from '../follow/request-parts.js';
import type { Lessor } from '../lease/lessor.js';
import { applyDeleteRange } from './kv/delete-range.js';
import { applyPut } from './kv/put.js';

/**
 * The promotion writes this key, and then deletes it. etcd takes its revision from the last
 * row, and the source's last revisions may have left no row here.
 */
const PROMOTION_MARK = Buffer.from('etcdkit/promoted');
const ROWS_PER_STEP = 256;

export interface FollowParts {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly auth: AuthStore;
  readonly following: FollowStore;
  readonly consistentIndex: { readonly index: number };
}

/** Returns the estimated number of bytes that a request adds to the backend. */
export function followCost({ request }: FollowRequest): number {
  if (request?.$case === 'part') return request.value.piece.length;
  if (request?.$case !== 'rows') return 0;
  return request.value.rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/**
 * Applies a request of a following cluster. Each request names the state that it was made for,
 * because its proposer may have been replaced or delayed.
 * @returns false if the state is another one; the request then has no effect
 */
export function* applyFollow(parts: FollowParts, { request }: FollowRequest): Steps<boolean> {
  const { following } = parts;
  const { state } = following;
  if (following.isPromoted) {
    following.update({ lastIndex: parts.consistentIndex.index });
    return false;
  }
  if (request?.$case === 'begin') return yield* begin(parts, request.value);
  if (!following.isActive) return false;
  switch (request?.$case) {
    case 'clear':
      return yield* clear(parts, request.value);
    case 'rows':
      return yield* writeRows(parts, request.value);
    case 'users':
      return replaceUsers(parts, request.value);
    case 'outdate':
      return updateIf(following, request.value === state.copy, { isOutdated: true });
    case 'hold':
      return updateIf(following, following.hasCopy && !state.hold, { hold: request.value });
    case 'drained':
      following.report(request.value);
      return true;
    case 'release':
      return updateIf(following, request.value === state.hold?.id, { hold: undefined });
    case 'promote':
      return yield* promote(parts, request.value);
    case 'part': {
      const whole = addPart(parts.backend, request.value);
      return typeof whole === 'boolean' ? whole : yield* applyFollow(parts, whole);
    }
    default:
      throw new Error('the log holds a follow request that this release does not know');
  }
}

function updateIf(following: FollowStore, fits: boolean, changes: Partial<FollowState>): boolean {
  if (fits) following.update(changes);
  return fits;
}

function* begin(parts: FollowParts, request: BeginCopy): Steps<boolean> {
  const { following, store, lessor } = parts;
  const { id, prefixes, copy, replacedCopy, sourceClusterId } = request;
  const isFirst = following.state.phase === Phase.INDEPENDENT;
  if (replacedCopy !== following.state.copy) return false;
  if (isFirst && store.currentRevision > 1) return false;
  store.reset();
  const state = { phase: Phase.COPYING, id, prefixes, copy, sourceClusterId, revision: 1 };
  following.update(FollowState.create({ ...state, hasUsers: following.state.hasUsers }));
  for (const { id: lease } of yield* lessor.listInSteps()) yield* removeLease(lessor, lease);
  return true;
}

/** Deletes the rows of the earlier copy. */
function* clear(parts: FollowParts, { copy, belowRevision }: ClearRows): Steps<boolean> {
  const { backend, following, store } = parts;
  if (!following.isCopying || following.state.copy !== copy) return false;
  if (following.state.revision > 1) return false;
  // A restart since the beginning of the copy has indexed the rows that were left.
  store.reset();
  const end = belowRevision === 0 ? undefined : encodeMainRevision(belowRevision);
  for (let start: Buffer | undefined = EMPTY_BYTES; start !== undefined;) {
    const rows: Row[] = [...backend.range('key', start, end, ROWS_PER_STEP)];
    for (const [key] of rows) backend.delete('key', key);
    start = rows.at(-1)?.[0];
    yield;
  }
  return true;
}

/** A copied lease exists as long as it has keys here. The promotion adds the other leases. */
function* writeRows(parts: FollowParts, request: CopiedRows): Steps<boolean> {
  const { following, store, lessor } = parts;
  const { copy, afterRevision, revision, completes, compactRevision } = request;
  if (following.state.copy !== copy || following.state.revision !== afterRevision) return false;
  const touched = new Set(request.leases.map(({ ID }) => ID));
  for (const [position, { value }] of lessor.size === 0 ? [] : request.rows.entries()) {
    touched.add(lessor.leaseOf(summaryOf(value).key));
    if (position % ROWS_PER_STEP === ROWS_PER_STEP - 1) yield;
  }
  for (const { ID, TTL } of request.leases) if (!lessor.has(ID)) lessor.grant(ID, TTL);
  yield* store.writeCopied(request.rows.map(({ key, value }): Row => [key, value]));
  for (const id of touched) if (lessor.isUnused(id)) yield* removeLease(lessor, id);
  if (completes && compactRevision > 0) {
    store.advanceTo(revision);
    void store.compact(compactRevision);
  }
  const { lastChange, latestPuts } = request;
  const phase = completes ? Phase.FOLLOWING : following.state.phase;
  following.update({ revision, lastChange, latestPuts, phase });
  return true;
}

function replaceUsers({ auth, following }: FollowParts, request: CopiedUsers): boolean {
  const { copy, isOutdated, hasUsers } = following.state;
  const namesCopy = request.copy !== 0n;
  if (namesCopy && (request.copy !== copy || isOutdated)) return false;
  auth.replace(request);
  following.update({ sourceAuthRevision: request.sourceRevision, hasUsers: hasUsers || namesCopy });
  return true;
}

function* promote(parts: FollowParts, { hold, leases, revisionBump }: Promotion): Steps<boolean> {
  const { following, store, lessor, backend, consistentIndex } = parts;
  const { state } = following;
  if (!following.hasCopy) return false;
  if (hold !== 0n && (hold !== state.hold?.id || state.isOutdated)) return false;
  for (const [position, { ID, TTL, RemainingTTL }] of leases.entries()) {
    if (!lessor.has(ID)) lessor.grant(ID, TTL);
    if (RemainingTTL > 0) lessor.checkpoint(ID, RemainingTTL);
    if (position % ROWS_PER_STEP === ROWS_PER_STEP - 1) yield;
  }
  takeParts(backend);
  if (revisionBump > 0) {
    store.advanceTo(state.revision + revisionBump);
    void store.compact(store.currentRevision);
    following.onRevisionBump();
  }
  if (store.reader.lookUp(keyText(PROMOTION_MARK), store.currentRevision) === undefined) {
    applyPut(store, PutRequest.create({ key: PROMOTION_MARK }));
    finish(applyDeleteRange(store, DeleteRangeRequest.create({ key: PROMOTION_MARK })));
  }
  following.update({
    phase: Phase.PROMOTED,
    hold: undefined,
    lastIndex: consistentIndex.index,
  });
  return true;
}

/** Removes a lease without deleting keys. */
function* removeLease(lessor: Lessor, id: bigint): Steps<void> {
  yield* lessor.revoke(id, function* (keys) {
    for (const key of keys) lessor.detach(id, key);
    yield;
  });
}
