import type { Readable } from 'node:stream';
import type { ListObjectsV2Output, ListObjectsV2Request, S3 } from '@aws-sdk/client-s3';
import { IncompleteAnswer, ServiceError, throwDeniedRemoval } from '../bucket/answers.js';
import {
  type Bucket,
  checksumOf,
  type Download,
  type ObjectRequest,
  type Page,
  type PageRequest,
  type PartUpload,
  type Remainder,
} from '../bucket/bucket.js';
import type { Requests } from '../bucket/requests.js';
import { StoreError, unlessRefused } from '../store.js';
import type { S3Credentials } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { encoded } from './s3-transport.js';

/** The statuses with which services say that a file exists, or that someone else is creating it. */
const TAKEN_STATUS = [409, 412];
/** The statuses with which services refuse a condition that they do not support. */
const UNSUPPORTED_STATUS = [400, 405, 501];

/** How many objects are listed to find out whether one of them exists. */
const NEIGHBOURS = 100;

const ARCHIVE_CLASSES = ['GLACIER', 'DEEP_ARCHIVE'];

/** A bucket in Amazon S3 or in a compatible service. */
export class S3Bucket implements Bucket {
  readonly #requests: Requests<S3Credentials, S3>;
  readonly #location: S3Location;

  constructor(requests: Requests<S3Credentials, S3>, location: S3Location) {
    this.#requests = requests;
    this.#location = location;
  }

  async listPage({ prefix: Prefix, size: MaxKeys, token }: PageRequest): Promise<Page> {
    const Bucket = this.#location.bucket;
    const input = { Bucket, Prefix, MaxKeys, Delimiter: '/', ContinuationToken: token };
    const page = await this.#list(input);
    return {
      objects: (page.Contents ?? []).map(
        ({ Key = '', Size = 0, LastModified, ETag, StorageClass = '', RestoreStatus }) => ({
          key: Key,
          bytes: Size,
          version: ETag,
          isArchived: ARCHIVE_CLASSES.includes(StorageClass) && !RestoreStatus?.RestoreExpiryDate,
          ageMillis: this.#requests.ageMillis(LastModified),
        }),
      ),
      prefixes: (page.CommonPrefixes ?? []).flatMap((each) => each.Prefix ?? []),
      next: page.NextContinuationToken,
      isTruncated: page.IsTruncated,
    };
  }

