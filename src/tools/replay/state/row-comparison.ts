import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { crc32c } from '../../../base/crc32c.js';
import { shownKey } from '../../../base/shown-key.js';
import { keyOf, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { readDatabase } from '../../files/database/database.js';
import { type Keyspace, openKeyspace } from '../../files/database/keyspace.js';
import type { DatabaseView } from './replayed-file.js';

/** Maximum number of keys that are followed at a time. */
const MAX_OPEN_KEYS = 1_000_000;
const MAX_NAMED_KEYS = 10;
const NEVER = Number.POSITIVE_INFINITY;

/** How the histories in two databases differ, apart from their compactions. */
export interface Difference {
  /** The first revision at which they are seen to differ; undefined if there is none. */
  readonly revision: number | undefined;
  /** The keys that have different values in the end, sorted. */
  readonly keys: readonly KeyText[];
  /** The revision up to which each confirms the other. */
  readonly confirmed: number;
}

/** Compares rows that are passed in their order with those of a database. */
export class RowComparison {
  readonly #batches: AsyncIterator<readonly Row[]> | undefined;
  readonly #compacted: readonly [number, number];
  readonly #limit: number;
  /** Keys with rows that only one side has, since the last row that both have. */
  readonly #open = new Map<KeyText, { revision: number; values: (number | undefined)[] }>();
  #batch: readonly Row[] | undefined = [];
  #at = 0;
  #first = NEVER;

  /** @param compacted that of the passed rows; @param limit the last revision that both must have */
  constructor(second: Keyspace, compacted = 0, limit = NEVER) {
    this.#batches = second.bucket?.rows({ reuses: true, blocks: true })[Symbol.asyncIterator]();
    this.#compacted = [compacted, second.compactRevision];
    this.#limit = limit;
  }

  /** `undefined` stands for the end. */
  async take(rows: readonly (Row | undefined)[]): Promise<void> {
    for (const row of rows) {
      for (let order = 1; order > 0; ) {
        while (this.#at === this.#batch?.length) {
          [this.#batch, this.#at] = [(await this.#batches?.next())?.value, 0];
        }
        const other = this.#batch?.[this.#at];
        order = other === undefined ? -1 : (row?.[0].compare(other[0]) ?? 1);
        if (order >= 0) this.#at += 1;
        if (order === 0 && other && row?.[1].equals(other[1])) {
          if (this.#open.size > 0) this.#open.delete(keyText(keyOf(row[1])));
          continue;
        }
        if (row && order <= 0) this.#note(0, row, order === 0);
        if (other && order >= 0) this.#note(1, other, order === 0);
      }
    }
  }

  async finish(): Promise<Difference> {
    await this.take([undefined]);
    const open = [...this.#open];
    const first = open.reduce((least, [, { revision }]) => Math.min(least, revision), this.#first);
    const confirmed = Math.min(first - 1, this.#limit);
    return {
      revision: first === NEVER ? undefined : first,
      keys: open.flatMap(([key, { values }]) => (values[0] === values[1] ? [] : key)).sort(),
      confirmed: this.#limit < Math.max(...this.#compacted) ? 0 : confirmed,
    };
  }

  #note(side: 0 | 1, [rowKey, row]: Row, isInBoth: boolean): void {
    const revision = mainRevisionOf(rowKey);
    // A restore that bumps the revision leaves a row with an empty value.
    if (revision > this.#limit || row.length === 0) return;
    const compacted = this.#compacted[side === 0 ? 1 : 0];
    const mayBeCompacted = !isInBoth && revision <= compacted;
    // The change that made the row needless may be one that this side has not reached.
    if (mayBeCompacted && compacted > this.#limit) return;
    if (!mayBeCompacted) this.#first = Math.min(this.#first, revision);
    const key = keyText(keyOf(row));
    const { values = [] } = this.#open.get(key) ?? {};
    const deleted = mayBeCompacted ? undefined : -1;
    values[side] = isTombstoneKey(rowKey) ? deleted : crc32c(valueBytesOf(row));
    if (values[0] === undefined && values[1] === undefined) this.#open.delete(key);
    else if (this.#open.size < MAX_OPEN_KEYS) this.#open.set(key, { revision, values });
  }
}

/** @param order the sign of the first's last entry minus the second's. The later must have all */
export function compareDatabases(
  first: DatabaseView,
  second: DatabaseView,
  order: number,
): Promise<Difference> {
  return readDatabase(first.fs, first.path, (one) =>
    readDatabase(second.fs, second.path, async (other) => {
      const [a, b] = [await openKeyspace(one), await openKeyspace(other)];
      const limit = Math.max(order > 0 ? 0 : a.currentRevision, order < 0 ? 0 : b.currentRevision);
      const comparison = new RowComparison(b, a.compactRevision, limit);
      for await (const rows of a.bucket?.rows({ reuses: true, blocks: true }) ?? [])
        await comparison.take(rows);
      return comparison.finish();
    }),
  );
}

/** Returns a phrase such as `from revision 7 on, in the keys /a, /b`. */
export function differenceText({ revision, keys }: Pick<Difference, 'revision' | 'keys'>): string {
  const named = keys.slice(0, MAX_NAMED_KEYS).map((key) => shownKey(keyBytes(key)));
  const more = keys.length > named.length ? ` and ${keys.length - named.length} more` : '';
  const where = `in the ${keys.length === 1 ? 'key' : 'keys'} ${named.join(', ')}${more}`;
  return `from revision ${revision} on, ${keys.length === 0 ? 'but in no current value' : where}`;
}
