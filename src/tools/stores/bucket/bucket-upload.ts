import { createHash } from 'node:crypto';
import { MINUTE } from '../../../base/period.js';
import { StoreError, type UnpublishedFile, unlessRefused } from '../store.js';
import { ServiceError } from './answers.js';
import type { Bucket, ObjectRequest, PartUpload } from './bucket.js';

/**
 * The size of every part of an upload but the last. It is fixed because some services require parts
 * of equal size, and it must be at least 5 MiB for all services to accept it.
 */
const PART_BYTES = 8 * 1024 * 1024;
/** The highest number of parts that services accept. This limits a file to 78 GiB. */
const MAX_PARTS = 10_000;
/**
 * How long an upload retries a request after the connection was lost. If it gives up, everything
 * must be sent again.
 */
const UPLOAD_RETRY_MILLIS = 2 * MINUTE;

/** A part of the file that is being collected or sent. */
interface Part {
  readonly bytes: Buffer;
  size: number;
}

/** The object that an upload creates. */
export interface UploadTarget {
  /** Its URL, as shown to users. */
  readonly place: string;
  /** Whether it is there, with this SHA-256 in hexadecimal. False if that cannot be found out. */
  hasContent(sha256: string): Promise<boolean>;
}

/**
 * Uploads an object. A small object takes one request; a larger one is sent in parts as the data is
 * written. The object becomes visible when it is complete. Two parts are held in memory: one is
 * sent while the next is collected.
 */
export class BucketUpload implements UnpublishedFile {
  readonly #bucket: Bucket;
  readonly #request: ObjectRequest;
  readonly #target: UploadTarget;
  readonly #hash = createHash('sha256');
  #part = newPart();
  #upload: PartUpload | undefined;
  #sending: Promise<void> = Promise.resolve();
  #bytes = 0;
  #isDone = false;

  constructor(bucket: Bucket, request: ObjectRequest, target: UploadTarget) {
    this.#bucket = bucket;
    this.#request = { ...request, retryMillis: request.retryMillis ?? UPLOAD_RETRY_MILLIS };
    this.#target = target;
  }

  async write(chunk: Uint8Array): Promise<void> {
    this.#hash.update(chunk);
    for (let at = 0; at < chunk.length;) {
      if (this.#part.size === PART_BYTES) await this.#startPart();
      const fitting = chunk.subarray(at, at + PART_BYTES - this.#part.size);
      this.#part.bytes.set(fitting, this.#part.size);
      this.#part.size += fitting.length;
      this.#bytes += fitting.length;
      at += fitting.length;
    }
  }

  async publish(): Promise<void> {
    await this.#sending;
    try {
      await this.#complete();
    } catch (error) {
      // An earlier attempt may have stored the object although its answer was lost. A locked bucket
      // then refuses to replace it, and any service may have forgotten the upload. The size would
      // not tell this object from an older one, such as a manifest with another date.
      const isRefusal = error instanceof ServiceError && !error.isTemporary;
      if (!isRefusal || !(await this.#target.hasContent(this.#hash.digest('hex')))) throw error;
    }
    this.#isDone = true;
  }

  async discard(): Promise<void> {
    if (this.#isDone || this.#upload === undefined) return;
    this.#isDone = true;
    await this.#sending.catch(() => {});
    // A failure to abort is ignored. The parts that were sent are then removed later, either by the
    // service itself or by `BucketStore.prepare`.
    await this.#upload.abort().catch(unlessRefused);
  }

  /** Waits for the part that is being sent, then starts to send the collected part. */
  async #startPart(): Promise<void> {
    this.#upload ??= await this.#bucket.beginUpload(this.#request);
    await this.#sending;
    if (this.#bytes === MAX_PARTS * PART_BYTES) {
      throw new StoreError(`${this.#target.place} is too large for an object`, undefined);
    }
    const part = this.#part;
    this.#part = newPart();
    this.#sending = this.#upload.send(collected(part));
    // If sending fails, the next `#startPart` or `publish` throws the error.
    this.#sending.catch(() => {});
  }

  /** Sends the last request, which makes the object visible. */
  async #complete(): Promise<void> {
    const rest = collected(this.#part);
    if (this.#upload !== undefined) await this.#upload.finish(rest);
    else if (await this.#bucket.put(this.#request, rest)) return;
    if ((await this.#bucket.sizeOf(this.#request)) === this.#bytes) return;
    const reason = 'the service took the file, but has not stored it';
    throw new StoreError(`${this.#target.place}: ${reason}`, undefined);
  }
}

function newPart(): Part {
  return { bytes: Buffer.allocUnsafeSlow(PART_BYTES), size: 0 };
}

function collected({ bytes, size }: Part): Buffer {
  return bytes.subarray(0, size);
}