  /**
   * Lists a page, and finds out which of its archived objects can be read. An object that was
   * brought back from Glacier keeps its storage class, and a listing says that it is back only if
   * asked for `RestoreStatus`. Compatible services may refuse that, so it is asked only for a page
   * that has archived objects.
   */
  async #list(input: ListObjectsV2Request): Promise<ListObjectsV2Output> {
    const page = await this.#requests.run({}, (sdk) => sdk.listObjectsV2(input));
    const classes = (page.Contents ?? []).map(({ StorageClass = '' }) => StorageClass);
    if (!classes.some((name) => ARCHIVE_CLASSES.includes(name))) return page;
    try {
      return await this.#requests.run({}, (sdk) =>
        sdk.listObjectsV2({ ...input, OptionalObjectAttributes: ['RestoreStatus'] }),
      );
    } catch (error) {
      if (error instanceof ServiceError && !error.isTemporary) return page;
      throw error;
    }
  }

  async sizeOf(request: ObjectRequest): Promise<number | undefined> {
    const input = this.#object(request.key);
    try {
      return (await this.#requests.run(request, (sdk) => sdk.headObject(input))).ContentLength ?? 0;
    } catch (error) {
      if (!(error instanceof ServiceError && error.concernsCredentials)) return unlessAbsent(error);
      // The response to HEAD has no body, and so gives no reason. Repeat the request as a GET,
      // which is refused in the same way but says why, and finds out whether the object is missing.
      const reason = await this.download(request.key).then(
        ({ body }) => void body.destroy(),
        (refusal: unknown) => refusal,
      );
      if (reason instanceof StoreError && reason.isMissing) return undefined;
      throw reason instanceof ServiceError && reason.status === error.status ? reason : error;
    }
  }

  async download(key: string, remainder?: Remainder): Promise<Download> {
    const input = {
      ...this.#object(key),
      IfMatch: remainder?.version,
      Range: remainder?.from ? `bytes=${remainder.from}-` : undefined,
    };
    const answer = await this.#requests
      .run({ key }, (sdk) => sdk.getObject(input))
      .catch(async (error: unknown) => {
        const isDenial = error instanceof ServiceError && error.code === 'AccessDenied';
        if (!isDenial || !(await this.#isUnlisted(key))) throw error;
        throw new StoreError(`${this.#location.title}/${key}: no such file`, error, 'missing');
      });
    const { Body, ContentLength: bytes, ETag: version, ContentRange: range } = answer;
    return { body: Body as Readable, bytes, version, range };
  }

  /**
   * Whether a listing proves that an object does not exist. A service may answer 403 in place of 404
   * unless the access key may list the whole bucket. This lists with the store's own prefix, which
   * may be the only one that is allowed, and begins just before the object.
   */
  async #isUnlisted(key: string): Promise<boolean> {
    const { bucket: Bucket, prefix: Prefix } = this.#location;
    const StartAfter = key.replace(/.$/su, '');
    const input = { Bucket, Prefix, Delimiter: '/', StartAfter, MaxKeys: NEIGHBOURS };
    const page = await this.#requests
      .run({}, (sdk) => sdk.listObjectsV2(input))
      .catch(unlessRefused);
    if (page === undefined) return false;
    const order = (page.Contents ?? []).map(({ Key = '' }) =>
      Buffer.from(Key).compare(Buffer.from(key)),
    );
    const isLastPage = page.IsTruncated !== true && !page.NextContinuationToken;
    return !order.includes(0) && (isLastPage || order.includes(1));
  }

  /**
   * Creates the file with a conditional request, which Amazon and most other services support. Some
   * services ignore the condition, so this first checks whether the file exists.
   */
  async createExclusively(key: string): Promise<boolean> {
    if ((await this.sizeOf({ key })) !== undefined) return false;
    const input = { ...this.#newObject(key), ...bodyOf(Buffer.alloc(0)) };
    try {
      await this.#requests.run({ key }, (sdk) => sdk.putObject({ ...input, IfNoneMatch: '*' }));
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      const { status, code } = error;
      if (TAKEN_STATUS.includes(status)) return false;
      // The service may not support the condition, so repeat the request without it. If the status
      // had another cause, that second request fails too, and reports the cause.
      if (!UNSUPPORTED_STATUS.includes(status) && code !== 'NotImplemented') throw error;
      await this.#requests.run({ key }, (sdk) => sdk.putObject(input));
    }
    return true;
  }

  async put(request: ObjectRequest, content: Uint8Array): Promise<boolean> {
    const input = { ...this.#newObject(request.key), ...bodyOf(content) };
    return Boolean((await this.#requests.run(request, (sdk) => sdk.putObject(input))).ETag);
  }

  async beginUpload(request: ObjectRequest): Promise<PartUpload> {
    const { key, signal } = request;
    const { UploadId } = await this.#requests.run(request, (sdk) =>
      sdk.createMultipartUpload(this.#newObject(key)),
    );
    const upload = { ...this.#object(key), UploadId };
    const Parts: { ETag: string; PartNumber: number }[] = [];
    const send = async (part: Uint8Array): Promise<void> => {
      const PartNumber = Parts.length + 1;
      const input = { ...upload, PartNumber, ...bodyOf(part) };
      await this.#requests.run(request, async (sdk) => {
        const { ETag } = await sdk.uploadPart(input, signal && { abortSignal: signal });
        if (!ETag) throw new IncompleteAnswer(`the service did not confirm part ${PartNumber}`);
        Parts.push({ ETag, PartNumber });
      });
    };
    return {
      send,
      finish: async (lastPart) => {
        await send(lastPart);
        const input = { ...upload, MultipartUpload: { Parts } };
        await this.#requests.run(request, (sdk) => sdk.completeMultipartUpload(input));
      },
      abort: async () => {
        await this.#requests.run({ key }, (sdk) => sdk.abortMultipartUpload(upload));
      },
    };
  }

  async copy(from: string, to: string): Promise<void> {
    const CopySource = `/${this.#location.bucket}/${from.split('/').map(encoded).join('/')}`;
    const input = { ...this.#newObject(to), CopySource };
    await this.#requests.run({ key: to }, (sdk) => sdk.copyObject(input));
  }

  async remove(key: string): Promise<void> {
    const input = this.#object(key);
    await this.#requests
      .run({ key }, (sdk) => sdk.deleteObject(input))
      .catch(unlessAbsent)
      .catch((error: unknown) => throwDeniedRemoval(error, () => this.#isLocked(key)));
  }

  async #isLocked(key: string): Promise<boolean> {
    const head = await this.#requests.run({ key }, (sdk) => sdk.headObject(this.#object(key)));
    // In a bucket with versions, a removal only adds a delete marker, which a lock does not
    // prevent. So there the refusal must have another cause than a lock.
    if (head.VersionId !== undefined && head.VersionId !== 'null') return false;
    const millisSinceEnd = this.#requests.ageMillis(head.ObjectLockRetainUntilDate) ?? 0;
    return head.ObjectLockLegalHoldStatus === 'ON' || millisSinceEnd < 0;
  }

  /** Does nothing if the service cannot list uploads, or if the access key may not list them. */
  async removeUploads(
    Prefix: string,
    isAbandoned: (key: string, ageMillis: number) => boolean,
  ): Promise<void> {
    const Bucket = this.#location.bucket;
    const answer = await this.#requests
      .run({ retryMillis: 0 }, (sdk) => sdk.listMultipartUploads({ Bucket, Prefix }))
      .catch(unlessRefused);
    for (const { Key = '', UploadId, Initiated } of answer?.Uploads ?? []) {
      if (!isAbandoned(Key, this.#requests.ageMillis(Initiated) ?? 0)) continue;
      await this.#requests
        .run({ key: Key }, (sdk) => sdk.abortMultipartUpload({ Bucket, Key, UploadId }))
        .catch(unlessRefused);
    }
  }

  pause(failures: number): Promise<void> {
    return this.#requests.pause(failures);
  }

  #object(Key: string) {
    return { Bucket: this.#location.bucket, Key };
  }

  #newObject(key: string) {
    return { ...this.#object(key), ...this.#location.encryption };
  }
}

/**
 * Ignores an error which says that the object does not exist, and throws any other. It goes by the
 * status 404, because compatible services have their own codes for this.
 */
function unlessAbsent(error: unknown): undefined {
  const isNotFound = error instanceof ServiceError && error.status === 404;
  if (isNotFound && error.code !== 'NoSuchBucket') return undefined;
  throw error;
}

/** Returns the parameters for content. A bucket with Object Lock requires the checksum. */
function bodyOf(Body: Uint8Array) {
  return { Body, ContentMD5: checksumOf(Body)?.toString('base64') };
}
