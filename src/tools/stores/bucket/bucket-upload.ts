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

/**
 * Uploads an object. A small object takes one request; a larger one is sent in parts as the data is
 * written. The object becomes visible when it is complete. Two parts are held in memory: one is
 * sent while the next is collected.
 */
export class BucketUpload implements UnpublishedFile {
  readonly #bucket: Bucket;
  readonly #request: ObjectRequest;
  readonly #place: string;
  #part = newPart();
  #upload: PartUpload | undefined;
  #sending: Promise<void> = Promise.resolve();
  #bytes = 0;
  #isDone = false;

  /** @param place URL of the object, as shown to users */
  constructor(bucket: Bucket, request: ObjectRequest, place: string) {
    this.#bucket = bucket;
    this.#request = { ...request, retryMillis: request.retryMillis ?? UPLOAD_RETRY_MILLIS };
    this.#place = place;
  }

  async write(chunk: Uint8Array): Promise<void> {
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
    const isConfirmed =
      this.#upload === undefined
        ? await this.#bucket.put(this.#request, collected(this.#part))
        : await this.#finish(this.#upload);
    if (!isConfirmed && !(await this.#isStored())) {
      const reason = 'the service took the file, but has not stored it';
      throw new StoreError(`${this.#place}: ${reason}`, undefined);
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
      throw new StoreError(`${this.#place} is too large for an object`, undefined);
    }
    const part = this.#part;
    this.#part = newPart();
    this.#sending = this.#upload.send(collected(part));
    // If sending fails, the next `#startPart` or `publish` throws the error.
    this.#sending.catch(() => {});
  }

  /** Returns whether the object is known to be stored. */
  async #finish(upload: PartUpload): Promise<boolean> {
    await this.#sending;
    try {
      await upload.finish(collected(this.#part));
      return false;
    } catch (error) {
      // An earlier attempt may have completed the upload although its answer was lost. The service
      // then no longer knows the upload.
      const isUnknown =
        error instanceof ServiceError && (error.status === 404 || error.code === 'NoSuchUpload');
      if (isUnknown && (await this.#isStored())) return true;
      throw error;
    }
  }

  async #isStored(): Promise<boolean> {
    return (await this.#bucket.sizeOf(this.#request)) === this.#bytes;
  }
}

function newPart(): Part {
  return { bytes: Buffer.allocUnsafeSlow(PART_BYTES), size: 0 };
}

function collected({ bytes, size }: Part): Buffer {
  return bytes.subarray(0, size);
}
