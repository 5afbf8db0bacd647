import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  futimesSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Script } from 'node:vm';
import { isErrno } from './errno.js';

interface Module {
  exports: object;
}

/** A CommonJS module wrapped in a function that takes the same arguments as in Node.js. */
type ModuleCode = (
  exports: object,
  require: (name: string) => unknown,
  module: Module,
  filename: string,
  dirname: string,
) => void;

const CODE_START = '(function (exports, require, module, __filename, __dirname) { ';
const CODE_END = '\n})';

/** The permission bits that give write access to users other than the owner. */
const WRITABLE_BY_OTHERS = 0o022;
/**
 * The modification time given to cache files, in seconds (the year 2000). A file with any other
 * time has been modified and is not used, because V8 crashes on damaged code. Checking the content
 * instead would take too long.
 */
const UNCHANGED = 946_684_800;
/** Each source file starts with a comment of this form, which contains the hash of its code. */
const HASH_COMMENT = '/*0123456789abcdef*/';

/**
 * Loads the CommonJS files written by `scripts/split-bundle.js`, and the files that they require
 * from the same directory. Compiling the functions takes longer than running them, so the loader
 * reuses the compiled code if an earlier process has cached it beside the file.
 */
export class CodeLoader {
  readonly #directory: string;
  readonly #require: NodeJS.Require;
  readonly #encoding: 'utf8' | 'latin1';
  readonly #loaded = new Map<string, Module>();
  /** Functions that save compiled code, one for each file whose cache is missing or invalid. */
  readonly #savers: (() => void)[] = [];

  /**
   * @param require loads other modules
   * @param encoding how to decode the files, which contain only ASCII. In Node.js, UTF-8 is fastest
   *   for files below one megabyte, and Latin-1 for larger files
   */
  constructor(directory: string, require: NodeJS.Require, encoding: 'utf8' | 'latin1' = 'utf8') {
    this.#directory = directory;
    this.#require = require;
    this.#encoding = encoding;
  }

  /** Whether the directory contains the file `name`. */
  has(name: string): boolean {
    return existsSync(join(this.#directory, name));
  }

  /** Returns the exports of a file. */
  load(name: string): object {
    const known = this.#loaded.get(name);
    if (known !== undefined) return known.exports;
    const path = join(this.#directory, name);
    const source = readFileSync(path, this.#encoding);
    // Put the hash into the cache file name, because V8 checks only its own version and the length
    // of the source.
    const hash = source.slice(2, HASH_COMMENT.length - 2);
    const cache = `${path}.${hash}-${process.version}-${process.arch}${this.#flags()}.cache`;
    const compiled = readTrusted(cache, path);
    const isFunction = source.startsWith('(', HASH_COMMENT.length);
    const script = new Script(isFunction ? source : `${CODE_START}${source}${CODE_END}`, {
      filename: path,
      columnOffset: isFunction ? 0 : -CODE_START.length,
      ...(compiled instanceof Buffer ? { cachedData: compiled } : {}),
    });
    if (compiled === 'missing' || script.cachedDataRejected) {
      this.#savers.push(() => writeWhole(cache, () => script.createCachedData()));
    }
    const module = { exports: {} };
    this.#loaded.set(name, module);
    const run: ModuleCode = script.runInThisContext();
    run(module.exports, (other) => this.#load(other), module, path, this.#directory);
    return module.exports;
  }

  /**
   * Returns a cache name suffix for the flags of this process, because V8 accepts only code that
   * was compiled with the same flags. Most processes have no flags and get an empty suffix.
   */
  #flags(): string {
    if (process.execArgv.length === 0 && !process.env.NODE_OPTIONS) return '';
    return `-${(this.#require('node:v8') as typeof import('node:v8')).cachedDataVersionTag()}`;
  }

  /** Implements `require` for the loaded files. */
  #load(name: string): unknown {
    return name.startsWith('./') ? this.load(name.slice(2)) : this.#require(name);
  }

  /**
   * Saves the compiled functions of the loaded files for the next start, unless they are already
   * cached. Functions that have not run are not compiled, so they are not saved.
   */
  keepCompiled(): void {
    for (const save of this.#savers.splice(0)) save();
  }
}

/**
 * Reads a file with compiled code. Anyone who can write this file controls the process. The file
 * must therefore belong to the current user, to the owner of the source file or to root, and only
 * its owner may have write access.
 */
function readTrusted(path: string, code: string): Buffer | 'missing' | 'unusable' {
  // On Windows the owner and the permissions of a file are not known.
  const user = process.getuid?.();
  if (user === undefined) return 'unusable';
  let file: number | undefined;
  try {
    file = openSync(path, 'r');
    const { uid, mode, mtimeMs } = fstatSync(file);
    const isTrusted = uid === 0 || uid === user || uid === statSync(code).uid;
    if (!isTrusted || (mode & WRITABLE_BY_OTHERS) !== 0) return 'unusable';
    return mtimeMs === UNCHANGED * 1000 ? readFileSync(file) : 'missing';
  } catch (error) {
    return isErrno(error, 'ENOENT') ? 'missing' : 'unusable';
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/**
 * Writes a file atomically, so that no other process sees it half-written. Does nothing if the file
 * cannot be written.
 */
function writeWhole(path: string, content: () => Buffer): void {
  // Use the extension `.cache`, because packages and builds exclude such files.
  const unfinished = `${path}.${process.pid}.cache`;
  try {
    // Creating the content is slow, so first check whether the file can be written.
    const file = openSync(unfinished, 'wx', 0o644);
    try {
      writeFileSync(file, content());
      futimesSync(file, UNCHANGED, UNCHANGED);
      // Without a sync, the file could be incomplete after a power failure.
      fsyncSync(file);
      renameSync(unfinished, path);
    } catch (error) {
      unlinkSync(unfinished);
      throw error;
    } finally {
      closeSync(file);
    }
  } catch {
    // Another user may have installed the program, or the disk may be full or read-only. The only
    // consequence is a slower start.
  }
}
