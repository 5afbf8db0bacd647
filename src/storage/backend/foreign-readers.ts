import { lstatSync, mkdirSync, readdirSync, renameSync, rmdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../../base/logger.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { BackendSize } from './backend.js';
import { MAX_PINS } from './lmdb-open.js';
import {
  grantedName,
  hasOwnerEnded,
  PINS_SUFFIX,
  type PinFile,
  parsePinFiles,
} from './pin-files.js';

/** Readers are reported each time the unused part of the file has grown by this many bytes. */
const REPORTED_GROWTH_BYTES = 64 * 2 ** 20;
/** A tool that has read nothing for this long is waiting, for example for a pager. */
export const PIN_IDLE_MILLIS = 5000;
/** A tool that is waiting loses its pin when the file has grown by this many bytes meanwhile. */
export const MAX_IDLE_GROWTH_BYTES = 16 * 2 ** 20;

/** A read transaction on the newest commit. */
export interface HeldCommit {
  readonly transaction: number;
  release(): void;
}

interface Reader {
  readonly pid: number;
  /** Undefined from a replacement of the file until the next commit. */
  held: HeldCommit | undefined;
  /** The modification time of the pin's file. */
  touched: number;
  /** When that time was last seen to change. */
  activeMillis: number;
  /** Growth of the database since the tool counts as waiting, in bytes. */
  idleGrowth: number;
}

/**
 * Holds read transactions for the tools that read the database of this server; see `pin-files.ts`.
 * As long as one is open, LMDB reuses no page that was freed after it began, so every commit makes
 * the file grow.
 */
export class ForeignReaders {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger | undefined;
  /** By the names of their files. */
  readonly #readers = new Map<string, Reader>();
  #isFailing = false;
  #allocated: number | undefined;
  /** Growth of the file that went into unused pages since the last report, in bytes. */
  #wasted = 0;
  #unused = 0;

  /** @param path the database file */
  constructor(path: string, clock: Clock, logger: Logger | undefined) {
    this.#directory = path + PINS_SUFFIX;
    this.#clock = clock;
    this.#logger = logger;
    this.#attempt(() => this.#list());
  }

  /** Grants new pins and ends old ones. Call it before each transaction that writes. */
  update(hold: () => HeldCommit): void {
    for (const reader of this.#readers.values()) reader.held ??= hold();
    this.#attempt(() => {
      for (const [name, reader] of this.#readers) this.#endIfUnused(name, reader);
      for (const file of this.#list()) {
        if (hasOwnerEnded(file)) this.#end(file.name);
        else if (!this.#readers.has(file.name)) this.#grant(file, hold);
      }
    });
  }

  /**
   * Ends the transactions, because nothing will write to their file again. A tool may have pinned
   * that file and opened its replacement, so the pins stay.
   */
  leaveFile(): void {
    for (const reader of this.#readers.values()) {
      reader.held?.release();
      reader.held = undefined;
    }
  }

  /** The pins of tools that are still reading stay valid until a process opens the file to write. */
  close(): void {
    this.leaveFile();
    this.#attempt(() => {
      for (const file of this.#list()) if (hasOwnerEnded(file)) this.#end(file.name);
      if (readdirSync(this.#directory).length === 0) rmdirSync(this.#directory);
    });
  }

  /** Names the processes in the log if the file grows because of them. Call it after each commit. */
  noteSize({ allocated, inUse }: BackendSize): void {
    const unused = allocated - inUse;
    const grown = Math.max(0, allocated - (this.#allocated ?? allocated));
    this.#wasted += Math.max(0, Math.min(grown, unused - this.#unused));
    this.#allocated = allocated;
    this.#unused = unused;
    for (const reader of this.#readers.values()) {
      const idleMillis = this.#clock.monotonicMillis() - reader.activeMillis;
      if (idleMillis >= PIN_IDLE_MILLIS) reader.idleGrowth += grown;
    }
    if (this.#wasted < REPORTED_GROWTH_BYTES) return;
    this.#wasted = 0;
    const pids = new Set([...this.#readers.values()].map(({ pid }) => pid));
    if (pids.size === 0) return;
    this.#logger?.warn('the database grows because another process reads it; end that process', {
      pids: [...pids].join(),
    });
  }

  #list(): PinFile[] {
    try {
      return parsePinFiles(readdirSync(this.#directory));
    } catch (error) {
      if (!isErrno(error, 'ENOENT')) throw error;
      mkdirSync(this.#directory, { mode: 0o700 });
      return [];
    }
  }

  #grant(file: PinFile, hold: () => HeldCommit): void {
    if (file.transaction !== undefined || this.#readers.size >= MAX_PINS) {
      this.#end(file.name);
      return;
    }
    const held = hold();
    const name = grantedName(file.id, held.transaction);
    const activeMillis = this.#clock.monotonicMillis();
    this.#readers.set(name, { pid: file.pid, held, touched: 0, activeMillis, idleGrowth: 0 });
    try {
      renameSync(join(this.#directory, file.name), join(this.#directory, name));
    } catch (error) {
      this.#end(name);
      // The tool may have just finished.
      if (!isErrno(error, 'ENOENT')) throw error;
    }
  }

  #endIfUnused(name: string, reader: Reader): void {
    const touched = lstatSync(join(this.#directory, name), { throwIfNoEntry: false })?.mtimeMs;
    if (touched !== undefined && touched !== reader.touched) {
      reader.touched = touched;
      reader.activeMillis = this.#clock.monotonicMillis();
      reader.idleGrowth = 0;
    }
    if (touched === undefined || reader.idleGrowth > MAX_IDLE_GROWTH_BYTES) this.#end(name);
  }

  /** Removes the file first, because it tells the tool that the transaction is open. */
  #end(name: string): void {
    rmSync(join(this.#directory, name), { force: true });
    this.#readers.get(name)?.held?.release();
    this.#readers.delete(name);
  }

  /** A failure must not stop the server. A tool notices that it has no pin. */
  #attempt(work: () => void): void {
    try {
      work();
      this.#isFailing = false;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      const fields = { error: failureText(error) };
      if (!this.#isFailing)
        this.#logger?.warn('cannot keep pages for tools that read the database', fields);
      this.#isFailing = true;
    }
  }
}
