import type { FsOperation } from '../../src/base/platform/files/memory-fs.js';
import type { Random } from '../../src/base/platform/random/random.js';
import type { Clock } from '../../src/base/platform/time/clock.js';
import { storedIndexOf } from '../../src/member/apply/consistent-index.js';
import { BackendDamageError, type RowSource } from '../../src/storage/backend/backend.js';
import type { BatchLimits } from '../../src/storage/backend/batch-timer.js';
import { MemoryBackend, MemoryDisk } from '../../src/storage/backend/memory.js';
import { damageLog, LOG_DAMAGES } from '../support/log-damage.js';
import type { CrashMode } from '../support/simulated-file.js';
import { SimulatedFs } from '../support/simulated-fs.js';
import type { SimulatedProcess } from './process.js';

/** The behavior of a disk; may be changed during a run. */
export interface DiskConditions {
  /** Maximum duration of an ordinary write, sync, rename or removal, in ms. */
  operationMillis: number;
  /** Probability that a sync takes up to {@link stallMillis}. */
  stallRate: number;
  stallMillis: number;
  /** Time that every sync of a file takes in addition, in ms. */
  syncMillis?: number;
}

export const GOOD_DISK: Readonly<DiskConditions> = {
  operationMillis: 0.5,
  stallRate: 0,
  stallMillis: 0,
};

/** Operations that take time. Others, such as looking up a file, complete immediately. */
const SLOW_OPERATIONS: ReadonlySet<FsOperation> = new Set([
  'write',
  'sync',
  'syncDirectory',
  'rename',
  'remove',
]);

/** Operations that can fail. Syncs are listed several times, so they fail more often. */
const FAILING: readonly FsOperation[] = [
  'sync',
  'sync',
  'sync',
  'write',
  'syncDirectory',
  'open',
  'read',
  'rename',
  'truncate',
  'remove',
];
/** Exclusive upper bound for the number of operations that succeed before the injected failure. */
const MOST_SKIPPED = 20;

/** Maximum time until a running member finds damage, in ms. */
const FINDING_MILLIS = 500;

/** Interval at which a blocked operation checks whether its disk works again, in ms. */
const HUNG_LOOK_MILLIS = 100;

/** The parts of a member's disks that hang. */
export type Hang = 'all' | 'database';

/** The contents of a member's disks at an earlier time. */
export interface DiskImage {
  readonly fs: SimulatedFs;
  readonly backend: Commit;
}

type Tables = Parameters<MemoryDisk['store']>[0];

interface Commit {
  readonly tables: Tables;
  readonly liveBytes: number;
  readonly allocatedBytes: number;
}

/**
 * The disk of a backend whose commits take time. A crash loses the commits that are not written
 * yet. Commits become durable in order.
 */
class SlowMemoryDisk extends MemoryDisk {
  readonly #durable: MemoryDisk;
  readonly #pace: () => Promise<void>;
  #waiting: Commit | undefined;
  #flushing: Promise<void> | undefined;

  constructor(durable: MemoryDisk, pace: () => Promise<void>) {
    super();
    this.#durable = durable;
    this.#pace = pace;
    const { tables, liveBytes, allocatedBytes } = durable.load();
    super.store(tables, liveBytes, allocatedBytes);
  }

  override store(tables: Tables, liveBytes: number, allocatedBytes: number): void {
    super.store(tables, liveBytes, allocatedBytes);
    this.#waiting = this.load();
    this.#flushing ??= this.#flush();
  }

  /** Resolves when everything stored so far is durable. */
  async flushed(): Promise<void> {
    while (this.#flushing !== undefined) await this.#flushing;
  }

  async #flush(): Promise<void> {
    for (let next = this.#waiting; next !== undefined; next = this.#waiting) {
      this.#waiting = undefined;
      await this.#pace();
      this.#durable.store(next.tables, next.liveBytes, next.allocatedBytes);
    }
    this.#flushing = undefined;
  }
}

/** An in-memory backend whose commits resolve when its simulated disk has written them. */
class SlowMemoryBackend extends MemoryBackend {
  readonly #disk: SlowMemoryDisk;
  readonly #isFull: () => boolean;

  /** @param isFull whether the buffer of uncommitted writes is full */
  constructor(disk: SlowMemoryDisk, clock: Clock, limits: BatchLimits, isFull: () => boolean) {
    super({ disk, clock, ...limits });
    this.#disk = disk;
    this.#isFull = isFull;
  }

  override backpressure(): Promise<void> | undefined {
    return this.#isFull() ? this.commit() : undefined;
  }

  override async commit(): Promise<void> {
    await super.commit();
    await this.#disk.flushed();
  }

  override async replaceWith(source: RowSource, adopt?: () => void): Promise<void> {
    await super.replaceWith(source, adopt);
    await this.#disk.flushed();
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#disk.flushed();
  }
}

/** The disks of a member: one for the log and the snapshots, and one for the backend. */
export class SimulatedDisk {
  /** When the backend commits. By default, each start draws an interval. */
  batchLimits: BatchLimits | undefined;
  conditions: DiskConditions = { ...GOOD_DISK };
  hang: Hang | undefined;
  readonly #random: Random;
  wasRepaired = false;
  #backend = new MemoryDisk();
  #isDamaged = false;
  /** Makes the open backend report that it has found damage. */
  #reportDamage: (() => void) | undefined;
  #fs: SimulatedFs;
  #process: SimulatedProcess | undefined;

