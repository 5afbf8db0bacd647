import type { Readable } from 'node:stream';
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
import type { S3Client } from './s3-client.js';
import { S3Error, unlessMissing } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { bodyOf, S3Upload } from './s3-upload.js';

/** How many levels {@link nearbyPrefixes} goes up. */
const MAX_PARENTS = 4;

/** A read fails after this many consecutive attempts to resume it have received no data. */
const MAX_RESUMES = 3;

/** The statuses with which services say that a file exists, or that someone else is creating it. */
const TAKEN_STATUS = [409, 412];
/** The statuses with which services refuse a condition that they do not support. */
const UNSUPPORTED_STATUS = [400, 405, 501];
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

  read(name: string): AsyncGenerator<Uint8Array> {
    return download(this.#client, this.#object(name));
  }

  nearby(): Promise<readonly string[]> {
    return nearbyPrefixes(this.#client, this.#options.location);
  }

  async create(name: string, signal?: AbortSignal): Promise<UnpublishedFile> {
    const { client, location, uploadRetryMillis: retryMillis } = this.#options;
    return new S3Upload({ client, location, key: this.#key(name), retryMillis, signal });
  }

  /** Makes a server-side copy. Some services refuse to copy objects larger than 5 GB. */
  async duplicate({ name }: { readonly name: string }, to: string): Promise<boolean> {
    const { bucket, encryption } = this.#options.location;
    const source = this.#key(name);
    const key = this.#key(to);
    const CopySource = `/${bucket}/${source.split('/').map(encoded).join('/')}`;
    const input = { ...this.#object(to), ...encryption, CopySource };
    try {
      const bytes = await this.#client.sizeOf({ key: source });
      if (bytes === undefined) return false;
      await this.#client.request({ key }, (sdk) => sdk.copyObject(input));
      return (await this.#client.sizeOf({ key })) === bytes;
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    const input = this.#object(name);
    await this.#client
      .request({ key: input.Key }, (sdk) => sdk.deleteObject(input))
      .catch(unlessMissing);
  }

  locate(name: string): string {
    return `s3://${this.#options.location.bucket}/${this.#key(name)}`;
  }

  temporaryPath(name: string): string {
    return this.#options.temporaryPath(name);
  }

  entries(): Promise<readonly StoreEntry[]> {
    return listObjects(this.#client, this.#options.location);
  }

  /**
   * Creates the file with a conditional request, which Amazon and most other services support. Some
   * services ignore the condition, so this first checks whether the file exists.
   */
  async createExclusively(name: string): Promise<boolean> {
    const key = this.#key(name);
    if ((await this.#client.sizeOf({ key })) !== undefined) return false;
    const { encryption } = this.#options.location;
    const input = { ...this.#object(name), ...encryption, ...bodyOf(Buffer.alloc(0)) };
    try {
      await this.#client.request({ key }, (sdk) => sdk.putObject({ ...input, IfNoneMatch: '*' }));
    } catch (error) {
      if (!(error instanceof S3Error)) throw error;
      if (TAKEN_STATUS.includes(error.status)) return false;
      // If the refusal has another cause, the plain request reports it.
      if (!UNSUPPORTED_STATUS.includes(error.status) && error.code !== 'NotImplemented')
        throw error;
      await this.#client.request({ key }, (sdk) => sdk.putObject(input));
    }
    return true;
  }

  /**
   * Removes the parts of uploads that killed processes did not finish. Does nothing if the service
   * cannot list uploads, or if the access key may not list them.
   */
  async #removeAbandonedParts(): Promise<void> {
    const { location, abandonedMillis = ABANDONED_MILLIS } = this.#options;
    const { bucket: Bucket, prefix: Prefix } = location;
    const answer = await this.#client
      .request({ retryMillis: 0 }, (sdk) => sdk.listMultipartUploads({ Bucket, Prefix }))
      .catch(unlessRefused);
    for (const { Key = '', UploadId, Initiated } of answer?.Uploads ?? []) {
      const isOurs = BACKUP_FILE.test(Key.slice(Prefix.length));
      if (!isOurs || (this.#client.ageMillis(Initiated) ?? 0) < abandonedMillis) continue;
      await this.#client
        .request({ key: Key }, (sdk) => sdk.abortMultipartUpload({ Bucket, Key, UploadId }))
        .catch(unlessRefused);
    }
  }

  #key(name: string): string {
    return this.#options.location.prefix + name;
  }

  #object(name: string) {
    return { Bucket: this.#options.location.bucket, Key: this.#key(name) };
  }
}

/** A failed cleanup must not prevent a backup. The next backup tries again. */
function unlessRefused(error: unknown): undefined {
  if (error instanceof StoreError) return undefined;
  throw error;
}

/** Percent-encodes the same characters as the signature algorithm. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/**
 * Yields the content of an object, and resumes after a lost or stalled connection.
 * @throws StoreError
 */
async function* download(
  client: S3Client,
  object: { readonly Bucket: string; readonly Key: string },
): AsyncGenerator<Uint8Array> {
  const { Bucket: bucket, Key: key } = object;
  const lost = (cause: unknown) =>
    new StoreError(`s3://${bucket}/${key}: the connection was lost`, cause);
  let answer = await client.request({ key }, (sdk) => sdk.getObject(object));
  const { ETag: tag, ContentLength: length } = answer;
  let at = 0;
  for (let failures = 0; ; failures++) {
    let problem: unknown;
    try {
      for await (const chunk of answer.Body as Readable) {
        at += chunk.length;
        failures = 0;
        yield chunk;
      }
    } catch (error) {
      problem = error;
    }
    // Without a length, an answer that was cut off can look complete.
    const size = length ?? (await client.sizeOf({ key }));
    if (size !== undefined && at >= size && (problem === undefined || size > 0)) return;
    if (tag === undefined || failures === MAX_RESUMES) throw lost(problem);
    await client.pause(failures);
    // The ETag ensures that the remaining bytes come from the same version of the object.
    const rest = { ...object, IfMatch: tag, ...(at > 0 && { Range: `bytes=${at}-` }) };
    answer = await client.request({ key }, (sdk) => sdk.getObject(rest));
    if (at > 0 && !answer.ContentRange?.startsWith(`bytes ${at}-`)) {
      (answer.Body as Readable).destroy();
      throw lost(problem);
    }
  }
}

/**
 * Returns all objects directly below the prefix.
 * @throws StoreError, also if the listing is incomplete
 */
async function listObjects(
  client: S3Client,
  { bucket, prefix }: S3Location,
): Promise<readonly StoreEntry[]> {
  const entries: StoreEntry[] = [];
  const tokens = new Set<string>();
  for (let token: string | undefined; ; ) {
    const page = await listPage(client, bucket, prefix, token);
    for (const { Key = '', Size = 0, LastModified } of page.Contents ?? []) {
      const name = Key.slice(prefix.length);
      if (name === '' || name.includes('/')) continue;
      entries.push({ name, bytes: Size, ageMillis: client.ageMillis(LastModified) });
    }
    token = page.NextContinuationToken || undefined;
    if (token === undefined && page.IsTruncated !== true) return entries;
    if (token === undefined || tokens.has(token)) {
      const reason = 'the service lists only some of the files, and not how to get the others';
      throw new StoreError(`s3://${bucket}/${prefix}: ${reason}`, undefined);
    }
    tokens.add(token);
  }
}

/** Returns the URLs of the prefixes in this prefix, or else in the closest parent that has some. */
async function nearbyPrefixes(
  client: S3Client,
  { bucket, prefix }: S3Location,
): Promise<readonly string[]> {
  for (let parent = prefix, level = 0; level <= MAX_PARENTS; level++) {
    const { CommonPrefixes = [] } = await listPage(client, bucket, parent, undefined);
    const others = CommonPrefixes.flatMap(({ Prefix = prefix }) =>
      Prefix === prefix ? [] : [`s3://${bucket}/${Prefix.slice(0, -1)}`],
    );
    if (others.length > 0 || parent === '') return others;
    parent = parent.replace(/[^/]*\/$/, '');
  }
  return [];
}

function listPage(client: S3Client, Bucket: string, Prefix: string, token: string | undefined) {
  const input = { Bucket, Prefix, Delimiter: '/', ContinuationToken: token };
  return client.request({}, (sdk) => sdk.listObjectsV2(input));
}
