import { createHash } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { isSystemError } from '../../base/platform/errno.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import { addressSpaceLimit } from '../../base/platform/process/address-space.js';

/** The compiled `sha256-worker.ts`, for `workerProgram`. */
export const SHA256_PROGRAM = 'storage/snap/sha256-worker.js';
/** For less data, starting a thread takes longer than computing the hash. */
export const THREAD_FROM_BYTES = 64 * 1024 * 1024;
/** The data reaches the thread through a ring of this many slots in shared memory. */
const SLOTS = 4;
const SLOT_BYTES = 512 * 1024;
/** Processors reach this speed only with SHA instructions. */
const FAST_BYTES_PER_MILLI = 900_000;
const SAMPLES = 4;
const SAMPLE_BYTES = 64 * 1024;

/** Asks the thread to hash a part of the shared memory or of a file. It answers each, in order. */
export interface Sha256Question {
  /** The open file; undefined for the shared memory. */
  readonly descriptor?: number | undefined;
  readonly offset: number;
  readonly length: number;
  /** Whether the answer is the digest. */
  readonly isLast: boolean;
}

/** The SHA-256 of a stream of bytes. Each call must be awaited before the next one. */
export interface Sha256 {
  update(bytes: Uint8Array): Promise<void> | void;
  /** Adds a part of a file, which must stay open and unchanged until `digest` or `close`. */
  updateFromFile(file: FileHandle, start: number, end: number): Promise<void>;
  digest(): Promise<Buffer> | Buffer;
  close(): Promise<void> | void;
}

/** A process has one such thread at a time, because each takes about 10 MB. */
let hasThread = false;

/**
 * Hashes large data on another thread if that is possible, and otherwise on this one. The caller
 * must close the result.
 * @param program the compiled `sha256-worker.ts`; undefined if there is none
 */
export async function openSha256(
  totalBytes: number,
  program: URL | undefined,
  logger: Logger,
): Promise<Sha256> {
  if (program !== undefined && totalBytes >= THREAD_FROM_BYTES && hasRoomForThread()) {
    try {
      return await Sha256Thread.start(program);
    } catch (error) {
      logger.warn('failed to start a thread for a hash; using the main thread', {
        error: errorMessage(error),
      });
    }
  }
  const hash = createHash('sha256');
  const update = (bytes: Uint8Array): void => void hash.update(bytes);
  return {
    update,
    updateFromFile: (file, start, end) => readParts(file, start, end, update),
    digest: () => hash.digest(),
    close() {},
  };
}

async function readParts(
  file: FileHandle,
  start: number,
  end: number,
  update: Sha256['update'],
): Promise<void> {
  const memory = Buffer.allocUnsafe(Math.min(SLOT_BYTES, end - start));
  for (let at = start; at < end; at += memory.length) {
    await update(await file.read(at, Math.min(memory.length, end - at), memory));
  }
}

/**
 * Whether a thread makes a snapshot faster. With SHA instructions and two cores it does not: copying
 * the data and waking the thread cost as much as the hash.
 */
export function gainsFromThread(
  cores: number = availableParallelism(),
  measure: () => number = bytesPerMilli,
): boolean {
  return cores > 2 || measure() < FAST_BYTES_PER_MILLI;
}

/** Returns the best of a few samples, because the process may be interrupted. */
function bytesPerMilli(): number {
  const sample = Buffer.alloc(SAMPLE_BYTES);
  const hash = createHash('sha256');
  const rates = Array.from({ length: SAMPLES }, () => {
    const started = performance.now();
    hash.update(sample);
    return SAMPLE_BYTES / (performance.now() - started);
  });
  return Math.max(...rates);
}

function hasRoomForThread(): boolean {
  // V8 ends the process if it cannot reserve the address space for a thread.
  return !hasThread && availableParallelism() > 1 && addressSpaceLimit() === undefined;
}

export class Sha256Thread implements Sha256 {
  readonly #memory = Buffer.from(new SharedArrayBuffer(SLOTS * SLOT_BYTES));
  readonly #worker: Worker;
  /** The offset of the slot that is being filled, and the bytes in it. */
  #offset = 0;
  #length = 0;
  /** The thread's first message says that it has started. */
  #unanswered = 1;
  #digest: Uint8Array = new Uint8Array();
  #failure: Error | undefined;
  /** The file that the thread reads, for errors. */
  #path: string | undefined;
  #wake = (): void => {};

  private constructor(program: URL) {
    this.#worker = new Worker(program, { workerData: this.#memory.buffer, name: 'sha256' });
    hasThread = true;
    this.#worker.on('message', (digest: Uint8Array | undefined) => {
      this.#unanswered--;
      if (digest !== undefined) this.#digest = digest;
      this.#wake();
    });
    this.#worker.on('error', (error: Error) => {
      if (isSystemError(error) && this.#path !== undefined) error.path ??= this.#path;
      this.#failure ??= error;
    });
    this.#worker.once('exit', () => {
      hasThread = false;
      this.#failure ??= new Error('the thread for the hash has ended');
      this.#wake();
    });
  }

  static async start(program: URL): Promise<Sha256Thread> {
    const thread = new Sha256Thread(program);
    await thread.#answered(0);
    return thread;
  }

  async update(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + SLOT_BYTES - this.#length);
      const start = this.#offset + this.#length;
      // `set` copies into shared memory word by word, which takes twice as long.
      this.#memory.fill(part, start, start + part.length);
      this.#length += part.length;
      at += part.length;
      if (this.#length < SLOT_BYTES) continue;
      this.#ask(false);
      await this.#answered(SLOTS - 1);
    }
  }

  /** The thread reads the file by itself, so that this thread has nothing to do for it. */
  async updateFromFile(file: FileHandle, start: number, end: number): Promise<void> {
    const { descriptor } = file;
    if (descriptor === undefined) return readParts(file, start, end, (part) => this.update(part));
    if (this.#length > 0) this.#ask(false);
    this.#path = file.path;
    const question: Sha256Question = {
      descriptor,
      offset: start,
      length: end - start,
      isLast: false,
    };
    this.#worker.postMessage(question);
    this.#unanswered++;
    await this.#answered(SLOTS - 1);
  }

  async digest(): Promise<Buffer> {
    this.#ask(true);
    await this.#answered(0);
    return Buffer.from(this.#digest);
  }

  async close(): Promise<void> {
    await this.#worker.terminate();
  }

  #ask(isLast: boolean): void {
    const question: Sha256Question = { offset: this.#offset, length: this.#length, isLast };
    this.#worker.postMessage(question);
    this.#unanswered++;
    this.#offset = (this.#offset + SLOT_BYTES) % this.#memory.length;
    this.#length = 0;
  }

  /** Waits until at most `left` questions have no answer. */
  async #answered(left: number): Promise<void> {
    while (this.#unanswered > left) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
