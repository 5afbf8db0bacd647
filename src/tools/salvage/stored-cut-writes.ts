import { createHash } from 'node:crypto';
import { type KeyText, keyText } from '../../base/bytes.js';
import { loggedRequestOf, operationOf } from '../../member/replay/outcomes/logged-request.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { forEachWrite } from '../../protocol/proto/requests/writes.js';
import { isTombstoneKey } from '../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../storage/offline/database.js';
import type { EntryLog } from '../../storage/offline/merged-log.js';
import { wholeRows } from './copies/copy.js';

/*
 * A database may have applied entries before a start cut them off the WAL. If the member then ran
 * on, new entries took the same indexes, so the database's index no longer shows that. Its rows do:
 * it has a value more often than the present WAL puts it.
 */

/** This many entries before the cut are searched for a put that locates the cut among the rows. */
const ANCHOR_ENTRIES = 1000;

/** The indexes of the entries that put a value to a key, by the fingerprint of both. */
type Puts = ReadonlyMap<string, readonly number[]>;

/**
 * Returns, for each key, the last entry that was cut off and whose put the database has.
 * @param from the index of the first entry that was cut off
 */
export async function storedCutWrites(
  database: DatabaseView,
  logs: { readonly cut: EntryLog; readonly live: EntryLog },
  from: number,
): Promise<Map<KeyText, number>> {
  const cutPuts = await putsIn(logs.cut, from, () => true);
  const livePuts = await putsIn(
    logs.live,
    from - ANCHOR_ENTRIES,
    (fingerprint, index) => index < from || cutPuts.has(fingerprint),
  );
  const { anchorIndex, rowCounts } = await rowsAfterAnchor(database, cutPuts, livePuts, from);
  const stored = new Map<KeyText, number>();
  for (const [fingerprint, { key, count }] of rowCounts) {
    const explained = livePuts.get(fingerprint)?.filter((index) => index > anchorIndex).length ?? 0;
    const applied = cutPuts.get(fingerprint)?.slice(0, Math.max(0, count - explained));
    const index = applied?.at(-1);
    if (index !== undefined) stored.set(key, Math.max(index, stored.get(key) ?? 0));
  }
  return stored;
}

/**
 * Counts the rows that equal a put among the cut entries. Only rows after the *anchor* count, which
 * is the last row that was written before the cut. An older row may have the same value by chance.
 */
async function rowsAfterAnchor(
  database: DatabaseView,
  cutPuts: Puts,
  livePuts: Puts,
  from: number,
) {
  const rowCounts = new Map<string, { key: KeyText; count: number }>();
  let anchorIndex = 0;
  for await (const rows of wholeRows(database)) {
    for (const [, row] of rows.filter(([rowKey]) => !isTombstoneKey(rowKey))) {
      const { key, value } = KeyValue.decode(row);
      const fingerprint = fingerprintOf(key, value);
      const lastLivePut = livePuts.get(fingerprint)?.at(-1) ?? from;
      if (cutPuts.has(fingerprint)) {
        const count = (rowCounts.get(fingerprint)?.count ?? 0) + 1;
        rowCounts.set(fingerprint, { key: keyText(key), count });
      } else if (lastLivePut < from) {
        anchorIndex = lastLivePut;
        rowCounts.clear();
      }
    }
  }
  return { anchorIndex, rowCounts };
}

/** Collects the wanted puts from an index on, and their later repetitions. */
async function putsIn(
  log: EntryLog,
  from: number,
  isWanted: (fingerprint: string, index: number) => boolean,
): Promise<Puts> {
  const puts = new Map<string, number[]>();
  await log.entries(
    (entry) =>
      forEachWrite(operationOf(loggedRequestOf(entry)), (write) => {
        if (write.kind !== 'put' || write.value === undefined) return;
        const fingerprint = fingerprintOf(write.key, write.value);
        if (puts.has(fingerprint)) puts.get(fingerprint)?.push(entry.index);
        else if (isWanted(fingerprint, entry.index)) puts.set(fingerprint, [entry.index]);
      }),
    { from },
  );
  return puts;
}

function fingerprintOf(key: Buffer, value: Buffer): string {
  return createHash('sha256').update(`${key.length}:`).update(key).update(value).digest('base64');
}
