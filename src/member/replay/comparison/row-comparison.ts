import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { nounFor } from '../../../base/counted.js';
import { crc32c } from '../../../base/crc32c.js';
import { shownKey } from '../../../base/shown-key.js';
import { keyOf, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { readDatabaseFile } from '../../../storage/offline/database.js';
import { type Keyspace, openKeyspace } from '../../../storage/offline/keyspace.js';

/*
 * Compares the rows of a database of etcd with those of another member, or of a replay of its log.
 * The two sides may be compacted at different revisions, so a row that one side lacks is a
 * difference only if that side's compaction cannot have removed it.
 */

/** Maximum number of keys with differing rows that are tracked at a time. */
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

/**
 * Compares a stream of rows (side 0) with the rows of a database (side 1), in the order of
 * revisions.
 */
export class RowComparison {
  readonly #batches: AsyncIterator<readonly Row[]> | undefined;
  readonly #compacted: readonly [number, number];
  readonly #limit: number;
  /**
   * The keys whose latest rows differ between the sides, each with the revision of the last such
   * row and a checksum of the value on each side. A key is removed when both sides have an equal
   * row.
   */
  readonly #open = new Map<KeyText, { revision: number; values: (number | undefined)[] }>();
  #batch: readonly Row[] | undefined = [];
  #at = 0;
  #first = NEVER;

  /**
   * @param compacted the revision at which the passed rows are compacted
   * @param limit the last revision that both sides must have
   */
  constructor(second: Keyspace, compacted = 0, limit = NEVER) {
    this.#batches = second.bucket?.rows({ reuses: true, blocks: true })[Symbol.asyncIterator]();
    this.#compacted = [compacted, second.compactRevision];
    this.#limit = limit;
  }

  /** Takes the next rows of side 0. `undefined` stands for their end. */
  async take(rows: readonly (Row | undefined)[]): Promise<void> {
    for (const row of rows) {
      for (let order = 1; order > 0;) {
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

  /** Records a row that the other side lacks, or, if `isInBoth`, has with other bytes. */
  #note(side: 0 | 1, [rowKey, row]: Row, isInBoth: boolean): void {
    const revision = mainRevisionOf(rowKey);
    // A restore that bumps the revision leaves a row with an empty value.
    if (revision > this.#limit || row.length === 0) return;
    const compacted = this.#compacted[side === 0 ? 1 : 0];
    const mayBeCompacted = !isInBoth && revision <= compacted;
    // The other side is compacted beyond the last revision that is compared. It may have removed
    // this row because of a later change, which this side has not applied yet.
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

/**
 * Compares the rows of two databases.
 * @param order positive if the first has applied more entries, negative if the second has, and 0 if
 *   both have the same. The one that is ahead must have all revisions of the other
 */
export function compareDatabases(
  first: DatabaseView,
  second: DatabaseView,
  order: number,
): Promise<Difference> {
  return readDatabaseFile(first.fs, first.path, (one) =>
    readDatabaseFile(second.fs, second.path, async (other) => {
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
  const where = `in the ${nounFor(keys.length, 'key')} ${named.join(', ')}${more}`;
  return `from revision ${revision} on, ${keys.length === 0 ? 'but in no current value' : where}`;
}
