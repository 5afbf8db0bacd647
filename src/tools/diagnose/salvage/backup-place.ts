import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { isTombstoneKey } from '../../../storage/mvcc/revision-key.js';
import { type Database, findBucket, readDatabase } from '../../files/database/database.js';
import type { EntryLog } from '../../logs/merged-log.js';
import { LogOutcomes } from '../../replay/outcomes/log-outcomes.js';
import {
  forEachOperation,
  loggedRequestOf,
  operationOf,
} from '../../replay/outcomes/logged-request.js';
import { factsOf } from '../../replay/outcomes/stored-facts.js';
import type { DatabaseView } from '../../replay/state/replayed-file.js';

/** Of the entries that put the same value, at most this many are tried. */
const MAX_CANDIDATES = 8;

/**
 * Finds the entry that made the last put of a backup. Stored changes have revisions, but no indexes.
 * Of several that fit, it returns the first, so that no later write is passed over.
 */
export async function placeInLog(
  { fs, path }: DatabaseView,
  log: EntryLog,
): Promise<number | undefined> {
  const [stored, last] = await readDatabase(
    fs,
    path,
    async (database) => [await factsOf(database), await lastPut(database)] as const,
  );
  if (last === undefined) return undefined;
  const candidates = new Set<number>();
  await log.entries((entry) =>
    forEachOperation(operationOf(loggedRequestOf(entry)), ({ $case, value: put }) => {
      if ($case !== 'requestPut' || candidates.size === MAX_CANDIDATES) return;
      if (put.key.equals(last.key) && put.value.equals(last.value)) candidates.add(entry.index);
    }),
  );
  const facts = { ...stored, revision: last.modRevision, isIndexExact: false, hasAllLeases: false };
  for (const appliedIndex of candidates) {
    if (await LogOutcomes.given(fs, log, { ...facts, appliedIndex, trusted: 'logged-rows' }))
      return appliedIndex;
  }
  return undefined;
}

async function lastPut(database: Database): Promise<KeyValue | undefined> {
  for await (const rows of (await findBucket(database, 'key'))?.rows({ reverse: true }) ?? []) {
    const row = rows.find(([key]) => !isTombstoneKey(key));
    if (row !== undefined) return KeyValue.decode(row[1]);
  }
  return undefined;
}
