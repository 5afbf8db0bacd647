import type { storage_v1 } from '@googleapis/storage';
import {
  IncompleteAnswer,
  jsonIn,
  limitedText,
  noResult,
  ServiceError,
  throwDeniedRemoval,
  unlessMissing,
} from '../bucket/answers.js';
import {
  type Bucket,
  checksumOf,
  type Download,
  newChecksum,
  type ObjectRequest,
  type Page,
  type PageRequest,
  type PartUpload,
  type Remainder,
} from '../bucket/bucket.js';
import { rootOf } from '../bucket/bucket-url.js';
import type { Requests } from '../bucket/requests.js';
import { StoreError } from '../store.js';
import { type GoogleClient, RESUME_INCOMPLETE } from './google-client.js';
import type { GoogleCredentials } from './google-credentials.js';
import type { GoogleLocation } from './google-location.js';

const PRECONDITION_FAILED = 412;
/**
 * The most requests for one copy. Google copies an object to another storage class in steps, each
 * of which takes a request and covers a few hundred megabytes.
 */
const MAX_COPY_STEPS = 1000;

/** A bucket in Google Cloud Storage. The service removes unfinished uploads after a week. */
export class GoogleBucket implements Bucket {
  readonly #requests: Requests<GoogleCredentials, GoogleClient>;
  readonly #location: GoogleLocation;

  constructor(requests: Requests<GoogleCredentials, GoogleClient>, location: GoogleLocation) {
    this.#requests = requests;
    this.#location = location;
  }

