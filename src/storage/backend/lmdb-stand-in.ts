import { SyncFile } from '../../base/platform/files/sync-file.js';
import { BackendDamageError, type Bucket, isStorableKey, type Row } from './backend.js';
import { LmdbRowPages } from './lmdb-row-pages.js';
import { LmdbTrees } from './lmdb-trees.js';

/**
 * Reads the rows of a file without LMDB, while nothing writes to it. Unlike LMDB, it lets Windows
 * rename the file meanwhile.
 */
export class LmdbStandIn {
  readonly #file: SyncFile;
  readonly #pages: LmdbRowPages;
  readonly #onDamage: (error: BackendDamageError) => void;
  #isClosed = false;

  /** @param onDamage called before a read throws because the file is damaged */
  constructor(path: string, onDamage: (error: BackendDamageError) => void) {
    this.#onDamage = onDamage;
    this.#file = SyncFile.open(path);
    try {
      this.#pages = new LmdbRowPages(new LmdbTrees(this.#file), '');
    } catch (error) {
      this.#file.close();
      throw error;
    }
  }

  get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    if (!isStorableKey(key)) return undefined;
    const [row] = this.range(bucket, key, undefined, 1);
    return row?.[0].equals(key) ? row[1] : undefined;
  }

  readTogether<Result>(read: () => Result): Result {
    return read();
  }

  *range(
    bucket: Bucket,
    start: Uint8Array,
    end?: Uint8Array,
    limit = Number.POSITIVE_INFINITY,
  ): Generator<Row> {
    const rows = this.#pages.rows(bucket, start, end);
    try {
      for (let count = 0; count < limit; count++) {
        if (this.#isClosed) throw new Error('the backend or its snapshot is closed');
        const next = rows.next();
        if (next.done) return;
        yield next.value;
      }
    } catch (error) {
      if (error instanceof BackendDamageError) this.#onDamage(error);
      throw error;
    }
  }

  /** Ends the open iterations; their next step throws. */
  close(): void {
    this.#isClosed = true;
    this.#file.close();
  }
}
