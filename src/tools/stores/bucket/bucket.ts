import { createHash, getFips, type Hash } from 'node:crypto';
import type { Readable } from 'node:stream';
import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { Environment } from '../../../client/proxy.js';
import type { HttpTransport } from '../../../client/transport/http-transport.js';

/*
 * The interface that each cloud implements (`../s3`, `../azure`, `../google`). It has only the
 * single requests of a storage service. `bucket-store.ts` builds a backup store from them.
 */

/** What the store in a bucket needs from this machine. */
export interface BucketOptions {
  readonly environment: Environment;
  /** Contains the files with credentials, such as `.aws/credentials`. */
  readonly homeDirectory: string;
  /** Returns the text of a file, or undefined if the file does not exist. */
  readonly readText: (path: string) => Promise<string | undefined>;
  readonly clock: Clock;
  readonly random: Random;
  /** The certificate authorities to trust, beside those that are built in. */
  readonly ca?: string[] | undefined;
  /** Is told about settings that are present but cannot be used, and are ignored. */
  readonly onWarning?: ((warning: string) => void) | undefined;
  /** Sends the HTTP requests instead of the real network. For tests. */
  readonly transport?: HttpTransport | undefined;
  /** How long an upload is retried after a lost connection. */
  readonly uploadRetryMillis?: number | undefined;
  /**
   * Age at which unfinished uploads, and the files that reserve the name of a backup
   * (`../claims.ts`), count as left behind by killed processes.
   */
  readonly abandonedMillis?: number | undefined;
  /** The most objects in one page of a listing. */
  readonly pageSize?: number | undefined;
}

export interface BucketRequest {
  /** Name of the object; absent for a request about the bucket. */
  readonly key?: string | undefined;
  /** How long the request is repeated after temporary failures. */
  readonly retryMillis?: number | undefined;
  /** Aborts the wait for credentials or for the next attempt, but not a request in flight. */
  readonly signal?: AbortSignal | undefined;
}

export interface ObjectRequest extends BucketRequest {
  readonly key: string;
}

export interface PageRequest {
  readonly prefix: string;
  readonly size: number;
  /** `next` of the previous page. */
  readonly token: string | undefined;
}

/** A page of the objects and prefixes directly below a prefix. */
export interface Page {
  readonly objects: readonly {
    readonly key: string;
    readonly bytes: number;
    /** Changes with the content. */
    readonly version: string | undefined;
    readonly isArchived?: boolean;
    /** The age of the object, measured by the service's clock and not by this machine's. */
    readonly ageMillis: number | undefined;
  }[];
  /** Each ends with a slash. */
  readonly prefixes: readonly string[];
  readonly next: string | undefined;
  /** True if the service says that more follows, even without a token for it. */
  readonly isTruncated?: boolean | undefined;
}

/** Asks a download to resume: it must be of this version of the object, from the byte `from` on. */
export interface Remainder {
  readonly version: string;
  readonly from: number;
}

export interface Download {
  readonly body: Readable;
  readonly bytes: number | undefined;
  readonly version: string | undefined;
  /** The header `Content-Range`. */
  readonly range: string | undefined;
}

/** An object that is sent in parts, one after the other. It is invisible until it is finished. */
export interface PartUpload {
  /**
   * Sends a part. The request's signal aborts even a part in flight. That is safe, because a part
   * does not make the object visible.
   */
  send(part: Uint8Array): Promise<void>;
  finish(lastPart: Uint8Array): Promise<void>;
  abort(): Promise<void>;
}

/**
 * The requests of one cloud's service. All methods repeat them after temporary failures, and throw
 * StoreError.
 */
export interface Bucket {
  listPage(request: PageRequest): Promise<Page>;
  /** Returns undefined if there is no such object. */
  sizeOf(request: ObjectRequest): Promise<number | undefined>;
  download(key: string, remainder?: Remainder): Promise<Download>;
  /** Creates an empty object. Returns false if it exists. */
  createExclusively(key: string): Promise<boolean>;
  /** Stores an object with one request. Returns whether the service has confirmed that. */
  put(request: ObjectRequest, content: Uint8Array): Promise<boolean>;
  beginUpload(request: ObjectRequest): Promise<PartUpload>;
  /** Copies an object within the service. */
  copy(from: string, to: string): Promise<void>;
  /** Does nothing if there is no such object. */
  remove(key: string): Promise<void>;
  /** Removes unfinished uploads. Absent if the service does that by itself. */
  removeUploads?(
    prefix: string,
    isAbandoned: (key: string, ageMillis: number) => boolean,
  ): Promise<void>;
  /** Waits before the next attempt. */
  pause(failures: number): Promise<void>;
}

/**
 * MD5 is the only checksum of uploads that all services accept. Returns undefined if Node.js runs
 * in FIPS mode, which forbids MD5.
 */
export function newChecksum(): Hash | undefined {
  return getFips() === 1 ? undefined : createHash('md5');
}

export function checksumOf(content: Uint8Array): Buffer | undefined {
  return newChecksum()?.update(content).digest();
}
