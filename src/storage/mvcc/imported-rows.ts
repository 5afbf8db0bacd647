import type { Row, RowBatch } from '../backend/backend.js';
import { encodeImportRecord, IMPORT_RECORD_KEY, type ImportRecord } from '../import-record.js';
import { isRevisionKey, mainRevisionOf } from './revision-key.js';

/**
 * Passes on the rows of a database, and adds an import record.
 * @param known the record; by default one that says that nothing has confirmed these rows
 */
export async function* withImportRecord(
  batches: AsyncIterable<RowBatch>,
  known?: ImportRecord,
): AsyncGenerator<RowBatch> {
  const meta: Row[] = [];
  let lastRevision = 1;
  for await (const batch of batches) {
    const lastKey = batch.bucket === 'key' ? batch.rows.at(-1)?.[0] : undefined;
    if (lastKey !== undefined && isRevisionKey(lastKey)) lastRevision = mainRevisionOf(lastKey);
    if (batch.bucket !== 'meta') yield batch;
    else meta.push(...batch.rows.filter(([key]) => !key.equals(IMPORT_RECORD_KEY)));
  }
  meta.push([IMPORT_RECORD_KEY, encodeImportRecord(known ?? { provedAfter: lastRevision })]);
  yield { bucket: 'meta', rows: meta.sort(([one], [other]) => one.compare(other)) };
}
