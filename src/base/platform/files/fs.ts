export interface OpenOptions {
  readonly read?: boolean;
  readonly write?: boolean;
  /** Create the file if it does not exist. */
  readonly create?: boolean;
  /** Fail with EEXIST if the file exists. Implies `create`. */
  readonly exclusive?: boolean;
  /** Truncate an existing file to length 0. */
  readonly truncate?: boolean;
  /** Fail with ELOOP if the path is a symbolic link. */
  readonly refusesLink?: boolean;
  /** Make every `write` durable before it resolves. On Linux this is faster than `datasync`. */
  readonly durableWrites?: boolean;
  /** Permissions of a new file before the umask is applied. Default 0o600. */
  readonly mode?: number;
}

/** Result of {@link Fs.stat}. */
export interface FileStat {
  /** Length in bytes. */
  readonly size: number;
  readonly isDirectory: boolean;
  /** Permission bits. */
  readonly mode: number;
}

/** The size of a disk or of the memory. */
export interface Space {
  /** Without the blocks that only root may use. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Result of {@link Fs.diskSpace}. */
export interface DiskSpace extends Space {
  /** Set if files are kept in memory: that of the machine, and of each cgroup that limits it. */
  readonly memory?: readonly Space[];
}

/** Result of {@link Fs.hold}. */
export interface Hold {
  /** The name that the file or directory has from now on. */
  readonly path: string;
  /** Further calls do nothing. */
  release(): void;
}

/** Who may use a file. */
export interface FileAccess {
  readonly uid: number;
  readonly gid: number;
  /** Permission bits. */
  readonly mode: number;
}

/** Result of {@link Fs.placeOf}. `access` is that of the regular file at `path`, if there is one. */
export type FilePlace =
  { readonly path: string; readonly access?: FileAccess } | { openStream(): Promise<FileHandle> };

/** An open file. Offsets and lengths are in bytes. All methods reject with an `ErrnoException`. */
export interface FileHandle {
  readonly path: string;
  /** Lets other threads of this process read the file. Only real files have one. */
  readonly descriptor?: number;
  /**
   * Reads up to `length` bytes at `position`. The result is shorter only at the end of the file.
   *
   * @param memory a buffer of at least `length` bytes that may be used for the result
   */
  read(position: number, length: number, memory?: Buffer): Promise<Buffer>;
  /**
   * Fills `memory` like {@link read}, but blocks this thread, and throws. For cached data that takes
   * a fraction of the time. Only real files have this method.
   */
  readSync?(position: number, memory: Buffer): Buffer;
  /**
   * Writes `buffers` one after another, starting at `position`. The data is durable only after a
   * sync, unless the file was opened with `durableWrites`. After an error, any part of the data may
   * have been written.
   */
  write(buffers: readonly Uint8Array[], position: number): Promise<void>;
  /** Makes data and length durable, like fdatasync. */
  datasync(): Promise<void>;
  /** Makes data and metadata durable, like fsync. */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  size(): Promise<number>;
  /** Sets the owner and the mode. Resolves with false if this user may not set that owner. */
  setAccess?(access: FileAccess): Promise<boolean>;
  close(): Promise<void>;
}

/**
 * The file system. This is an interface so that the simulator can replace the disk. All methods
 * reject with an `ErrnoException`, whose `code` is ENOENT, EEXIST, ENOSPC, EACCES and so on.
 */
export interface Fs {
  /**
   * Whether Windows' rules apply: a file that LMDB has open cannot be renamed or removed, no open
   * file can be replaced, and a directory cannot be renamed while a file in it is open.
   */
  readonly guardsOpenFiles?: boolean;
  open(path: string, options: OpenOptions): Promise<FileHandle>;
  /** Returns the names in a directory, sorted bytewise. */
  readDirectory(path: string): Promise<string[]>;
  makeDirectory(path: string, options?: { recursive?: boolean; mode?: number }): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  /** Creates a hard link. Not every file system supports hard links. */
  link(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** Removes a directory with all its contents. Does nothing if it does not exist. */
  removeTree(path: string): Promise<void>;
  /** Returns undefined if the path does not exist. */
  stat(path: string): Promise<FileStat | undefined>;
  /**
   * Returns when the file or its metadata last changed (ctime), in milliseconds since the Unix
   * epoch, or undefined if the file does not exist. Programs can set the modification time, but not
   * the ctime. A file system without ctime does not have this method.
   */
  changedMillis?(path: string): Promise<number | undefined>;
  /**
   * Returns when a file was created and last written (mtime), or undefined if it does not exist.
   * Where the time of creation is not recorded, it is 0 or the ctime.
   */
  fileTimes?(path: string): Promise<FileTimes | undefined>;
  /**
   * Returns the free bytes on the disk that contains the path. Optional, because not every system
   * reports this.
   */
  availableBytes?(path: string): Promise<number>;
  /** Returns the space on the disk of a directory, or undefined if its file system does not tell. */
  diskSpace?(directory: string): Promise<DiskSpace | undefined>;
  diskSpaceSync?(directory: string): DiskSpace | undefined;
  /**
   * Returns where the bytes for `path` belong: in the file at the end of its symbolic links, or in
   * a pipe or a device. A file system that has only regular files does not have this method.
   */
  placeOf?(path: string): Promise<FilePlace>;
  /** Returns the content of a small file if it is a pipe, as often as it is asked for. */
  readPipe?(path: string): Promise<Buffer | undefined>;
  /** If this is root, gives new paths in or below `directory` to its owner, with their content. */
  giveToOwner?(directory: string, paths: readonly string[], isParent: boolean): Promise<void>;
  /** Removes a path when this process ends. Returns a function that cancels this. */
  removeAtExit?(path: string): () => void;
  /**
   * Shows other processes, also in other containers, that a new path with a name from
   * `temporary-names.ts` is in use. That may start a program, so it is not for every small file.
   */
  hold?(path: string): Promise<Hold>;
  /**
   * Removes the unfinished files and temporary directories that killed processes of this user have
   * left in a directory. What cannot be examined or removed stays.
   * @param ownPath something that this process has just created there. Some network file systems
   *   give all files to another user. The call then removes that user's, and otherwise does nothing
   */
  removeLeftovers?(directory: string, ownPath?: string): Promise<void>;
  /**
   * Makes changes to the entries of a directory (creations, renames, removals) durable, if the file
   * system has a way to.
   */
  syncDirectory(path: string): Promise<void>;
}

/** In milliseconds since the Unix epoch. */
export interface FileTimes {
  readonly createdMillis: number;
  readonly modifiedMillis: number;
}
