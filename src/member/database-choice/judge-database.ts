import { keyText } from '../../base/bytes.js';
import { isWithin } from '../../base/range-bounds.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { forEachWrite, type KeyWrite } from '../../protocol/proto/requests/writes.js';
import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import type { Row } from '../../storage/backend/backend.js';
import { isTombstoneKey } from '../../storage/mvcc/revision-key.js';
import { loggedRequestOf, operationOf } from '../replay/outcomes/logged-request.js';
import { type DatabaseFile, newestRow } from './database-file.js';
import { fingerprintConflict } from './fingerprint-check.js';
import { entryAt, type WalExcerpt } from './wal-excerpt.js';

/** What a WAL says about the end of a database. `compare-with-wal.ts` checks the other rows. */
export type Judgement =
  /** The WAL has the very request that the database has applied last. */
  | { readonly kind: 'proved' }
  /** The entry `writer` accounts for the newest row of the database. */
  | { readonly kind: 'supported'; readonly writer: number }
  | { readonly kind: 'unknown' }
  /** `reason` is a phrase about the database. */
  | { readonly kind: 'contradicted'; readonly reason: string };

/** @param wal the excerpt up to the last entry that the database has applied */
export async function judgeDatabase(database: DatabaseFile, wal: WalExcerpt): Promise<Judgement> {
  const { fingerprint } = database;
  const { entries } = wal;
  const reason =
    positionConflict(database, wal) ?? (fingerprint && fingerprintConflict(fingerprint, entries));
  if (reason !== undefined) return { kind: 'contradicted', reason };
  if (fingerprint && entryAt(entries, fingerprint.requestIndex)) return { kind: 'proved' };
  const newest = await newestRow(database);
  const writer = newest && writerOf(newest, entries);
  return writer === undefined ? { kind: 'unknown' } : { kind: 'supported', writer };
}

function positionConflict(
  { index, term }: DatabaseFile,
  { entries, lastIndex }: WalExcerpt,
): string | undefined {
  if (lastIndex !== undefined && index > lastIndex) {
    return `has applied entry ${index}, but the WAL ends at entry ${lastIndex}`;
  }
  // etcd 3.4 leaves the stored term as it is, both when it restores and when it applies entries.
  const logged = entries.at(-1)?.term ?? 0;
  if (logged <= BOOTSTRAP_TERM || logged >= term) return undefined;
  return `has applied entry ${index} of term ${term}, but the WAL has one of term ${logged}`;
}

/** Returns the index of the last entry that may have written a row of the bucket `key`. */
function writerOf([revision, row]: Row, entries: readonly EntryFields[]): number | undefined {
  const { key, value } = KeyValue.decode(row);
  const isDeletion = isTombstoneKey(revision);
  const explainsRow = (write: KeyWrite): boolean =>
    write.kind === 'delete'
      ? isDeletion && isWithin(keyText(key), write.range)
      : !isDeletion && write.key.equals(key) && (write.value ?? value).equals(value);
  return entries.findLast((entry) => {
    const logged = loggedRequestOf(entry);
    let mayHaveWritten = isDeletion && logged.kind === 'leaseRevoke';
    forEachWrite(operationOf(logged), (write) => {
      mayHaveWritten ||= explainsRow(write);
    });
    return mayHaveWritten;
  })?.index;
}