  constructor(random: Random) {
    this.#random = random;
    this.#fs = new SimulatedFs({ pace: (operation) => this.#pace(operation) });
  }

  get fs(): SimulatedFs {
    return this.#fs;
  }

  /** Connects the disk to the process that uses it. */
  attach(process: SimulatedProcess): void {
    this.#process = process;
  }

  /**
   * Opens the backend and creates an empty database file, because the member checks whether that
   * file exists.
   */
  async openBackend(
    process: SimulatedProcess,
    directory: string,
    onFatal: (error: unknown) => void,
  ): Promise<MemoryBackend> {
    const path = `${directory}/db.lmdb`;
    if ((await this.#fs.stat(path)) === undefined) {
      this.#backend = new MemoryDisk();
      this.wasRepaired ||= this.#isDamaged;
      this.#isDamaged = false;
    }
    const damage = new BackendDamageError('a row does not match its checksum');
    if (this.#isDamaged) throw damage;
    this.#reportDamage = () =>
      process.setTimer(this.#random.float() * FINDING_MILLIS, () => onFatal(damage));
    const file = await this.#fs.open(path, { create: true, write: true });
    await file.close();
    await this.#fs.syncDirectory(directory);
    const disk = new SlowMemoryDisk(this.#backend, () => this.#pace('sync', 'database'));
    const limits = this.batchLimits ?? { batchIntervalMillis: 1 + this.#random.integer(100) };
    return new SlowMemoryBackend(disk, process, limits, () => this.isHung);
  }

  get isHung(): boolean {
    return this.hang !== undefined;
  }

  /** Damages the log of a member that is down. Returns what was done, if anything. */
  damageLog(directory: string): Promise<string | undefined> {
    this.#process = undefined;
    const damage = LOG_DAMAGES[this.#random.integer(LOG_DAMAGES.length)] ?? 'zeroed block';
    const applied = storedIndexOf(new MemoryBackend({ disk: this.#backend }));
    return damageLog(this.#fs, directory, damage, applied, this.#random);
  }

  /** Copies the disks of a member that is down. */
  image(): DiskImage {
    const fs = this.#fs.crash(this.#random, 'keep');
    this.#fs = this.#fs.crash(this.#random, 'keep');
    return { fs, backend: this.#backend.load() };
  }

  /** Replaces the disks of a member that is down. */
  restore({ fs, backend }: DiskImage): void {
    this.#fs = fs;
    this.#backend = new MemoryDisk();
    this.#backend.store(backend.tables, backend.liveBytes, backend.allocatedBytes);
  }

  /** Removes all files of a member that is down. */
  empty(): void {
    this.#fs = new SimulatedFs({ pace: (operation) => this.#pace(operation) });
  }

  /** Replaces all files of a member that is down with those that a tool writes. */
  async rewrite(write: (fs: SimulatedFs, database: MemoryDisk) => Promise<void>): Promise<void> {
    this.#process = undefined;
    this.empty();
    this.#backend = new MemoryDisk();
    await write(this.#fs, this.#backend);
  }

  /** Changes files of a member that is down. */
  edit(change: (fs: SimulatedFs) => Promise<unknown>): Promise<unknown> {
    this.#process = undefined;
    return change(this.#fs);
  }

  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  /** Damages the database. A running member finds that soon, and any later start at once. */
  damage(): void {
    this.#isDamaged = true;
    this.#reportDamage?.();
  }

  /** Makes one of the next operations fail with an I/O error. */
  failSoon(): void {
    const operation = FAILING[this.#random.integer(FAILING.length)] ?? 'sync';
    this.#fs.failNext({ operation, code: 'EIO', skip: this.#random.integer(MOST_SKIPPED) });
  }

  /** Limits the free space until the process ends. */
  fill(freeBytes: number): void {
    this.#fs.limitSpace(freeBytes);
  }

  /**
   * Applies the effects of a crash. Mode `keep` means that only the process ended; the other modes
   * also simulate a power loss.
   */
  crash(mode: CrashMode): void {
    this.#reportDamage = undefined;
    this.#fs = this.#fs.crash(this.#random, mode);
    this.#fs.limitSpace(Number.POSITIVE_INFINITY);
  }

  async #pace(operation: FsOperation, part: Hang = 'all'): Promise<void> {
    const process = this.#process;
    if (process === undefined || !SLOW_OPERATIONS.has(operation)) return;
    while (this.hang === 'all' || this.hang === part) await process.sleep(HUNG_LOOK_MILLIS);
    const { operationMillis, stallRate, stallMillis, syncMillis = 0 } = this.conditions;
    const isStalled = operation === 'sync' && stallRate > 0 && this.#random.float() < stallRate;
    const longest = isStalled ? stallMillis : operationMillis;
    await process.sleep(this.#random.float() * longest + (operation === 'sync' ? syncMillis : 0));
  }
}
