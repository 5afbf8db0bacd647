import { createHash } from 'node:crypto';
import {
  ABANDONED_MILLIS,
  type ClaimFiles,
  Claims,
  publishedFiles,
  type StoreEntry,
} from '../claims.js';
import { backupOf, manifestFile } from '../file-names.js';
import {
  type BackupStore,
  type Claim,
  isFileRefusal,
  type StoredFile,
  StoreError,
  type UnpublishedFile,
} from '../store.js';
import type { Bucket, BucketOptions, Page } from './bucket.js';
import { BucketUpload } from './bucket-upload.js';
import type { BucketLocation } from './bucket-url.js';

const PAGE_SIZE = 1000;
/** How many levels {@link BucketStore.nearby} goes up. */
const MAX_PARENTS = 4;
/** A read fails after this many consecutive attempts to resume it have received no data. */
const MAX_RESUMES = 3;
/** Matches the file names of backups and of their segments. */
const BACKUP_FILE = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z\.[^/]+$/;

/** Stores backups in a bucket of any cloud. Several processes can use it at the same time. */
export class BucketStore implements BackupStore, ClaimFiles {
  readonly isRemote = true;
  readonly #bucket: Bucket;
  readonly #location: BucketLocation;
  readonly #options: BucketOptions;
  readonly #claims: Claims;

  constructor(bucket: Bucket, location: BucketLocation, options: BucketOptions) {
    this.#bucket = bucket;
    this.#location = location;
    this.#options = options;
    this.#claims = new Claims(this, options.abandonedMillis);
  }

  async prepare(): Promise<void> {
    const { prefix } = this.#location;
    const { abandonedMillis = ABANDONED_MILLIS } = this.#options;
    await this.#claims.removeAbandoned(await this.entries());
    await this.#bucket.removeUploads?.(
      prefix,
      (key, ageMillis) =>
        BACKUP_FILE.test(key.slice(prefix.length)) && ageMillis >= abandonedMillis,
    );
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

  /**
   * Yields the content of a file. After a lost or stalled connection, the download resumes where it
   * stopped, but only from the same version of the object.
   */
  async *read(name: string): AsyncGenerator<Uint8Array> {
    const key = this.#key(name);
    const lost = (cause: unknown) =>
      new StoreError(`${this.locate(name)}: the connection was lost`, cause);
    let answer = await this.#bucket.download(key);
    const { version, bytes } = answer;
    let at = 0;
    for (let failures = 0; ; failures++) {
      let problem: unknown;
      try {
        for await (const chunk of answer.body) {
          at += chunk.length;
          failures = 0;
          yield chunk;
        }
      } catch (error) {
        problem = error;
      }
      // If the response had no length, one that was cut off can look complete, so ask for the size.
      const size = bytes ?? (await this.#bucket.sizeOf({ key }));
      if (size !== undefined && at >= size && (problem === undefined || size > 0)) return;
      if (version === undefined || failures === MAX_RESUMES) throw lost(problem);
      await this.#bucket.pause(failures);
      answer = await this.#bucket.download(key, { version, from: at });
      if (at > 0 && !answer.range?.startsWith(`bytes ${at}-`)) {
        answer.body.destroy();
        throw lost(problem);
      }
    }
  }

  /**
   * Suggests places that the user may have meant if this one has no backups. Returns the URLs of
   * the prefixes ("folders") directly below the store's prefix. If there are none, it goes up to
   * the closest parent that has other prefixes, and returns those.
   */
  async nearby(): Promise<readonly string[]> {
    const { title, prefix } = this.#location;
    for (let parent = prefix, level = 0; level <= MAX_PARENTS; level++) {
      const { prefixes } = await this.#page(parent, undefined);
      const others = prefixes.filter((other) => other !== prefix);
      if (others.length > 0 || parent === '') {
        return others.map((other) => `${title}/${other.slice(0, -1)}`);
      }
      parent = parent.replace(/[^/]*\/$/, '');
    }
    return [];
  }

  async create(name: string, signal?: AbortSignal): Promise<UnpublishedFile> {
    const request = { key: this.#key(name), retryMillis: this.#options.uploadRetryMillis, signal };
    return new BucketUpload(this.#bucket, request, {
      place: this.locate(name),
      hasContent: (sha256) => this.#hasContent(name, sha256),
    });
  }

  /** Makes a server-side copy. Some services refuse to copy objects larger than 5 GB. */
  async duplicate(
    from: { readonly name: string; readonly sha256: string },
    to: string,
  ): Promise<boolean> {
    const source = this.#key(from.name);
    const key = this.#key(to);
    try {
      const bytes = await this.#bucket.sizeOf({ key: source });
      if (bytes === undefined) return false;
      await this.#bucket.copy(source, key);
      return (await this.#bucket.sizeOf({ key })) === bytes;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // An attempt whose answer was lost may have made the copy. A locked bucket would then refuse
      // the caller's upload too.
      return this.#hasContent(to, from.sha256);
    }
  }

  remove(name: string): Promise<void> {
    return this.#bucket.remove(this.#key(name));
  }

  locate(name: string): string {
    return `${this.#location.title}/${this.#key(name)}`;
  }

  /** @throws StoreError, also if the listing is incomplete */
  async entries(): Promise<readonly StoreEntry[]> {
    const { prefix } = this.#location;
    const entries: StoreEntry[] = [];
    const tokens = new Set<string>();
    for (let token: string | undefined; ;) {
      const page = await this.#page(prefix, token);
      entries.push(...entriesOf(page, prefix));
      token = page.next || undefined;
      if (token === undefined && page.isTruncated !== true) return entries;
      if (token === undefined || tokens.has(token)) {
        const reason = 'the service lists only some of the files, and not how to get the others';
        throw new StoreError(`${this.locate('')}: ${reason}`, undefined);
      }
      tokens.add(token);
    }
  }

  async createExclusively(name: string): Promise<boolean> {
    const key = this.#key(name);
    try {
      return await this.#bucket.createExclusively(key);
    } catch (error) {
      // A service may check the lock of an existing object before the condition.
      const isLocked = isFileRefusal(error) && error.refusal === 'locked';
      if (isLocked && (await this.#bucket.sizeOf({ key })) !== undefined) return false;
      throw error;
    }
  }

  /** Downloads a file, because the checksums that services report depend on how it was stored. */
  async #hasContent(name: string, sha256: string): Promise<boolean> {
    const hash = createHash('sha256');
    try {
      for await (const chunk of this.read(name)) hash.update(chunk);
    } catch (error) {
      if (error instanceof StoreError) return false;
      throw error;
    }
    return hash.digest('hex') === sha256;
  }

  #page(prefix: string, token: string | undefined): Promise<Page> {
    return this.#bucket.listPage({ prefix, token, size: this.#options.pageSize ?? PAGE_SIZE });
  }

  #key(name: string): string {
    return this.#location.prefix + name;
  }
}

/** Returns the objects of a page that lie directly below the store's prefix, as files. */
function entriesOf(page: Page, prefix: string): StoreEntry[] {
  return page.objects.flatMap(({ key, bytes, ageMillis, version, isArchived }) => {
    const name = key.slice(prefix.length);
    if (name === '' || name.includes('/')) return [];
    // An object's version serves to tell whether a cached copy of it is current. Only manifests are
    // cached (`manifest-index.ts`), so it is left out for other files.
    const isManifest = name === manifestFile(backupOf(name) ?? '');
    return {
      name,
      bytes,
      ageMillis,
      ...(isManifest && { version }),
      ...(isArchived && { isArchived }),
    };
  });
}
