import { type KeyText, keyText } from '../../../base/bytes.js';
import { loggedRequestOf, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, keyOf } from '../../../protocol/proto/hot/key-value.js';
import { forEachWrite } from '../../../protocol/proto/requests/writes.js';
import type { Row } from '../../../storage/backend/backend.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { hasZeroedSector } from '../../replay/examination/suspect-values.js';
import { type RowSource, wholeRows } from './copy.js';

/**
 * At most this many bytes of rows are repaired, because they are held in memory. The keys of
 * further rows stay doubtful.
 */
const MAX_BYTES = 32 * 1024 * 1024;

interface ZeroedRow {
  readonly rowKey: Buffer;
  readonly stored: KeyValue;
  /** The first value in the log that fits, and whether another one does too. */
  logged: Buffer | undefined;
  isAmbiguous: boolean;
}

/**
 * Repairs values in which the disk has zeroed a block. It searches the log for a put of the same
 * key and length that agrees in all bytes that are not zero. That works even if nothing tells which
 * entry made the row's revision. Returns undefined if the log has none of the values.
 * @param doubtfulKeys the revision of the row of each doubtful key
 */
export async function zeroedValuesIn(
  log: EntryLog,
  database: DatabaseView,
  doubtfulKeys: ReadonlyMap<KeyText, { readonly revision: number }>,
): Promise<RowSource | undefined> {
  const zeroed = new Map<KeyText, ZeroedRow>();
  let bytes = 0;
  for await (const rows of wholeRows(database)) {
    for (const [rowKey, row] of rows) {
      const key = keyText(keyOf(row));
      if (doubtfulKeys.get(key)?.revision !== mainRevisionOf(rowKey) || bytes > MAX_BYTES) continue;
      const stored = KeyValue.decode(Buffer.from(row));
      if (!hasZeroedSector(stored.value)) continue;
      zeroed.set(key, {
        rowKey: Buffer.from(rowKey),
        stored,
        logged: undefined,
        isAmbiguous: false,
      });
      bytes += row.length;
    }
  }
  if (zeroed.size === 0) return undefined;
  await log.entries((entry) =>
    forEachWrite(operationOf(loggedRequestOf(entry)), (write) => {
      if (write.kind !== 'put' || write.value === undefined) return;
      const row = zeroed.get(keyText(write.key));
      if (row === undefined || !fits(write.value, row.stored.value)) return;
      row.logged ??= Buffer.from(write.value);
      row.isAmbiguous ||= !row.logged.equals(write.value);
    }),
  );
  const rows = [...zeroed.values()].flatMap(({ rowKey, stored, logged, isAmbiguous }): Row[] =>
    logged === undefined || isAmbiguous
      ? []
      : [[rowKey, encodeKeyValue({ ...stored, value: logged })]],
  );
  if (rows.length === 0) return undefined;
  const proof = { provedAfter: 0, provedBy: 'the log', hasHash: false } as const;
  return {
    name: 'the log',
    witness: 'log',
    rows: () => [rows],
    covered: [],
    compacted: 0,
    ...proof,
  };
}

function fits(value: Buffer, damaged: Buffer): boolean {
  return (
    value.length === damaged.length && damaged.every((byte, at) => byte === 0 || byte === value[at])
  );
}
