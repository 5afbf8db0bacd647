import type { Readable } from 'node:stream';
import type { BlockBlobClient, ContainerClient } from '@azure/storage-blob';
import type { Random } from '../../../base/platform/random/random.js';
import { IncompleteAnswer, ServiceError, unlessMissing } from '../bucket/answers.js';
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
import { StoreError } from '../store.js';
import type { AzureCredentials } from './azure-credentials.js';

/**
 * How many times the status of a pending copy is read again before the copy is aborted. The pauses
 * between the reads grow, and together take up to half a minute.
 */
const MAX_COPY_CHECKS = 9;
/** The codes with which the service says that a blob exists. */
const TAKEN_CODES = ['BlobAlreadyExists', 'ConditionNotMet'];

/** A container in Azure Blob Storage. The service removes unfinished uploads after a week. */
export class AzureBucket implements Bucket {
  readonly #requests: Requests<AzureCredentials, ContainerClient>;
  readonly #random: Random;

  constructor(requests: Requests<AzureCredentials, ContainerClient>, random: Random) {
    this.#requests = requests;
    this.#random = random;
  }

  listPage({ prefix, size, token }: PageRequest): Promise<Page> {
    const settings = { maxPageSize: size, ...(token && { continuationToken: token }) };
    // The SDK prefers Apache Arrow, but only of XML does `azure-client.ts` check that it is whole.
    const options = { prefix, responseFormat: 'Xml' } as const;
    return this.#requests.run({}, async (container) => {
      for await (const page of container.listBlobsByHierarchy('/', options).byPage(settings)) {
        const { blobItems, blobPrefixes = [] } = page.segment;
        return {
          objects: blobItems.map(({ name, properties }) => ({
            key: name,
            bytes: properties.contentLength ?? 0,
            version: properties.etag,
            isArchived: properties.accessTier === 'Archive',
            ageMillis: this.#requests.ageMillis(properties.lastModified),
          })),
          prefixes: blobPrefixes.map(({ name }) => name),
          next: page.continuationToken,
        };
      }
      throw new IncompleteAnswer('the service sent no listing');
    });
  }

  async sizeOf(request: ObjectRequest): Promise<number | undefined> {
    const head = await this.#run(request, (blob) => blob.getProperties()).catch(unlessMissing);
    return head && (head.contentLength ?? 0);
  }

  async download(key: string, remainder?: Remainder): Promise<Download> {
    const options = remainder && { conditions: { ifMatch: remainder.version } };
    const answer = await this.#run({ key }, (blob) =>
      blob.download(remainder?.from, undefined, options),
    );
    const { readableStreamBody, contentLength: bytes, etag: version, contentRange: range } = answer;
    // Without a listener, an error before the caller starts to read would end the process. The
    // caller still gets the error when it reads.
    const body = (readableStreamBody as Readable).on('error', () => {});
    return { body, bytes, version, range };
  }

  async createExclusively(key: string): Promise<boolean> {
    try {
      const options = { conditions: { ifNoneMatch: '*' } };
      await this.#run({ key }, (blob) => blob.upload(Buffer.alloc(0), 0, options));
      return true;
    } catch (error) {
      if (error instanceof ServiceError && TAKEN_CODES.includes(error.code)) return false;
      throw error;
    }
  }

  async put(request: ObjectRequest, content: Uint8Array): Promise<boolean> {
    const blobContentMD5 = checksumOf(content);
    const options = blobContentMD5 && { blobHTTPHeaders: { blobContentMD5 } };
    const { etag } = await this.#run(request, (blob) =>
      blob.upload(content, content.length, options),
    );
    return Boolean(etag);
  }

  async beginUpload(request: ObjectRequest): Promise<PartUpload> {
    // Azure keeps the parts ("blocks") of all uploads to one name together, so each upload gives
    // its blocks a random prefix. All ids of blocks must have the same length.
    const upload = this.#random.bytes(8).toString('hex');
    const blocks: string[] = [];
    const send = async (part: Uint8Array): Promise<void> => {
      const id = btoa(upload + String(blocks.length).padStart(5, '0'));
      const transactionalContentMD5 = checksumOf(part);
      const options = {
        ...(transactionalContentMD5 && { transactionalContentMD5 }),
        ...(request.signal && { abortSignal: request.signal }),
      };
      await this.#run(request, (blob) => blob.stageBlock(id, part, part.length, options));
      blocks.push(id);
    };
    return {
      send,
      finish: async (lastPart) => {
        await send(lastPart);
        await this.#run(request, (blob) => blob.commitBlockList(blocks));
      },
      // Azure has no request that removes the blocks of an unfinished upload. They expire after a
      // week.
      abort: async () => {},
    };
  }

  /**
   * Copies a blob, and waits until the service reports success. The size would not show that,
   * because a copy has the size of its source before it has the content.
   */
  async copy(from: string, key: string): Promise<void> {
    await this.#requests
      .run({ key }, (container) =>
        container.getBlobClient(key).beginCopyFromURL(container.getBlobClient(from).url),
      )
      .catch((error: unknown) => {
        // An attempt whose answer was lost has begun the copy. Until that ends, nothing else can be
        // written to the blob.
        if (!(error instanceof ServiceError && error.code === 'PendingCopyOperation')) throw error;
      });
    for (let checks = 0; ; checks++) {
      const { copyStatus, copyId = '' } = await this.#run({ key }, (blob) => blob.getProperties());
      if (copyStatus === 'success') return;
      if (copyStatus !== 'pending') break;
      if (checks === MAX_COPY_CHECKS) {
        await this.#run({ key }, (blob) => blob.abortCopyFromURL(copyId));
        break;
      }
      await this.pause(checks);
    }
    throw new StoreError(`the service has not copied ${from}`, undefined);
  }

  async remove(key: string): Promise<void> {
    await this.#run({ key }, (blob) => blob.delete()).catch(unlessMissing);
  }

  pause(failures: number): Promise<void> {
    return this.#requests.pause(failures);
  }

  #run<T>(request: ObjectRequest, call: (blob: BlockBlobClient) => Promise<T>): Promise<T> {
    return this.#requests.run(request, (container) =>
      call(container.getBlockBlobClient(request.key)),
    );
  }
}