  listPage({ prefix, size: maxResults, token }: PageRequest): Promise<Page> {
    const { bucket } = this.#location;
    const input = {
      bucket,
      prefix,
      maxResults,
      delimiter: '/',
      ...(token && { pageToken: token }),
    };
    return this.#requests.run({}, async ({ objects, options }) => {
      const { status, data } = await objects.list(input, options);
      if (data.kind !== 'storage#objects') throw noResult(status);
      return {
        objects: (data.items ?? []).map(({ name, size, timeCreated, generation }) => ({
          key: name ?? '',
          bytes: Number(size ?? 0),
          version: generation ?? undefined,
          ageMillis: this.#requests.ageMillis(timeCreated ? new Date(timeCreated) : undefined),
        })),
        prefixes: data.prefixes ?? [],
        next: data.nextPageToken ?? undefined,
      };
    });
  }

  sizeOf(request: ObjectRequest): Promise<number | undefined> {
    const size = this.#requests.run(request, async ({ objects, options }) => {
      const { status, data } = await objects.get(this.#object(request.key), options);
      if (data.name !== request.key) throw noResult(status);
      return Number(data.size ?? 0);
    });
    return size.catch(unlessMissing);
  }

  async download(key: string, remainder?: Remainder): Promise<Download> {
    const condition = remainder && { ifGenerationMatch: remainder.version };
    const input = { ...this.#object(key), alt: 'media', ...condition };
    const range = remainder?.from ? { range: `bytes=${remainder.from}-` } : {};
    const { data, headers } = await this.#requests.run({ key }, ({ objects, options }) =>
      objects.get(input, { ...options, headers: range, responseType: 'stream' }),
    );
    const length = headers['content-length'];
    return {
      body: data,
      bytes: length === undefined ? undefined : Number(length),
      version: headers['x-goog-generation']?.toString(),
      range: headers['content-range'],
    };
  }

  async createExclusively(key: string): Promise<boolean> {
    try {
      await this.#insert({ key }, Buffer.alloc(0), { ifGenerationMatch: '0' });
      return true;
    } catch (error) {
      if (error instanceof ServiceError && error.status === PRECONDITION_FAILED) return false;
      throw error;
    }
  }

  async put(request: ObjectRequest, content: Uint8Array): Promise<boolean> {
    await this.#insert(request, content, {});
    return true;
  }

  /**
   * Begins a resumable upload. After a lost connection a whole part is simply sent again, because
   * the service skips the bytes that it already has.
   */
  async beginUpload(request: ObjectRequest): Promise<PartUpload> {
    const { key, signal } = request;
    const url = await this.#openSession(request);
    const checksum = newChecksum();
    let sent = 0;
    const rangeOf = ({ length }: Uint8Array, total: number | '*') => ({
      'content-range': `bytes ${sent}-${sent + length - 1}/${total}`,
    });
    return {
      send: async (body) => {
        const put = { url, method: 'PUT', headers: rangeOf(body, '*'), body, signal };
        await this.#requests.run(request, async ({ send }) => {
          const answer = await send(put);
          await limitedText(answer.body);
          const isWhole = answer.headers.range === `bytes=0-${sent + body.length - 1}`;
          if (answer.status === RESUME_INCOMPLETE && isWhole) return;
          throw new IncompleteAnswer(`the service did not confirm the part at byte ${sent}`);
        });
        sent += body.length;
        checksum?.update(body);
      },
      finish: async (body) => {
        const md5 = checksum?.update(body).digest('base64');
        const headers = { ...rangeOf(body, sent + body.length), ...checksumHeader(md5) };
        const stored = await this.#requests.run(request, async ({ send }) => {
          const answer = await send({ url, method: 'PUT', headers, body });
          const object = jsonIn<storage_v1.Schema$Object>(await limitedText(answer.body));
          if (answer.status >= 300 || object?.name !== key) throw noResult(answer.status);
          return object;
        });
        await this.#requireIntact(key, stored, md5);
      },
      // Google confirms a cancelled upload with the status 499, so this rejects even on success.
      // That does no harm: `BucketUpload.discard` ignores the service's errors.
      abort: () =>
        this.#requests.run({ key }, async ({ send }) => {
          await limitedText((await send({ url, method: 'DELETE', headers: {} })).body);
        }),
    };
  }

  async copy(from: string, to: string): Promise<void> {
    const { bucket } = this.#location;
    const source = { sourceBucket: bucket, sourceObject: from };
    const destination = { destinationBucket: bucket, destinationObject: to, requestBody: {} };
    let progress = {};
    for (let steps = 0; steps < MAX_COPY_STEPS; steps++) {
      const { data } = await this.#requests.run({ key: to }, ({ objects, options }) =>
        objects.rewrite({ ...source, ...destination, ...progress }, options),
      );
      if (data.done === true) return;
      if (!data.rewriteToken) break;
      progress = { rewriteToken: data.rewriteToken };
    }
    throw new StoreError(`the service has not copied ${from}`, undefined);
  }

  async remove(key: string): Promise<void> {
    await this.#requests
      .run({ key }, ({ objects, options }) => objects.delete(this.#object(key), options))
      .catch(unlessMissing)
      .catch((error: unknown) => throwDeniedRemoval(error, () => this.#isHeld(key)));
  }

  async #isHeld(key: string): Promise<boolean> {
    const { data } = await this.#requests.run({ key }, ({ objects, options }) =>
      objects.get(this.#object(key), options),
    );
    return data.temporaryHold === true || data.eventBasedHold === true;
  }

  pause(failures: number): Promise<void> {
    return this.#requests.pause(failures);
  }

  async #insert(
    request: ObjectRequest,
    body: Uint8Array,
    condition: { readonly ifGenerationMatch?: string },
  ): Promise<void> {
    const { key } = request;
    const md5 = checksumOf(body)?.toString('base64');
    const input = { bucket: this.#location.bucket, name: key, media: { body }, ...condition };
    const stored = await this.#requests.run(request, async ({ objects, options }) => {
      const headers = checksumHeader(md5);
      const { status, data } = await objects.insert(input, { ...options, headers });
      if (data.name !== key) throw noResult(status);
      return data;
    });
    await this.#requireIntact(key, stored, md5);
  }

  /** Returns the URL that takes the parts. */
  #openSession(request: ObjectRequest): Promise<URL> {
    const { bucket, endpoint } = this.#location;
    const input = { bucket, name: request.key, uploadType: 'resumable', requestBody: {} };
    const url = `${rootOf(endpoint)}/upload/storage/v1/b/${bucket}/o`;
    return this.#requests.run(request, async ({ objects, options }) => {
      const { status, headers } = await objects.insert(input, { ...options, url });
      if (headers.location === undefined) throw noResult(status);
      // Only the query, which identifies the upload, is taken from the service's URL. The access
      // token must go to the configured endpoint, whichever host the service names.
      return new URL(url + new URL(headers.location, url).search);
    });
  }

  /**
   * Compares the MD5 that the service has computed with ours, and removes the object if they
   * differ. Google itself refuses content that does not match the checksum in the request, but a
   * gateway may drop that header.
   */
  async #requireIntact(
    key: string,
    { md5Hash }: storage_v1.Schema$Object,
    md5: string | undefined,
  ): Promise<void> {
    if (!md5Hash || md5 === undefined || md5Hash === md5) return;
    await this.remove(key);
    const reason = 'the service has stored different bytes than were sent, so the file was removed';
    throw new StoreError(`${this.#location.title}/${key}: ${reason}`, undefined);
  }

  #object(object: string) {
    return { bucket: this.#location.bucket, object };
  }
}

function checksumHeader(md5: string | undefined): Record<string, string> {
  return md5 === undefined ? {} : { 'x-goog-hash': `md5=${md5}` };
}
