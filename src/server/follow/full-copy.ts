import { EMPTY_BYTES } from '../../base/bytes.js';
import { decodeLease } from '../../member/lease/lease-row.js';
import {
  type CopiedRow,
  CopiedRows,
  type SourceChange,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { summaryOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../../storage/backend/backend.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import { isTombstoneKey, mainRevisionOf } from '../../storage/mvcc/revision-key.js';
import { refusal, staleSnapshot, unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { prefixesText, rangeFields } from './followed-keys.js';
import type { SavedCopies } from './saved-copies.js';
import { checkHistory } from './source-history.js';
import { type SourceSnapshot, withSourceSnapshot } from './source-snapshot.js';
import { usersOf } from './source-users.js';
import { sourceChange, Witnesses } from './witnesses.js';

/** Number of rows of the earlier copy that one entry deletes. */
const CLEARED_ROWS = 10_000;
/** Size of a row in a request, without its key and value. */
const ROW_OVERHEAD_BYTES = 12;
/** Number of rows that are read in one turn of the event loop. */
const ROWS_PER_TURN = 2000;

/**
 * Replaces the copy with the keys, history, leases and users in a snapshot of the source. The rows
 * of a snapshot are in the order of their revisions, so members append them as they do later
 * changes. The earlier copy is saved first, because the source may lack some of its writes, and it
 * stays until the snapshot has arrived.
 */
export async function copyAll(
  parts: FollowParts,
  saved: SavedCopies,
  signal: AbortSignal,
): Promise<void> {
  const { member, source, log, keys, logger } = parts;
  const { following } = member;
  const { id, copy: replacedCopy } = following.state;
  const keepEarlierCopy = async (): Promise<void> => {
    if (!following.hasCopy) return;
    await refuseNewSource(parts, signal);
    await saved.save(signal);
  };
  await keepEarlierCopy();
  const { clusterId, revision } = await source.position();
  const { enabled } = await source.authStatus();
  logger.info('copying the keys of the source', { prefixes: prefixesText(keys.prefixes) });
  await withSourceSnapshot(parts, signal, async (snapshot) => {
    const users = await usersOf(snapshot, enabled);
    const reached = Math.max(1, await snapshot.lastRevision(), await compactedRevision(snapshot));
    if (reached < Math.min(revision, following.state.revision)) throw staleSnapshot();
    // A download takes long enough for the source to be replaced.
    const now = await source.position();
    if (now.clusterId !== clusterId || now.revision < reached) {
      throw unavailable('the source has changed while it was copied');
    }
    await keepEarlierCopy();
    signal.throwIfAborted();
    const copy = log.newId();
    const prefixes = [...keys.prefixes];
    const value = { id: id || copy, prefixes, copy, replacedCopy, sourceClusterId: clusterId };
    if (!(await log.propose({ $case: 'begin', value }))) {
      if (following.state.id !== 0n) return;
      throw refusal('this cluster has keys of its own, and cannot follow another');
    }
    // The earlier users guard the earlier rows as long as these exist.
    await clearRows(parts, copy, signal);
    await log.require({ $case: 'users', value: { ...users, copy } });
    await copyRows(parts, snapshot, copy, signal);
    logger.info('copied the keys of the source', { revision: following.state.revision });
  });
}

/** A source that was set up anew after a disaster must not take the standby's keys or users. */
async function refuseNewSource(parts: FollowParts, signal: AbortSignal): Promise<void> {
  const { member, source } = parts;
  const losesLogins = member.auth.enabled && !(await source.authStatus()).enabled;
  const losesKeys = member.store.keys > 0 && !(await hasMovedKeys(parts));
  if (!losesKeys && !losesLogins) return;
  const { kind } = await checkHistory(parts, signal);
  if (kind === 'same' || (kind === 'unknown' && !losesLogins)) return;
  throw refusal(
    losesKeys
      ? 'the source was replaced by a cluster without these keys, so the copy is kept'
      : 'the source has come back without authentication, so the copy is kept; enable authentication there to have it copied, or take over',
  );
}

async function hasMovedKeys({ source, keys }: FollowParts): Promise<boolean> {
  for (const range of keys.moved) {
    if ((await source.range({ ...rangeFields(range), countOnly: true })).count > 0) return true;
  }
  return false;
}

async function clearRows(
  { member, log }: FollowParts,
  copy: bigint,
  signal: AbortSignal,
): Promise<void> {
  for (let isLast = false; !isLast;) {
    signal.throwIfAborted();
    const last = [...member.backend.range('key', EMPTY_BYTES, undefined, CLEARED_ROWS)][
      CLEARED_ROWS - 1
    ];
    isLast = last === undefined;
    const belowRevision = last === undefined ? 0 : mainRevisionOf(last[0]) + 1;
    await log.require({ $case: 'clear', value: { copy, belowRevision } });
  }
}

async function copyRows(
  { log, keys, clock }: FollowParts,
  snapshot: SourceSnapshot,
  copy: bigint,
  signal: AbortSignal,
): Promise<void> {
  const ttls = await leaseTtls(snapshot);
  let rows: CopiedRow[] = [];
  let leaseIds = new Set<bigint>();
  let bytes = 0;
  let afterRevision = 1;
  let revision = 1;
  const witnesses = new Witnesses(keys);
  /** Resolves to the failure of the entry that is being committed while the next one is read. */
  let committing: Promise<{ error: unknown } | undefined> = Promise.resolve(undefined);
  const committed = async (): Promise<void> => {
    const failure = await committing;
    if (failure !== undefined) throw failure.error;
    signal.throwIfAborted();
  };
  const send = async (fields: Partial<CopiedRows>): Promise<void> => {
    await committed();
    // Old revisions may name leases that have ended. Such a lease ends with its last key.
    const leases = [...leaseIds].map((ID) => ({ ID, TTL: ttls.get(ID) ?? 0, RemainingTTL: 0 }));
    const value = CopiedRows.create({ copy, afterRevision, revision, rows, leases, ...fields });
    committing = log.require({ $case: 'rows', value }).then(
      () => undefined,
      (error: unknown) => ({ error }),
    );
    afterRevision = value.revision;
    rows = [];
    leaseIds = new Set();
    bytes = 0;
  };
  const isAll = keys.prefixes.length === 0;
  let read = 0;
  for await (const some of snapshot.rows('key')) {
    for (const row of some) {
      const [key, value] = row;
      const main = mainRevisionOf(key);
      if (main > revision && bytes > log.entryBytes / 2) await send({});
      revision = main;
      if (++read % ROWS_PER_TURN === 0) await new Promise<void>((resolve) => clock.defer(resolve));
      // The row that `snapshot restore --bump-revision` adds belongs to no key.
      if (value.length === 0) continue;
      const { key: name, lease } = summaryOf(value);
      witnesses.note(name, isTombstoneKey(key), () => changeIn(row));
      if (!keys.isCopied(name)) continue;
      if (lease !== 0n) leaseIds.add(lease);
      // A row keeps its whole page in memory, which may consist mostly of other keys.
      rows.push(isAll ? { key, value } : { key: Buffer.from(key), value: Buffer.from(value) });
      bytes += ROW_OVERHEAD_BYTES + key.length + value.length;
    }
  }
  const compactRevision = await compactedRevision(snapshot);
  revision = Math.max(revision, compactRevision);
  await send({ completes: true, compactRevision, ...witnesses.stored });
  await committed();
}

function changeIn([key, value]: Row): SourceChange {
  const kv = { ...KeyValue.decode(value), modRevision: mainRevisionOf(key) };
  return sourceChange(kv, isTombstoneKey(key));
}

async function leaseTtls(snapshot: SourceSnapshot): Promise<Map<bigint, number>> {
  const ttls = new Map<bigint, number>();
  for await (const rows of snapshot.rows('lease')) {
    for (const { id, ttlSeconds } of rows.map(([, value]) => decodeLease(value)))
      ttls.set(id, ttlSeconds);
  }
  return ttls;
}

/** Returns 0 if the source was never compacted. */
async function compactedRevision(snapshot: SourceSnapshot): Promise<number> {
  let revision = 0;
  for (const { name, decode } of [META.scheduledCompaction, META.finishedCompaction]) {
    const mark = await snapshot.get('meta', name);
    if (mark !== undefined) revision = Math.max(revision, decode(mark));
  }
  return revision;
}
