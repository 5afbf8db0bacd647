/*
 * The interface of a place for backups, with its errors and a few helpers. `directory-store.ts` and
 * `bucket/bucket-store.ts` implement it, and all other backup code uses only this interface.
 */

/** A file in a store. */
export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
  /** Set for a manifest in a bucket: a tag that changes whenever the content does. */
  readonly version?: string | undefined;
  /**
   * Set if the file is in an archive storage class, such as Glacier, from which it must be restored
   * before it can be read.
   */
  readonly isArchived?: true | undefined;
}

/** A new file of a store. Nobody sees it under its name until it is published. */
export interface UnpublishedFile {
  write(chunk: Uint8Array): Promise<void>;
  /**
   * Makes the content durable and visible under the file's final name. Atomically replaces an
   * existing file with that name.
   */
  publish(): Promise<void>;
  /** Removes an unpublished file. Does nothing after {@link UnpublishedFile.publish}. */
  discard(): Promise<void>;
}

/** The right to use the name of a backup. */
export interface Claim {
  /** Releases the name. Call it when the manifest is published or the files are removed. */
  release(): Promise<void>;
}

/**
 * A place where backups are kept: a directory or a bucket. Names contain no slashes. The name of
 * each file of a backup begins with the backup's name and a dot. All methods throw
 * {@link StoreError}.
 */
export interface BackupStore {
  /** Whether each access to a file is a request over the network, as with a bucket. */
  readonly isRemote?: boolean;
  /** Set if the store is a directory. */
  readonly directory?: string;
  /**
   * Prepares the store for new backups, and removes what killed processes left there. Throws if the
   * store cannot be used.
   */
  prepare(): Promise<void>;
  /**
   * Claims the name of a new backup, so that no other process uses it. The backup's files are not
   * listed until its manifest exists. Returns undefined if the name is taken.
   */
  claim(backup: string): Promise<Claim | undefined>;
  /**
   * Removes a backup with all its files. If the removal is interrupted, the remaining files are not
   * listed, and a later {@link BackupStore.prepare} removes them.
   */
  removeBackup(backup: string): Promise<void>;
  /** Returns the published files, sorted by name. */
  list(): Promise<readonly StoredFile[]>;
  /**
   * Returns the locations of some places that the user may have meant if this one has no backups:
   * those inside it, or else those beside it. Absent if the store cannot tell.
   */
  nearby?(): Promise<readonly string[]>;
  /** Yields the content of a file in chunks. */
  read(name: string): AsyncIterable<Uint8Array>;
  /** @param signal aborts the wait for a lost connection to come back */
  create(name: string, signal?: AbortSignal): Promise<UnpublishedFile>;
  /**
   * Creates a file with the content of an existing file, without sending the data again. Returns
   * false if that is not possible; the caller then creates the file.
   * @param from a file and its SHA-256 in hexadecimal
   */
  duplicate(from: { readonly name: string; readonly sha256: string }, to: string): Promise<boolean>;
  /** Does nothing if there is no such file. */
  remove(name: string): Promise<void>;
  /** Returns the path or URL of a file, for messages to users. */
  locate(name: string): string;
}

/** The given location is not a valid place for backups. */
export class StoreLocationError extends Error {
  override readonly name = 'StoreLocationError';
}

/**
 * A cause of failure that may concern only one file. `locked`: a retention policy, a hold or the
 * immutable flag protects it.
 */
export type FileRefusal = 'missing' | 'unreadable' | 'archived' | 'locked';

/** A store refused an operation. */
export class StoreError extends Error {
  override readonly name = 'StoreError';
  /** Undefined if the store itself has failed. */
  readonly refusal: FileRefusal | undefined;
  /** Whether the operation failed because the file does not exist. */
  readonly isMissing: boolean;

  constructor(message: string, cause: unknown, refusal?: FileRefusal) {
    super(message, { cause });
    this.refusal = refusal;
    this.isMissing = refusal === 'missing';
  }
}

/** Whether an error concerns one file, so that the other files of the store may still work. */
export function isFileRefusal(error: unknown): error is StoreError {
  return error instanceof StoreError && error.refusal !== undefined;
}

/**
 * A handler for `catch` that ignores the errors of a store, and throws all others. It is for caches
 * and cleanups, whose failure must not prevent a backup. The next backup tries them again.
 */
export function unlessRefused(error: unknown): undefined {
  if (error instanceof StoreError) return undefined;
  throw error;
}

/**
 * Handles a failed write of a file whose content follows from its name, such as a segment. Some
 * stores never replace a file. They refuse the write if the file is already there, from another
 * writer or from an attempt whose answer was lost. That is as good as a success, so this returns
 * the existing file.
 * @throws the error, unless the store has that file
 */
export async function listedInstead(
  store: BackupStore,
  name: string,
  error: unknown,
): Promise<StoredFile> {
  // Any kind of refusal is looked into, because some services report an existing file as a missing
  // permission.
  const file = isFileRefusal(error)
    ? (await store.list()).find((each) => each.name === name)
    : undefined;
  if (file === undefined) throw error;
  return file;
}

/** Number of small requests that are sent to a store at once. */
export const PARALLEL_REQUESTS = 16;

/** Returns the content of a file. Stops reading once it has more than `maxBytes`. */
export async function readStored(
  store: BackupStore,
  name: string,
  maxBytes = Number.POSITIVE_INFINITY,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of store.read(name)) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > maxBytes) break;
  }
  return Buffer.concat(chunks);
}

/** Publishes a small or empty file, replacing an existing one. */
export async function writeStored(
  store: BackupStore,
  name: string,
  content?: Uint8Array,
): Promise<void> {
  const file = await store.create(name);
  try {
    if (content !== undefined) await file.write(content);
    await file.publish();
  } finally {
    await file.discard();
  }
}
