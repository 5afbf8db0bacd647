import { join } from 'node:path';
import { type KeyText, keyText } from '../../../base/bytes.js';
import { loggedRequestOf, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { LogContents } from '../../../member/replay/state/log-contents.js';
import { Replay, type ReplayOptions } from '../../../member/replay/state/replay.js';
import { leaseOf } from '../../../protocol/proto/hot/key-value.js';
import type { Database } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { endOf } from '../../../storage/offline/log-coverage.js';
import { pageProgress } from '../../files/database/file-hash.js';
import { classifyRows, RowClass } from '../../files/keys/row-classes.js';
import { applyEntries, openScratchBackend } from '../../replay/state/replayed-file.js';
import { type AttachedKeys, NO_KEYS, withKey } from '../leases/lease-survey.js';
import type { StateFiles, StateWal } from './state-files.js';

/*
 * Loads a database into the server's own state machine, and applies the committed entries that it
 * lacks. The keys are nearly all of a database, so they are read only if those entries need them.
 */

type KeysByLease = ReadonlyMap<bigint, AttachedKeys>;

export interface LatestState {
  readonly replay: Replay;
  readonly revision: number;
  keysOfLease(id: bigint): Promise<Iterable<KeyText>>;
  keysOfAllLeases(): Promise<KeysByLease>;
}

export async function latestState(files: StateFiles): Promise<LatestState> {
  const { database, facts, onProgress } = files;
  // As for keys, a running member's database counts as current. Its next commit would overtake
  // the entries that are applied here.
  const wal = files.isInUse && database ? undefined : files.wal;
  const from = (facts?.appliedIndex ?? 0) + 1;
  const hasKeys = wal !== undefined && (await changesKeys(wal, from));
  const load = async (base?: Database): Promise<Replay> =>
    Replay.open({
      base,
      omitsKeys: !hasKeys,
      kept: hasKeys ? await keptRows(files, wal) : new Set(),
      onRows: async () => {},
      visit: base && pageProgress(base, onProgress),
    });
  const replay = await (database?.read(load) ?? load());
  if (wal !== undefined) {
    const reached = await applyEntries(replay, wal.log.reader, { from, to: wal.committed });
    for (const text of lossesOf(files, wal, reached))
      files.report({ kind: 'missing-in-log', text });
  }
  if (hasKeys || database === undefined) {
    const keysOfLease = async (id: bigint) => replay.lessor.get(id)?.keys ?? [];
    const keysOfAllLeases = async (): Promise<KeysByLease> =>
      new Map(
        Array.from(replay.lessor.all(), ({ id, keys }) => [id, [...keys].reduce(withKey, NO_KEYS)]),
      );
    return { replay, revision: replay.store.currentRevision, keysOfLease, keysOfAllLeases };
  }
  return {
    replay,
    revision: (await database.read(openKeyspace)).currentRevision,
    keysOfLease: (id) => database.read((base) => storedKeysOfLease(base, id)),
    keysOfAllLeases: () => database.read(storedKeysOfAllLeases),
  };
}

async function changesKeys({ log, committed }: StateWal, from: number): Promise<boolean> {
  let found = false;
  await log.reader.entries(
    (entry) => {
      if (found) return;
      const logged = loggedRequestOf(entry);
      found =
        operationOf(logged) !== undefined ||
        logged.kind === 'leaseRevoke' ||
        logged.kind === 'follow';
    },
    { from, to: committed },
  );
  return found;
}

async function keptRows(
  { fs, temporary, database, cleanups }: StateFiles,
  { log }: StateWal,
): Promise<ReplayOptions['kept']> {
  const { valueKeys } = await LogContents.of(log.reader);
  if (valueKeys !== undefined) return valueKeys;
  // A damaged database is loaded a second time, which needs another empty backend.
  const backend = await openScratchBackend(
    fs,
    join(temporary, `rows-${database?.generation ?? 0}`),
  );
  cleanups.add(() => backend.close());
  return backend;
}

/** Says why the state after the entry `reached` may not be the member's last. */
function lossesOf(
  { database }: StateFiles,
  { log, committed }: StateWal,
  reached: number,
): string[] {
  const losses = [...log.limits({ from: reached + 1 }).faults];
  const end = endOf(log.reader.outline);
  if (reached < committed)
    losses.push(
      `this is the state after entry ${reached}: the entries up to ${committed} are committed, but cannot be applied`,
    );
  if (end < reached)
    losses.push(`the WAL ends at entry ${end}, before the database, so later changes may be lost`);
  if (database?.damage.length === 0 && log.databaseProblem !== undefined)
    losses.push(`the database does not fit the WAL: ${log.databaseProblem}`);
  return losses;
}

async function storedKeysOfLease(database: Database, id: bigint): Promise<Set<KeyText>> {
  const { bucket, userKeyOf } = await openKeyspace(database);
  const keys = new Set<KeyText>();
  for await (const rows of bucket?.rows({ reuses: true }) ?? []) {
    for (const row of rows) {
      // The last row of a key decides, and that of a deletion has no lease.
      const key = keyText(userKeyOf(row));
      if (leaseOf(row[1]) === id) keys.add(key);
      else keys.delete(key);
    }
  }
  return keys;
}

/** Unlike {@link storedKeysOfLease}, it reads the rows twice, and so need not keep any key. */
async function storedKeysOfAllLeases(database: Database): Promise<KeysByLease> {
  const { bucket, userKeyOf, currentRevision } = await openKeyspace(database);
  const found = new Map<bigint, AttachedKeys>();
  if (bucket === undefined) return found;
  const readRows = () => bucket.rows({ reuses: true, blocks: true });
  const classes = await classifyRows(readRows, userKeyOf, currentRevision);
  let ordinal = 0;
  for await (const rows of readRows()) {
    for (const row of rows) {
      const lease = classes.of(ordinal++) === RowClass.live ? leaseOf(row[1]) : 0n;
      if (lease !== 0n)
        found.set(lease, withKey(found.get(lease) ?? NO_KEYS, keyText(userKeyOf(row))));
    }
  }
  return found;
}
