import { join } from 'node:path';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { decodeLease } from '../../member/lease/lease-row.js';
import { openDatabaseImage } from '../../member/snapshots/database-image.js';
import { type CopiedRow, CopiedRows } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { summaryOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../storage/mvcc/revision-key.js';
import { withHash } from '../../storage/snap/snapshot-checksum.js';
import { refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { prefixesText, rangeFields } from './followed-keys.js';
import { sourceChange } from './source-change.js';
import { type SourceSnapshot, withSourceSnapshot, writeFile } from './source-snapshot.js';
import { usersOf } from './source-users.js';

/** Name of the snapshot that keeps the earlier copy, in the directory of the leader. */
const EARLIER_COPY = 'earlier-copy.db';
/** Number of rows of the earlier copy that one entry deletes. */
const CLEARED_ROWS = 10_000;
/** Size of a row in a request, without its key and value. */
const ROW_OVERHEAD_BYTES = 12;
/** Number of rows that are read in one turn of the event loop. */
const ROWS_PER_TURN = 2000;

/**
 * Replaces the copy with the keys, history, leases and users in a snapshot of the source. The rows
 * of a snapshot are in the order of their revisions, so members append them as they do later
 * changes. The earlier copy stays until the snapshot has arrived.
 */
export async function copyAll(parts: FollowParts, signal: AbortSignal): Promise<void> {
  const { member, source, log, keys, logger } = parts;
  const { following } = member;
  const { clusterId } = await source.position();
  await refuseEmptySource(parts);
  logger.info('copying the keys of the source', { prefixes: prefixesText(keys.prefixes) });
  await withSourceSnapshot(parts, signal, async (snapshot) => {
    const { id, copy: replacedCopy } = following.state;
    if (following.hasCopy) await saveEarlierCopy(parts);
    signal.throwIfAborted();
    const copy = log.newId();
    const prefixes = [...keys.prefixes];
    const value = { id: id || copy, prefixes, copy, replacedCopy, sourceClusterId: clusterId };
    if (!(await log.propose({ $case: 'begin', value }))) {
      if (following.state.id !== 0n) return;
      throw refusal('this cluster has keys of its own, and cannot follow another');
    }
    await log.require({ $case: 'users', value: await usersOf(snapshot) });
    await clearRows(parts, copy, signal);
    await copyRows(parts, snapshot, copy, signal);
    logger.info('copied the keys of the source', { revision: following.state.revision });
  });
}

/** A source that was set up anew after a disaster must not empty the standby. */
async function refuseEmptySource({ member, source, keys }: FollowParts): Promise<void> {
  if (!member.following.hasCopy || member.store.keys === 0) return;
  const { clusterId, revision } = await source.position();
  const { state } = member.following;
  if (clusterId === state.sourceClusterId && revision >= state.revision) return;
  for (const range of keys.moved) {
    if ((await source.range({ ...rangeFields(range), countOnly: true })).count > 0) return;
  }
  throw refusal('the source was replaced by a cluster without these keys, so the copy is kept');
}

/** The source may have been restored from a backup that is older than the copy. */
async function saveEarlierCopy({ member, fs, directory, logger }: FollowParts): Promise<void> {
  const image = await openDatabaseImage(member, () => true);
  if (image === undefined) return;
  const path = join(directory, EARLIER_COPY);
  try {
    await writeFile(fs, `${path}.tmp`, withHash(image.blocks()), true);
  } finally {
    image.close();
  }
  await fs.rename(`${path}.tmp`, path);
  await fs.syncDirectory(directory);
  logger.warn('saved the earlier copy as a snapshot', { path });
}

async function clearRows(
  { member, log }: FollowParts,
  copy: bigint,
  signal: AbortSignal,
): Promise<void> {
  for (let isLast = false; !isLast; ) {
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
  let last: Row | undefined;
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
      last = row;
      const { key: name, lease } = summaryOf(value);
      if (!keys.isCopied(name)) continue;
      if (lease !== 0n) leaseIds.add(lease);
      // A row keeps its whole page in memory, which may consist mostly of other keys.
      rows.push(isAll ? { key, value } : { key: Buffer.from(key), value: Buffer.from(value) });
      bytes += ROW_OVERHEAD_BYTES + key.length + value.length;
    }
  }
  const compactRevision = await compactedRevision(snapshot);
  revision = Math.max(revision, compactRevision);
  await send({ completes: true, compactRevision, lastChange: last && changeIn(last) });
  await committed();
}

function changeIn([key, value]: Row): CopiedRows['lastChange'] {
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
  for (const key of ['scheduledCompactRev', 'finishedCompactRev']) {
    const mark = await snapshot.get('meta', key);
    if (mark !== undefined) revision = Math.max(revision, mainRevisionOf(mark));
  }
  return revision;
}
