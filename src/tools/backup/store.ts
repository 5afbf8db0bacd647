/** A file in a store. */
export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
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
  /** Yields the content of a file in pieces. */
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
  /** Returns the path of a new temporary file on this machine, with space for a snapshot. */
  temporaryPath(name: string): string;
}

/** The given location is not a valid place for backups. */
export class StoreLocationError extends Error {
  override readonly name = 'StoreLocationError';
}

/** A store refused an operation. */
export class StoreError extends Error {
  override readonly name = 'StoreError';
  /** Whether the operation failed because the file does not exist. */
  readonly isMissing: boolean;

  constructor(message: string, cause: unknown, isMissing = false) {
    super(message, { cause });
    this.isMissing = isMissing;
  }
}
