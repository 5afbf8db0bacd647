import type { KeyText } from '../../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { Chain } from '../segments/chain.js';
import { BackupFile } from './backup-file.js';
import { ChainRows, type StoreAccess } from './chain-rows.js';
import { ReadAhead } from './read-ahead.js';

/**
 * The `ChainRows` of this many backups stay open after their use. Comparing the states on both
 * sides of a gap needs two.
 */
const KEPT_CHAINS = 2;
export const EVERY_KEY: RangeBounds = { start: '', end: undefined };

interface OpenRows {
  readonly chain: Chain;
  readonly rows: ChainRows;
  /** The number of running reads. Rows that are in use are not closed. */
  users: number;
  /**
   * `ChainRows` caches its fetches, including failed ones. After a failure it is therefore not used
   * again, and the next read creates a new one.
   */
  hasFailed: boolean;
}

/**
 * A cache of `ChainRows`, which hold what has been fetched of one backup so far. All backups of a
 * store share one cache, and it keeps the rows of the most recently used backups.
 */
export class RowCache {
  /** All backups of the history, oldest first. */
  readonly chains: readonly Chain[];
  readonly access: StoreAccess;
  readonly readAhead: ReadAhead;
  scope: RangeBounds;
  /** Most recently used first. */
  #open: OpenRows[] = [];

  constructor(chains: readonly Chain[], access: StoreAccess, scope: RangeBounds) {
    this.chains = chains;
    this.access = access;
    this.readAhead = new ReadAhead(access.store, chains, access.indexFiles ?? new Set());
    this.scope = scope;
  }

  /**
   * Returns a `ChainRows` of a backup whose scope includes `keys`, and creates one if the cache has
   * none. The caller must decrement `users` when it is done.
   */
  async hold(chain: Chain, keys: RangeBounds = this.scope): Promise<OpenRows> {
    const held =
      this.#open.find(
        (each) => each.chain === chain && !each.hasFailed && contains(each.rows.scope, keys),
      ) ?? this.#create(chain, contains(this.scope, keys) ? this.scope : EVERY_KEY);
    held.users++;
    const all = [held, ...this.#open.filter((each) => each !== held)];
    const idle = all.slice(KEPT_CHAINS).filter(({ users }) => users === 0);
    this.#open = all.filter((each) => !idle.includes(each));
    for (const { rows } of idle) await rows.close();
    return held;
  }

  #create(chain: Chain, scope: RangeBounds): OpenRows {
    const other = this.#open.find((each) => each.chain.manifest === chain.manifest);
    const backup = other?.rows.backup ?? new BackupFile(chain, this.access);
    const rows = new ChainRows(chain, scope, this.access, this.readAhead, backup);
    return { chain, rows, users: 0, hasFailed: false };
  }

  /**
   * Looks up the value that a key has in a chain's full backup, without fetching that backup. This
   * works if an earlier chain has already fetched its own full backup, and its stored changes reach
   * the revision of the later one. With daily backups, a question about the last 24 hours touches
   * two chains, and then fetches only one full backup. Returns undefined if there is no such chain.
   */
  async findInEarlierRows(
    { manifest: { revision } }: Chain,
    key: KeyText,
  ): Promise<{ readonly keyValue: KeyValue | undefined } | undefined> {
    const earlier = this.#open.find(
      ({ chain, rows, hasFailed }) =>
        chain.manifest.revision < revision &&
        revision <= chain.end.revision &&
        !hasFailed &&
        rows.backup.isFetched &&
        isWithin(key, rows.scope) &&
        // If the earlier chain has no indexes, searching all its stored changes could cost more
        // than fetching another full backup.
        rows.blocks.some(({ index }) => index),
    );
    if (earlier === undefined) return undefined;
    earlier.users++;
    try {
      return { keyValue: await earlier.rows.keyAt(key, revision) };
    } catch {
      // The error is not lost: the caller now reads its own full backup, which has the answer too,
      // and any read that really needs the earlier chain will meet the error again and report it.
      earlier.hasFailed = true;
      return undefined;
    } finally {
      earlier.users--;
    }
  }

  async close(): Promise<void> {
    // All at once, because a fetch that they share goes on until the last one closes.
    await Promise.all(this.#open.splice(0).map(({ rows }) => rows.close()));
    await this.readAhead.close();
  }
}

function contains(outer: RangeBounds, { start, end }: RangeBounds): boolean {
  return (
    outer.start <= start && (outer.end === undefined || (end ?? `${outer.end}\0`) <= outer.end)
  );
}
