import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { toError } from '../../base/errors.js';
import { humanizeBytes } from '../../base/go-format.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { sleep } from '../../base/platform/time/real-timers.js';
import { BUCKETS, type Row } from './backend.js';
import type { CommitQueue } from './commit-queue.js';
import { removeLmdbFile, syncFile } from './lmdb-builder.js';
import { LmdbEnvironment } from './lmdb-environment.js';
import { WriteBuffer } from './write-buffer.js';
import { MAX_FED_ROWS } from './written-ahead.js';

/** Rows are copied in chunks of at most about this many bytes. */
const CHUNK_BYTES = 1024 * 1024;
/** A row counts as at least this many bytes, which limits the rows of a chunk. */
const LEAST_ROW_BYTES = CHUNK_BYTES / MAX_FED_ROWS;
/** Pause between two steps, in ms. */
const STEP_PAUSE_MILLIS = 4;
/** The copy is synced after this many chunks, so that the last sync is short. */
const SYNC_CHUNKS = 64;
/** Disk space that the copy must leave for the write-ahead log and the database, in bytes. */
const RESERVED_BYTES = 192 * 1024 * 1024;

export interface MigrationParts {
  readonly fs: Fs;
  /** The file of format 1. */
  readonly source: LmdbEnvironment;
  readonly queue: Pick<CommitQueue, 'pause' | 'resume'>;
  /** Where the copy is written. */
  readonly path: string;
  /** Makes the complete and synced copy the database. Commits wait meanwhile. */
  readonly adopt: () => Promise<void>;
}

/**
 * Copies a database of format 1 to a file of format 2 while it is in use.
 *
 * Steps of the copy take turns with commits, and each commit is repeated in the part that is already
 * copied. The old file stays complete until the copy replaces it, so an interruption loses only the
 * copy, and no file ever mixes the formats.
 */
export class Migration {
  readonly #parts: MigrationParts;
  #copy: LmdbEnvironment | undefined;
  /** The copy has the buckets before this index in BUCKETS, and this one's keys below `#below`. */
  #bucket = 0;
  #below: KeyText = '';
  /** Bytes that commits have added beyond the copied part. The next step makes up for them. */
  #debt = 0;
  #unsyncedChunks = 0;
  #following: Promise<void> | undefined;
  #failure: Error | undefined;
  #isCancelled = false;

  constructor(parts: MigrationParts) {
    this.#parts = parts;
  }

  /** Returns false if the migration was cancelled. Without success, the copy is removed. */
  async run(): Promise<boolean> {
    const { fs, path, source } = this.#parts;
    await requireSpace(path, source.fileSize().inUse);
    try {
      await removeLmdbFile(fs, path);
      this.#copy = await LmdbEnvironment.open(path, { noSync: true });
      while (!this.#isCancelled) {
        if (await this.#step(this.#copy)) return true;
        if (this.#unsyncedChunks >= SYNC_CHUNKS) {
          this.#unsyncedChunks = 0;
          await syncFile(fs, path);
        }
        await sleep(STEP_PAUSE_MILLIS);
      }
      return false;
    } finally {
      await this.#closeCopy();
      await removeLmdbFile(fs, path);
    }
  }

  cancel(): void {
    this.#isCancelled = true;
  }

  /** Repeats a committed batch in the copy. Never rejects: a failure ends only the migration. */
  async follow(batch: WriteBuffer): Promise<void> {
    const copy = this.#copy;
    if (copy === undefined || this.#failure !== undefined) return;
    const copied = new WriteBuffer([]);
    for (const [index, bucket] of BUCKETS.entries()) {
      for (const row = batch.tables[bucket].cursor(''); row.key !== undefined; row.advance()) {
        const value = batch.view(row.value ?? null);
        if (index < this.#bucket || (index === this.#bucket && row.key < this.#below)) {
          copied.set(bucket, row.key, value);
        } else if (value !== null) this.#debt += Math.max(LEAST_ROW_BYTES, value.length);
      }
    }
    if (copied.operations === 0) return;
    this.#following = this.#write(copy, copied);
    await this.#following;
  }

  async #write(copy: LmdbEnvironment, batch: WriteBuffer): Promise<void> {
    try {
      await copy.write(batch);
      copy.refresh();
    } catch (error) {
      this.#failure = toError(error);
    }
  }

  /** Returns whether the copy has become the database. */
  async #step(copy: LmdbEnvironment): Promise<boolean> {
    const { fs, path, queue, adopt } = this.#parts;
    try {
      await queue.pause();
      if (this.#failure !== undefined) throw this.#failure;
      for (let due = this.#debt + CHUNK_BYTES; due > 0 && this.#bucket < BUCKETS.length;) {
        due -= await this.#copyChunk(copy);
      }
      this.#debt = 0;
      if (this.#bucket < BUCKETS.length) return false;
      await this.#closeCopy();
      await syncFile(fs, path);
      await adopt();
      return true;
    } finally {
      queue.resume();
    }
  }

  /** Returns the number of bytes that the chunk counts as. */
  async #copyChunk(copy: LmdbEnvironment): Promise<number> {
    const bucket = BUCKETS[this.#bucket] ?? 'meta';
    const rows: Row[] = [];
    let bytes = 0;
    for (const row of this.#parts.source.current.range(bucket, keyBytes(this.#below))) {
      rows.push(row);
      bytes += Math.max(LEAST_ROW_BYTES, row[1].length);
      if (bytes >= CHUNK_BYTES) break;
    }
    const last = rows.at(-1);
    if (last !== undefined && bytes >= CHUNK_BYTES) {
      this.#below = `${keyText(last[0])}\0`;
    } else {
      this.#bucket++;
      this.#below = '';
    }
    if (last !== undefined) await copy.append([{ bucket, rows }]);
    this.#unsyncedChunks++;
    return bytes;
  }

  async #closeCopy(): Promise<void> {
    const copy = this.#copy;
    this.#copy = undefined;
    await this.#following;
    await copy?.close();
  }
}

/** A copy that fills the disk would make the write-ahead log fail, at every start. */
async function requireSpace(path: string, bytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(dirname(path));
  // The checksums make the shortest rows a tenth longer.
  const needed = Math.ceil(1.1 * bytes) + RESERVED_BYTES;
  if (bavail * bsize >= needed) return;
  throw new Error(
    `it needs ${humanizeBytes(needed)} of free disk space, and ${humanizeBytes(bavail * bsize)} are free`,
  );
}
