import {
  ABANDONED_MILLIS,
  type ClaimFiles,
  Claims,
  publishedFiles,
  type StoreEntry,
} from '../claims.js';
import {
  type BackupStore,
  type Claim,
  type StoredFile,
  StoreError,
  type UnpublishedFile,
} from '../store.js';
import { encodedKey, type S3Client } from './s3-client.js';
import { S3Error } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { S3Upload } from './s3-upload.js';
import { elements, elementText } from './xml.js';

/** A read fails after this many consecutive attempts to resume it have received no data. */
const MAX_RESUMES = 10;
/** Matches the file names of backups and of their segments. */
const BACKUP_FILE = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z\.[^/]+$/;

export interface S3StoreOptions {
  readonly client: S3Client;
  readonly location: S3Location;
  /** Returns the path of a new temporary file on this machine. */
  readonly temporaryPath: (name: string) => string;
  /** How long an upload is retried after a lost connection. */
  readonly uploadRetryMillis?: number | undefined;
  /** Age at which unfinished uploads and claims count as left behind by killed processes. */
  readonly abandonedMillis?: number | undefined;
}

/** Stores backups in a bucket. Several processes can use it at the same time. */
export class S3Store implements BackupStore, ClaimFiles {
  readonly #options: S3StoreOptions;
  readonly #client: S3Client;
  readonly #claims: Claims;

  constructor(options: S3StoreOptions) {
    this.#options = options;
    this.#client = options.client;
    this.#claims = new Claims(this, options.abandonedMillis);
  }

  async prepare(): Promise<void> {
    await this.#claims.removeAbandoned(await this.entries());
    await this.#removeAbandonedParts();
  }

  claim(backup: string): Promise<Claim | undefined> {
    return this.#claims.claim(backup);
  }

  removeBackup(backup: string): Promise<void> {
    return this.#claims.removeBackup(backup);
  }

  async list(): Promise<readonly StoredFile[]> {
    return publishedFiles(await this.entries());
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    const key = this.#key(name);
    let at = 0;
    let tag: string | undefined;
    for (let failures = 0; ; failures++) {
      // When resuming, the ETag ensures that the remaining bytes come from the same object version.
      const headers = tag === undefined ? {} : { range: `bytes=${at}-`, 'if-match': tag };
      const response = await this.#client.open({ method: 'GET', key, headers });
      if (tag !== undefined && response.status !== 206) {
        await response.body?.cancel();
        throw new StoreError(`${this.locate(name)}: the connection was lost`, undefined);
      }
      tag = response.headers.get('etag') ?? undefined;
      const chunks = response.body?.values() ?? [];
      try {
        for await (const chunk of received(chunks)) {
          at += chunk.length;
          failures = 0;
          yield chunk;
        }
        return;
      } catch (error) {
        if (!(error instanceof ConnectionLost)) throw error;
        if (tag === undefined || failures === MAX_RESUMES) {
          throw new StoreError(`${this.locate(name)}: the connection was lost`, error.cause);
        }
      }
      await this.#client.pause(failures, undefined);
    }
  }

