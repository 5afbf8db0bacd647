import { createHash } from 'node:crypto';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { FileGrowth } from '../../../storage/file-growth.js';
import { SnapshotChecksumError, verifyHash } from '../../../storage/snap/snapshot-checksum.js';
import { BLOCK_BYTES } from '../../archives/compression.js';
import { type SnapshotFile, SnapshotSaveError } from '../../files/snapshots/snapshot-save.js';
import type { SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import { snapshotFile } from '../../stores/file-names.js';
import type { UnpublishedFile } from '../../stores/store.js';
import { latestBackup } from '../catalog.js';
import { ContentHash, fingerprintOf } from '../content-hash.js';
import type { BackupFile, Manifest } from '../manifest.js';
import { type SnapshotFacts, snapshotFacts } from '../snapshot-facts.js';
import { packed } from '../snapshot-stream.js';
import { RowSample } from '../timelines/row-sample.js';
import type { BackupJob } from './job.js';

/*
 * Downloads the snapshot of a member into a temporary file, checks it, and puts it into a store.
 * *Packing* means compressing the snapshot and, if there are keys, encrypting it. `run-backup.ts`
 * calls this, and then writes the manifest.
 */

/** The snapshot that one backup takes. */
export interface Capture {
  readonly fs: Fs;
  readonly source: SnapshotSource;
  /** Called from time to time with the bytes fetched and the total. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  /**
   * The secret of this machine (`machine-secret.ts`). Without it, an encrypted backup is stored
   * again even if the data has not changed.
   */
  readonly secret?: Uint8Array | undefined;
  /**
   * Aborts the backup. Its files are then removed, and the call rejects with the signal's reason.
   */
  readonly signal?: AbortSignal | undefined;
}

/** What the stored file contains. */
export type StoredSnapshot = SnapshotFacts &
  Pick<Manifest, 'snapshotBytes' | 'file' | 'content' | 'row_sample'>;

/** The temporary file for a snapshot. */
export interface Download {
  readonly file: SnapshotFile;
  /** Tells the readers of the file how much of it has been written so far. */
  readonly growth: FileGrowth;
}

/**
 * Fetches a snapshot, checks it, and publishes it, compressed and optionally encrypted. If the
 * latest backup has the same data, the new backup gets a duplicate of that backup's file.
 *
 * The download must be quick, because the member cannot reuse old pages of its database meanwhile.
 * So it only writes to the temporary file. Packing reads that file while it grows. The hash and the
 * pages are checked side by side after the download. Nothing is published before all checks have
 * passed.
 * @throws SnapshotSaveError, StoreError, and the errors of the source
 * @throws what snapshotFacts throws if the snapshot is damaged
 */
export async function storeSnapshot(
  job: BackupJob,
  capture: Capture,
  name: string,
  download: Download,
): Promise<StoredSnapshot> {
  const { store, keys, compression, drill } = job;
  const { fs, source, secret } = capture;
  const { file, growth } = download;
  const latest = await sharableBackup(job, capture);
  const steps = new Steps(growth, capture.signal);
  const fileName = snapshotFile(name, keys !== undefined, compression);
  let stored: UnpublishedFile | undefined;
  const pack = async (): Promise<Pick<BackupFile, 'bytes' | 'sha256'>> => {
    stored = await store.create(fileName, steps.signal);
    // A drill restores the plain snapshot, so it does not show a fault of the compression.
    return writeAll(stored, packed(blocksOf(download), keys, compression, drill !== undefined));
  };
  try {
    // If the member is still at the revision of the latest backup, the upload may be needless. The
    // upload is then put off until the snapshot's content has been compared with that of the latest
    // backup.
    const isChanged = latest === undefined || (source.revision ?? 0) > latest.revision;
    let packing = isChanged ? steps.start(pack()) : undefined;
    await steps.start(fetchSnapshot(download, capture, steps.signal));
    // The hash of a large snapshot is checked on a worker thread, so it does not delay the check of
    // the pages, which uses only one core.
    const hashing = steps.start(checkHash(download));
    const rows = new ContentHash();
    const sample = new RowSample(keys !== undefined, secret);
    const reading = snapshotFacts(fs, file.partPath, {
      content: rows,
      sample,
      signal: steps.signal,
    });
    // If both the pages and the hash are wrong, the error of the hash is thrown, because it tells
    // the user that the damage may have happened during the download.
    const facts = { ...(await reading.finally(() => hashing)), row_sample: sample.text };
    const content = fingerprintOf(rows.digest(), keys, secret);
    const isSame = packing === undefined && latest !== undefined && latest.content === content;
    if (isSame && (await store.duplicate(latest.file, fileName))) {
      const { raftTerm, raftIndex, snapshotBytes } = latest;
      return {
        ...facts,
        raftTerm,
        raftIndex,
        snapshotBytes,
        file: { ...latest.file, name: fileName },
        content,
      };
    }
    packing ??= steps.start(pack());
    const encodings = keys === undefined ? [compression] : [compression, 'age'];
    const packedFile = { name: fileName, ...(await packing), encodings };
    steps.signal.throwIfAborted();
    await stored?.publish();
    return { ...facts, snapshotBytes: file.size, file: packedFile, content };
  } catch (error) {
    throw await steps.stop(error);
  } finally {
    steps.release();
    await stored?.discard();
  }
}

/** Work that runs side by side. The first failure stops all of it. */
class Steps {
  readonly #stopped = new AbortController();
  readonly signal = this.#stopped.signal;
  readonly #running: Promise<unknown>[] = [];
  readonly #outer: AbortSignal | undefined;
  readonly #onAbort = (): void => this.#stopped.abort(this.#outer?.reason);

  constructor(growth: FileGrowth, outer: AbortSignal | undefined) {
    this.#outer = outer;
    this.signal.addEventListener('abort', () => growth.fail(this.signal.reason));
    if (outer?.aborted) this.#onAbort();
    outer?.addEventListener('abort', this.#onAbort);
  }

  start<T>(step: Promise<T>): Promise<T> {
    this.#running.push(step.catch((error: unknown) => this.#stopped.abort(error)));
    return step;
  }

  /** Waits until no step uses the file. Returns the first failure. */
  async stop(error: unknown): Promise<unknown> {
    this.#stopped.abort(error);
    await Promise.all(this.#running);
    return this.signal.reason;
  }

  release(): void {
    this.#outer?.removeEventListener('abort', this.#onAbort);
  }
}

/** Returns the latest backup, if its file can be shared in case the data is the same. */
async function sharableBackup(
  { store, keys, compression, drill }: BackupJob,
  { source, secret }: Capture,
): Promise<Manifest | undefined> {
  // The earlier file has the same rows, but not the bytes that the drill tests.
  if (drill !== undefined) return undefined;
  if (keys !== undefined && secret === undefined) return undefined;
  const latest = await latestBackup(store, source.clusterId.toString(16));
  if (latest?.content === undefined) return undefined;
  return latest.file.name === snapshotFile(latest.name, keys !== undefined, compression)
    ? latest
    : undefined;
}

async function fetchSnapshot(
  { file, growth }: Download,
  { source, onProgress }: Capture,
  signal: AbortSignal,
): Promise<void> {
  for await (const { blob, remainingBytes } of source.snapshot(signal)) {
    signal.throwIfAborted();
    growth.expectedBytes = file.size + blob.length + remainingBytes;
    await file.write(blob, remainingBytes);
    onProgress?.(file.size, growth.expectedBytes);
  }
  await file.complete();
  growth.end();
}

/**
 * Checks the SHA-256 at the end of the snapshot. It reads the temporary file, not the stream from
 * the member, so that it checks the very bytes that are packed.
 */
async function checkHash({ file, growth }: Download): Promise<void> {
  await verifyHash(file.handle, growth).catch((error: unknown) => {
    throw error instanceof SnapshotChecksumError ? new SnapshotSaveError(error.message) : error;
  });
}

/**
 * Yields the temporary file in blocks while it grows. All blocks share one buffer, so a block is
 * valid only until the next one is requested.
 */
async function* blocksOf({ file, growth }: Download): AsyncGenerator<Uint8Array> {
  const memory = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  for (let at = 0; ;) {
    const end = await growth.reach(at + BLOCK_BYTES);
    if (end === at) return;
    const block = await file.handle.read(at, end - at, memory);
    if (block.length < end - at) throw new SnapshotSaveError(`${file.partPath} was truncated`);
    yield block;
    at = end;
  }
}

async function writeAll(
  stored: UnpublishedFile,
  chunks: AsyncIterable<Uint8Array>,
): Promise<Pick<BackupFile, 'bytes' | 'sha256'>> {
  const hash = createHash('sha256');
  let bytes = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    bytes += chunk.length;
    await stored.write(chunk);
  }
  return { bytes, sha256: hash.digest('hex') };
}
