import { errnoError } from '../../src/base/platform/errno.js';
import type { DiskSpace } from '../../src/base/platform/files/fs.js';
import {
  applyChange,
  type DirectoryChange,
  MemoryDirectory,
  type MemoryNode,
} from '../../src/base/platform/files/memory-directory.js';
import { PAGE_SIZE } from '../../src/base/platform/files/memory-file.js';
import { type FsOperation, MemoryFs } from '../../src/base/platform/files/memory-fs.js';
import type { Random } from '../../src/base/platform/random/random.js';
import { type CrashMode, SimulatedFile } from './simulated-file.js';

export interface SimulatedFsOptions {
  /**
   * Awaited before each operation takes effect, so that a simulator can decide how long the
   * operation takes.
   */
  readonly pace?: (operation: FsOperation, path: string) => Promise<void>;
}

/** An error to inject into a later operation. */
interface InjectedError {
  readonly operation: FsOperation;
  /** The error code, such as `EIO` or `ENOSPC`. */
  readonly code: string;
  /** Number of matching operations that succeed first. Default 0. */
  readonly skip?: number;
  /** Affect only paths that contain this text. */
  readonly pathContains?: string;
}

/**
 * An in-memory disk that can simulate a power failure. The contents of a file become durable when
 * the file is synced. The name of a file or directory becomes durable when its parent directory is
 * synced.
 */
export class SimulatedFs extends MemoryFs {
  readonly #options: SimulatedFsOptions;
  #dead = false;
  #capacity = Number.POSITIVE_INFINITY;
  readonly #injected: { error: InjectedError; skip: number }[] = [];

  constructor(options: SimulatedFsOptions = {}) {
    super();
    this.#options = options;
  }

  /**
   * Simulates a power failure. This file system and its open files then fail with EIO. Returns a
   * file system with the data that survived.
   */
  crash(random: Random, mode: CrashMode): SimulatedFs {
    this.#dead = true;
    return this.survivor(random, mode, this.#options);
  }

  /** Returns what a power failure would leave now. This file system goes on working. */
  survivor(random: Random, mode: CrashMode, options: SimulatedFsOptions = {}): SimulatedFs {
    const survivor = new SimulatedFs(options);
    survivor.root = (this.root as SimulatedDirectory).afterCrash(random, mode);
    survivor.#capacity = this.#capacity;
    return survivor;
  }

  /** Makes the next matching operation fail once with a system error. */
  failNext(error: InjectedError): void {
    this.#injected.push({ error, skip: error.skip ?? 0 });
  }

  /**
   * Limits the free space to `bytes` from now on. A write that needs more fails with ENOSPC after
   * writing the part that fits.
   */
  limitSpace(bytes: number): void {
    this.#capacity = this.usedBytes() + bytes;
  }

  async diskSpace(): Promise<DiskSpace | undefined> {
    if (this.#capacity === Number.POSITIVE_INFINITY) return undefined;
    return { freeBytes: this.#freeBytes(), totalBytes: this.#capacity };
  }

  /** Memory used by file contents, in bytes. */
  usedBytes(): number {
    return allocatedUnder(this.root);
  }

  /**
   * Runs an operation: waits for `pace`, checks for a crash and injected errors, and
   * applies the effect. The checks and the effect happen in one synchronous step, so that no
   * simulated crash can come between them.
   */
  override async perform<T>(operation: FsOperation, path: string, effect: () => T): Promise<T> {
    if (this.#options.pace !== undefined) await this.#options.pace(operation, path);
    if (this.#dead) throw errnoError('EIO', operation, path);
    this.#throwInjected(operation, path);
    return effect();
  }

  override room(file: SimulatedFile, position: number, length: number): number {
    let room = this.#freeBytes();
    if (room >= file.growth(position, position + length)) return length;
    let fits = 0;
    while (fits < length) {
      const next = Math.min(length, fits + PAGE_SIZE - ((position + fits) % PAGE_SIZE));
      const growth = file.growth(position + fits, position + next);
      if (growth > room) break;
      room -= growth;
      fits = next;
    }
    return fits;
  }

  protected override newFile(mode: number): SimulatedFile {
    return new SimulatedFile(mode);
  }

  protected override newDirectory(mode: number): SimulatedDirectory {
    return new SimulatedDirectory(mode);
  }

  /** Free space in bytes. */
  #freeBytes(): number {
    return this.#capacity === Number.POSITIVE_INFINITY
      ? this.#capacity
      : this.#capacity - this.usedBytes();
  }

  #throwInjected(operation: FsOperation, path: string): void {
    for (const [at, pending] of this.#injected.entries()) {
      const { error } = pending;
      if (error.operation !== operation || !path.includes(error.pathContains ?? '')) continue;
      if (pending.skip-- > 0) continue;
      this.#injected.splice(at, 1);
      throw errnoError(error.code, operation, path);
    }
  }
}

/** A directory of the simulated disk: its entries, and the changes since the last sync. */
class SimulatedDirectory extends MemoryDirectory {
  #syncedEntries = new Map<string, MemoryNode>();
  #changes: DirectoryChange[] = [];

  override change(change: DirectoryChange): void {
    this.#changes.push(change);
    super.change(change);
  }

  override sync(): void {
    this.#changes = [];
    this.#syncedEntries = new Map(this.entries);
  }

  /**
   * Returns the directory after a power failure. Journaling file systems write changes in order, so
   * the unsynced changes up to some point survive and later changes are lost. `seen` maps nodes to
   * their state after the failure, so that a node with two names remains one node.
   */
  afterCrash(
    random: Random,
    mode: CrashMode,
    seen = new Map<MemoryNode, MemoryNode>(),
  ): SimulatedDirectory {
    const survivors = new Map(this.#syncedEntries);
    const kept =
      mode === 'keep'
        ? this.#changes.length
        : mode === 'lose'
          ? 0
          : random.integer(this.#changes.length + 1);
    for (const change of this.#changes.slice(0, kept)) applyChange(survivors, change);
    const directory = new SimulatedDirectory(this.mode);
    for (const [name, node] of survivors) {
      const known = seen.get(node);
      const after =
        known ??
        (node instanceof SimulatedFile
          ? node.afterCrash(random, mode)
          : (node as SimulatedDirectory).afterCrash(random, mode, seen));
      seen.set(node, after);
      directory.entries.set(name, after);
    }
    directory.sync();
    return directory;
  }
}

function allocatedUnder(directory: MemoryDirectory): number {
  let bytes = 0;
  for (const node of directory.entries.values()) {
    bytes +=
      node instanceof MemoryDirectory ? allocatedUnder(node) : (node as SimulatedFile).allocated;
  }
  return bytes;
}