  async create(name: string, signal?: AbortSignal): Promise<UnpublishedFile> {
    const { client, location, uploadRetryMillis: retryMillis } = this.#options;
    return new S3Upload({ client, location, key: this.#key(name), retryMillis, signal });
  }

  /** Makes a server-side copy. Some services refuse to copy objects larger than 5 GB. */
  async duplicate({ name }: { readonly name: string }, to: string): Promise<boolean> {
    const { bucket, encryption } = this.#options.location;
    const source = `/${bucket}/${encodedKey(this.#key(name))}`;
    const headers = { ...encryption, 'x-amz-copy-source': source };
    try {
      await this.#client.request({ method: 'PUT', key: this.#key(to), headers });
      return true;
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    await this.#client.request({ method: 'DELETE', key: this.#key(name) }).catch(unlessMissing);
  }

  locate(name: string): string {
    return `s3://${this.#options.location.bucket}/${this.#key(name)}`;
  }

  temporaryPath(name: string): string {
    return this.#options.temporaryPath(name);
  }

  async entries(): Promise<readonly StoreEntry[]> {
    const { prefix } = this.#options.location;
    const entries: StoreEntry[] = [];
    for (let token: string | undefined; ; ) {
      const continuation = token === undefined ? {} : { 'continuation-token': token };
      const query = { 'list-type': '2', delimiter: '/', prefix, ...continuation };
      const { body, headers } = await this.#client.request({ method: 'GET', query });
      for (const content of elements(body, 'Contents')) {
        const name = elementText(content, 'Key').slice(prefix.length);
        if (name === '') continue;
        const bytes = Number(elementText(content, 'Size'));
        entries.push({
          name,
          bytes,
          ageMillis: age(elementText(content, 'LastModified'), headers),
        });
      }
      token = elementText(body, 'NextContinuationToken') || undefined;
      if (token === undefined) return entries;
    }
  }

  /**
   * Creates the file with a conditional request, which Amazon and most other services support. Some
   * services ignore the condition, so this first checks whether the file exists.
   */
  async createExclusively(name: string): Promise<boolean> {
    const key = this.#key(name);
    const existing = await this.#client.request({ method: 'HEAD', key }).catch(unlessMissing);
    if (existing !== undefined) return false;
    const { encryption } = this.#options.location;
    const put = { method: 'PUT', key, body: new Uint8Array() } as const;
    try {
      await this.#client.request({ ...put, headers: { ...encryption, 'if-none-match': '*' } });
    } catch (error) {
      if (!(error instanceof S3Error)) throw error;
      if (error.status === 412 || error.status === 409) return false;
      if (error.status !== 501) throw error;
      await this.#client.request({ ...put, headers: { ...encryption } });
    }
    return true;
  }

  /**
   * Removes the parts of uploads that killed processes did not finish. Does nothing if the service
   * cannot list uploads, or if the access key may not list them.
   */
  async #removeAbandonedParts(): Promise<void> {
    const { location, abandonedMillis = ABANDONED_MILLIS } = this.#options;
    const { prefix } = location;
    const query = { uploads: '', prefix };
    const answer = await this.#client.request({ method: 'GET', query }).catch((error: unknown) => {
      if (error instanceof S3Error) return undefined;
      throw error;
    });
    if (answer === undefined) return;
    for (const upload of elements(answer.body, 'Upload')) {
      const key = elementText(upload, 'Key');
      const isOurs = BACKUP_FILE.test(key.slice(prefix.length));
      const ageMillis = age(elementText(upload, 'Initiated'), answer.headers) ?? 0;
      if (!isOurs || ageMillis < abandonedMillis) continue;
      const uploadId = elementText(upload, 'UploadId');
      await this.#client
        .request({ method: 'DELETE', key, query: { uploadId } })
        .catch((error: unknown) => {
          if (!(error instanceof S3Error)) throw error;
        });
    }
  }

  #key(name: string): string {
    return this.#options.location.prefix + name;
  }
}

/** Reading the response body failed. `cause` holds the original error. */
class ConnectionLost extends Error {
  override readonly name = 'ConnectionLost';
}

/**
 * Yields the chunks. Wraps read errors in ConnectionLost, to tell them from the caller's errors.
 */
async function* received(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks;
  } catch (error) {
    throw new ConnectionLost('', { cause: error });
  }
}

/**
 * Returns the age by the service's clock, or undefined if the response does not include the current
 * time.
 */
function age(time: string, headers: Headers): number | undefined {
  const millis = Date.parse(headers.get('date') ?? '') - Date.parse(time);
  return Number.isNaN(millis) ? undefined : millis;
}

function unlessMissing(error: unknown): undefined {
  if (error instanceof S3Error && error.status === 404 && error.code !== 'NoSuchBucket') {
    return undefined;
  }
  throw error;
}
