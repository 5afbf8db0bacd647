import { type KeyText, keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { findBucket } from '../../../storage/offline/database.js';
import { readDatabase } from '../../files/database/database.js';
import type { MemberEvidence } from './evidence.js';
import { uncheckedRevisionOf } from './examine-database.js';
import { type KeyGrades, NO_SECOND_COPY } from './key-grades.js';
import { suspicionOf } from './suspect-values.js';

/**
 * Grades the keys in a member's database for `doctor` and `verify`. A key is confirmed if the log
 * has confirmed its last row. An older key is unchecked, or doubtful if its value looks damaged.
 * @returns undefined if there is nothing to report: the log or checksums confirm all keys, or the
 *   database is damaged or missing
 */
export async function gradeStoredKeys(
  fs: Fs,
  { database }: MemberEvidence,
): Promise<KeyGrades | undefined> {
  const last = uncheckedRevisionOf(database);
  if (database === undefined || database.fault !== undefined || last === 0) return undefined;
  const confirmed = new Set<KeyText>();
  const suspicions = new Map<KeyText, string | undefined>();
  await readDatabase(fs, database.path, async (opened) => {
    const bucket = await findBucket(opened, 'key');
    for await (const rows of bucket?.rows({ reuses: true, blocks: true }) ?? []) {
      // A restore that bumps the revision leaves a row with an empty value.
      for (const [rowKey, row] of rows.filter(([, value]) => value.length > 0)) {
        const key = keyText(keyOf(row));
        for (const earlier of [confirmed, suspicions]) earlier.delete(key);
        if (isTombstoneKey(rowKey)) continue;
        if (mainRevisionOf(rowKey) > last) confirmed.add(key);
        else suspicions.set(key, suspicionOf(row));
      }
    }
  });
  const older = [...suspicions.keys()].sort();
  const keys = older.filter((key) => suspicions.get(key) === undefined);
  return {
    confirmed: confirmed.size,
    confirmers: database.position?.kind === 'lmdb' ? ['checksums', 'the log'] : ['the log'],
    unchecked: [{ reason: NO_SECOND_COPY, keys }],
    doubtful: older.flatMap((key) => {
      const reason = suspicions.get(key);
      return reason === undefined ? [] : { key, reason };
    }),
    lost: [],
  };
}
