import { createHash, getFips } from 'node:crypto';
import type { S3 } from '@aws-sdk/client-s3';
import { StoreError, type UnpublishedFile } from '../store.js';
import type { S3Client } from './s3-client.js';
import { IncompleteAnswer, S3Error } from './s3-errors.js';
import type { S3Location } from './s3-location.js';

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
      this.#part.size += piece.length;
      this.#bytes += piece.length;
      at += piece.length;
    }
  }

  async publish(): Promise<void> {
    if (this.#uploadId === undefined) {
      await this.#put();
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
    const input = { ...this.#object(), UploadId: this.#uploadId };
    // If the service cannot be reached, S3Store.prepare removes the parts later.
    await client
      .request({ key }, (sdk) => sdk.abortMultipartUpload(input))
      .catch((error: unknown) => {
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

  async #put(): Promise<void> {
    const { encryption } = this.#options.location;
    const input = { ...this.#object(), ...encryption, ...bodyOf(collected(this.#part)) };
    const { ETag } = await this.#request((sdk) => sdk.putObject(input));
    if (!ETag) await this.#requireStored();
  }

  async #begin(): Promise<string> {
    const input = { ...this.#object(), ...this.#options.location.encryption };
    const { UploadId = '' } = await this.#request((sdk) => sdk.createMultipartUpload(input));
    return UploadId;
  }

  async #sendPart(UploadId: string, part: Part): Promise<void> {
    const { signal } = this.#options;
    const PartNumber = this.#tags.length + 1;
    const input = { ...this.#object(), UploadId, PartNumber, ...bodyOf(collected(part)) };
    const tag = await this.#request(async (sdk) => {
      // The signal may abort this request, because a part does not make the object visible. Others
      // run to their end: the service might carry them out after the caller has cleaned up.
      const { ETag } = await sdk.uploadPart(input, signal && { abortSignal: signal });
      if (!ETag) throw new IncompleteAnswer(`the service did not confirm part ${PartNumber}`);
      return ETag;
    });
    this.#tags.push(tag);
  }

  async #complete(UploadId: string): Promise<void> {
    const Parts = this.#tags.map((ETag, index) => ({ ETag, PartNumber: index + 1 }));
    const input = { ...this.#object(), UploadId, MultipartUpload: { Parts } };
    try {
      await this.#request((sdk) => sdk.completeMultipartUpload(input));
    } catch (error) {
      // An earlier attempt may have completed the upload although its answer was lost. The service
      // then no longer knows the upload.
      const isUnknown = error instanceof S3Error && error.code === 'NoSuchUpload';
      if (isUnknown && (await this.#isStored())) return;
      throw error;
    }
    await this.#requireStored();
  }

  async #requireStored(): Promise<void> {
    if (await this.#isStored()) return;
    const place = `s3://${this.#options.location.bucket}/${this.#options.key}`;
    throw new StoreError(`${place}: the service took the file, but has not stored it`, undefined);
  }

  async #isStored(): Promise<boolean> {
    return (await this.#options.client.sizeOf(this.#limits())) === this.#bytes;
  }

  #request<T>(call: (sdk: S3) => Promise<T>): Promise<T> {
    return this.#options.client.request(this.#limits(), call);
  }

  #limits() {
    const { key, signal, retryMillis = UPLOAD_RETRY_MILLIS } = this.#options;
    return { key, signal, retryMillis };
  }

  #object() {
    return { Bucket: this.#options.location.bucket, Key: this.#options.key };
  }
}

/**
 * Returns the parameters for the content of an object or a part. A bucket with Object Lock requires
 * a checksum, and Content-MD5 is the only one that all services accept. FIPS mode has no MD5.
 */
export function bodyOf(Body: Uint8Array): { Body: Uint8Array; ContentMD5?: string } {
  if (getFips() === 1) return { Body };
  return { Body, ContentMD5: createHash('md5').update(Body).digest('base64') };
}

function newPart(): Part {
  return { bytes: Buffer.allocUnsafeSlow(PART_BYTES), size: 0 };
}

function collected({ bytes, size }: Part): Buffer {
  return bytes.subarray(0, size);
}
