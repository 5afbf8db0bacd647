import { keyText } from '../../base/bytes.js';
import type { Revision } from '../../client/feed/revision-feed.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { type CopiedRow, CopiedRows } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { AlarmType, CompactionRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, encodeTombstone } from '../../protocol/proto/hot/key-value.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { encodeRevisionKey } from '../../storage/mvcc/revision-key.js';
import { backlogOf } from '../../tools/past/backlog.js';
import { copyIsFull, refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { copyAll } from './full-copy.js';
import type { SavedCopies } from './saved-copies.js';
import { SourceChanges } from './source-changes.js';
import { checkHistory, checkLastChange } from './source-history.js';
import { sourceChange, Witnesses } from './witnesses.js';

const COMPACTED = 'the source has compacted changes that were not copied yet';

/**
 * Brings the copy up to date and keeps it so. Only the leader does this. Returns after a full copy,
 * or when the copy cannot be continued; the caller then calls it again.
 * @param onCopying called when changes are being copied without a problem
 */
export async function keepCopy(
  parts: FollowParts,
  saved: SavedCopies,
  signal: AbortSignal,
  onCopying: () => void,
): Promise<void> {
  const { member } = parts;
  const { following } = member;
  await member.linearizableRead();
  if (following.isPromoted) return;
  if (member.alarms.has(AlarmType.NOSPACE)) throw copyIsFull();
  await requireIndependentSource(parts);
  if (!following.hasCopy || following.state.isOutdated) return copyAll(parts, saved, signal);
  const { copy } = following.state;
  try {
    await copyChanges(parts, signal, onCopying);
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
    await outdate(parts, copy, COMPACTED);
  }
}

/** Marks a copy as one that must be made again. */
export async function outdate(
  { log, logger }: FollowParts,
  copy: bigint,
  reason: string,
): Promise<void> {
  logger.warn('the copy cannot be continued', { reason });
  await log.propose({ $case: 'outdate', value: copy });
}

/** Compacts the copy as far as the source is compacted, so that it does not outgrow the source. */
export async function copyCompaction(parts: FollowParts): Promise<void> {
  const { member, source } = parts;
  const { store, following } = member;
  const compacted = Math.max(1, store.compactRevision);
  const { copy } = following.state;
  const revision = await source.firstReadable(compacted, following.state.revision);
  if (revision <= compacted || !(await checkLastChange(parts))) return;
  if (following.state.copy !== copy || following.state.isOutdated) return;
  const request = CompactionRequest.create({ revision });
  try {
    await member.propose('compaction', request, CompactionRequest.encode(request).finish());
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
  }
}

/** The revisions of a cluster that follows have gaps, which would be taken for lost changes. */
async function requireIndependentSource({ member, source }: FollowParts): Promise<void> {
  const { header, follow } = await source.call(SERVICES.maintenance.status, {});
  if (follow === undefined || follow.phase === 'promoted') return;
  const isSelf = header?.clusterId === member.cluster.id;
  if (isSelf) throw refusal('--follow names this cluster itself');
  throw refusal(`the source itself follows ${follow.endpoints.join(',')}; follow that cluster`);
}

async function copyChanges(
  parts: FollowParts,
  signal: AbortSignal,
  onCopying: () => void,
): Promise<void> {
  const { member, source, log, logger } = parts;
  const { following } = member;
  const { copy } = following.state;
  let after = following.state.revision;
  const clusterId = following.state.sourceClusterId;
  const backlog = backlogOf(source.caller, (notice) =>
    logger.warn('the copy is far behind the source', { notice }),
  );
  const feed = await SourceChanges.open(source, { after, clusterId, backlog, signal });
  const isOver = (): boolean => following.state.isOutdated || following.state.copy !== copy;
  const stopListening = following.onChange(() => {
    if (isOver()) feed.end();
  });
  try {
    // The feed is open already, so it cannot have reached another source than this check.
    const { kind } = await checkHistory(parts, signal);
    if (kind !== 'same') {
      const reason = kind === 'different' ? 'the source was restored or replaced' : COMPACTED;
      return await outdate(parts, copy, reason);
    }
    onCopying();
    while (!isOver()) {
      // Changes collect while an entry is committed, so entries grow with the load.
      const revisions = await feed.take(log.entryBytes / 2);
      if (revisions.length === 0) return;
      const value = await requestOf(parts, copy, after, revisions);
      if (!(await log.propose({ $case: 'rows', value }))) return;
      after = value.revision;
    }
  } finally {
    stopListening();
    feed.end();
  }
}

async function requestOf(
  { member, source, keys }: FollowParts,
  copy: bigint,
  afterRevision: number,
  revisions: readonly Revision[],
): Promise<CopiedRows> {
  const rows: CopiedRow[] = [];
  const leaseIds = new Set<bigint>();
  const witnesses = new Witnesses(keys, member.following.state);
  for (const { revision, events } of revisions) {
    for (const [sub, { type, kv }] of events.entries()) {
      if (kv === undefined) continue;
      const [key, isDelete] = [keyText(kv.key), type === Event_EventType.DELETE];
      witnesses.note(key, isDelete, () => sourceChange(kv, isDelete));
      if (!keys.isCopied(key)) continue;
      const value = isDelete ? encodeTombstone(kv.key) : encodeKeyValue(kv);
      if (kv.lease !== 0n) leaseIds.add(kv.lease);
      rows.push({ key: encodeRevisionKey(revision, sub, isDelete), value });
    }
  }
  const unknown = [...leaseIds].filter((id) => !member.lessor.has(id));
  const ttls = new Map((await source.leases(unknown)).map(({ ID, TTL }) => [ID, TTL]));
  // If a lease has ended at the source, the deletion of its keys follows.
  const leases = unknown.map((ID) => ({ ID, TTL: ttls.get(ID) ?? 0, RemainingTTL: 0 }));
  const revision = revisions.at(-1)?.revision ?? afterRevision;
  return CopiedRows.create({ copy, afterRevision, revision, rows, leases, ...witnesses.stored });
}
