import { createHash, type Hash } from 'node:crypto';
import { StoreError, type UnpublishedFile } from '../store.js';
import type { S3Client } from './s3-client.js';
import { S3Error } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { elementText } from './xml.js';

/**
 * Some services require parts of equal size. The smallest size that all services accept is 5 MiB.
 */
const PART_BYTES = 8 * 1024 * 1024;
/** The highest number of parts that services accept. This limits a file to 78 GiB. */
const MAX_PARTS = 10_000;
/**
 * How long an upload retries a request after the connection was lost. If it gives up, everything
 * must be sent again.
 */
const UPLOAD_RETRY_MILLIS = 2 * 60 * 1000;

export interface S3UploadOptions {
  readonly client: S3Client;
  readonly key: string;
  readonly location: S3Location;
  readonly retryMillis?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A part of the file that is being collected or sent. */
interface Part {
  readonly bytes: Buffer;
  readonly hash: Hash;
  size: number;
}

/**
 * Uploads an object. A small object takes one request; a larger one is sent in parts as the data is
 * written. The object becomes visible when it is complete. Two parts are held in memory: one is
 * sent while the next is collected.
 */
export class S3Upload implements UnpublishedFile {
  readonly #options: S3UploadOptions;
  readonly #tags: string[] = [];
  #part = newPart();
  #uploadId: string | undefined;
  #sending: Promise<void> = Promise.resolve();
  #bytes = 0;
  #isDone = false;

  constructor(options: S3UploadOptions) {
    this.#options = options;
  }

  async write(chunk: Uint8Array): Promise<void> {
    for (let at = 0; at < chunk.length; ) {
      if (this.#part.size === PART_BYTES) await this.#startPart();
      const piece = chunk.subarray(at, at + PART_BYTES - this.#part.size);
      this.#part.bytes.set(piece, this.#part.size);
      this.#part.hash.update(piece);
      this.#part.size += piece.length;
      this.#bytes += piece.length;
      at += piece.length;
    }
  }

  async publish(): Promise<void> {
    if (this.#uploadId === undefined) {
      const { encryption } = this.#options.location;
      await this.#request('PUT', {}, this.#part, encryption);
    } else {
      await this.#startPart();
      await this.#sending;
      await this.#complete(this.#uploadId);
    }
    this.#isDone = true;
  }

  async discard(): Promise<void> {
    if (this.#isDone || this.#uploadId === undefined) return;
    this.#isDone = true;
    await this.#sending.catch(() => {});
    const { client, key } = this.#options;
    const query = { uploadId: this.#uploadId };
    // If the service cannot be reached, S3Store.prepare removes the parts later.
    await client.request({ method: 'DELETE', key, query }).catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
    });
  }

  /** Waits for the part that is being sent, then starts to send the collected part. */
  async #startPart(): Promise<void> {
    this.#uploadId ??= await this.#begin();
    await this.#sending;
    if (this.#tags.length === MAX_PARTS) {
      throw new StoreError(`${this.#options.key} is too large for an object`, undefined);
    }
    const part = this.#part;
    this.#part = newPart();
    this.#sending = this.#sendPart(this.#uploadId, part);
    // If sending fails, the next `#startPart` or `publish` throws the error.
    this.#sending.catch(() => {});
  }

  async #begin(): Promise<string> {
    const { encryption } = this.#options.location;
    const { body } = await this.#request('POST', { uploads: '' }, undefined, encryption);
    return elementText(body, 'UploadId');
  }

  async #sendPart(uploadId: string, part: Part): Promise<void> {
    const partNumber = String(this.#tags.length + 1);
    const { headers } = await this.#request('PUT', { partNumber, uploadId }, part);
    this.#tags.push(headers.get('etag') ?? '');
  }

  async #complete(uploadId: string): Promise<void> {
    const parts = this.#tags.map(
      (tag, index) =>
        `<Part><PartNumber>${index + 1}</PartNumber><ETag>${escaped(tag)}</ETag></Part>`,
    );
    const text = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
    const body = { ...newPart(0), bytes: Buffer.from(text), size: text.length };
    body.hash.update(body.bytes);
    try {
      await this.#request('POST', { uploadId }, body);
    } catch (error) {
      // An earlier attempt may have completed the upload although its answer was lost. The service
      // then no longer knows the upload.
      const isUnknown = error instanceof S3Error && error.code === 'NoSuchUpload';
      if (!isUnknown || !(await this.#isComplete())) throw error;
    }
  }

  async #isComplete(): Promise<boolean> {
    const { headers } = await this.#request('HEAD', {});
    return headers.get('content-length') === String(this.#bytes);
  }

  #request(
    method: 'HEAD' | 'PUT' | 'POST',
    query: Readonly<Record<string, string>>,
    part?: Part,
    headers?: Readonly<Record<string, string>>,
  ) {
    const { client, key, signal, retryMillis = UPLOAD_RETRY_MILLIS } = this.#options;
    return client.request({
      method,
      key,
      query,
      headers,
      body: part?.bytes.subarray(0, part.size),
      bodyHash: part?.hash.copy().digest('hex'),
      retryMillis,
      signal,
      // The signal may abort the upload of a part, because a part does not make the object visible.
      // Other requests run to their end, because some of them publish the object.
      isIndivisible: query.partNumber === undefined,
    });
  }
}

function newPart(bytes = PART_BYTES): Part {
  return { bytes: Buffer.allocUnsafeSlow(bytes), hash: createHash('sha256'), size: 0 };
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}
