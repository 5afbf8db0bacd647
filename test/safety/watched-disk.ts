import fs from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { replaceBuiltin } from '../support/builtin-functions.js';

type Callback = (error: Error | null, ...results: unknown[]) => void;

/** Each write and sync is this late, so that an answer that does not wait for it comes first. */
const DELAY_MILLIS = 5;

/** Identifies a file under all its names. The number of a removed file is used again. */
const idOf = ({ ino, birthtimeMs }: fs.Stats): string => `${ino}@${birthtimeMs}`;

/**
 * Watches the calls of `node:fs` until the test ends, and tells what a power failure could take from
 * a real directory. It does not see the writes of LMDB's native code.
 */
export class WatchedDisk {
  readonly #root: string;
  readonly #syncedFiles = new Set<string>();
  readonly #syncedEntries = new Set<string>();
  readonly #openFlags = new Map<number, number>();

  constructor(root: string) {
    this.#root = root;
    const { open } = fs;
    replaceBuiltin('fs', {
      open: (path: string, flags: number, mode: number, done: Callback) =>
        open(path, flags, mode, (error, descriptor) => {
          if (error === null) this.#watchOpened(descriptor, flags);
          done(error, descriptor);
        }),
      write: this.#watchWrite(fs.write),
      writev: this.#watchWrite(fs.writev),
      fsync: this.#watchSync(fs.fsync),
      fdatasync: this.#watchSync(fs.fdatasync),
    });
  }

  /** Returns the files whose paths below the root match. Throws if there are none. */
  files(pattern: RegExp): string[] {
    const files = this.#paths().filter((path) => pattern.test(relative(this.#root, path)));
    if (files.length === 0) throw new Error(`${pattern} matches none of ${this.#paths()}`);
    return files;
  }

  /** Says what is not synced of the matching files: their content, or a name on the way to them. */
  unsynced(pattern: RegExp): string[] {
    const files = this.files(pattern).filter(
      (path) => !this.#syncedFiles.has(idOf(fs.statSync(path))),
    );
    return [...files.map((path) => `the content of ${path}`), ...this.unsyncedNames(pattern)];
  }

  unsyncedNames(pattern: RegExp): string[] {
    const wayTo = (path: string): string[] =>
      path === this.#root ? [] : [...wayTo(dirname(path)), path];
    return this.files(pattern)
      .flatMap(wayTo)
      .filter((path) => !this.#syncedEntries.has(entryOf(path)))
      .map((path) => `the name of ${path}`);
  }

  #paths(): string[] {
    return fs
      .readdirSync(this.#root, { recursive: true })
      .map((name) => join(this.#root, `${name}`));
  }

  #watchOpened(descriptor: number, flags: number): void {
    this.#openFlags.set(descriptor, flags);
    // A file that gets all its content by durable writes needs no sync.
    const stats = fs.fstatSync(descriptor);
    if (flags & fs.constants.O_DSYNC && stats.size === 0) this.#syncedFiles.add(idOf(stats));
  }

  #watchWrite(write: (...args: never[]) => void) {
    return (descriptor: number, ...rest: unknown[]): void => {
      const isDurable = (this.#openFlags.get(descriptor) ?? 0) & fs.constants.O_DSYNC;
      setTimeout(() => {
        if (!isDurable) this.#syncedFiles.delete(idOf(fs.fstatSync(descriptor)));
        Reflect.apply(write, fs, [descriptor, ...rest]);
      }, DELAY_MILLIS);
    };
  }

  #watchSync(sync: (descriptor: number, done: Callback) => void) {
    return (descriptor: number, done: Callback): void => {
      const stats = fs.fstatSync(descriptor);
      const id = idOf(stats);
      const entries = stats.isDirectory() ? this.#paths().map(entryOf) : [];
      setTimeout(sync, DELAY_MILLIS, descriptor, (error: Error | null) => {
        this.#syncedFiles.add(id);
        for (const entry of entries) if (entry.startsWith(`${id}/`)) this.#syncedEntries.add(entry);
        done(error);
      });
    };
  }
}

/** Identifies an entry by its directory, its name and its file. */
function entryOf(path: string): string {
  const [directory, file] = [dirname(path), path].map((each) =>
    fs.statSync(each, { throwIfNoEntry: false }),
  );
  return directory && file
    ? `${idOf(directory)}/${relative(dirname(path), path)}/${idOf(file)}`
    : '';
}
