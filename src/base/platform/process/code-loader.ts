import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  futimesSync,
  openSync,
  readFileSync,
  readSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { dirname, extname, isAbsolute, resolve as resolvePath, sep } from 'node:path';
import { Script } from 'node:vm';
import { isErrno } from '../errno.js';

/** The parts of Node's `require` that the loaded files use. */
export interface Require {
  (name: string): unknown;
  resolve(name: string): string;
}

/** What the cache knows about a file. */
interface CachedFile {
  /** Size and modification time. V8 itself checks only the length of the source. */
  readonly stamp: string;
  /** Maps each name that the file has required to the path that Node.js found for it. */
  readonly paths: Record<string, string>;
  /** The offset and the length of the compiled code, in the part that follows the index. */
  readonly code?: readonly [number, number];
}

/**
 * A cache file contains the length of this index, the index as JSON, the compiled code and, if the
 * loader has a {@link Checksum}, that of all these.
 */
interface CacheIndex {
  /** The installation that wrote the cache. A copy of it must not load the original's files. */
  readonly entry: string;
  /** The kinds of run whose code is in the cache. */
  readonly runs: string[];
  readonly files: Record<string, CachedFile>;
}

/** Returns a checksum of a fixed length. */
export type Checksum = (bytes: Buffer) => Buffer;

interface LoadedFile {
  readonly module: { exports: unknown; filename: string };
  script?: Script;
}

const LENGTH_BYTES = 4;
const CODE_START = '(function (exports, require, module, __filename, __dirname) { ';
const CODE_END = '\n})';

/** The permission bits that give write access to users other than the owner. */
const WRITABLE_BY_OTHERS = 0o022;
/**
 * The modification time given to cache files, in seconds (the year 2000). A file with any other
 * time has been modified and is not used, because V8 crashes on damaged code. Checking the content
 * instead would take too long for a short command.
 */
const UNCHANGED = 946_684_800;

/**
 * Loads a CommonJS file and the files that it requires. It reuses two results of an earlier
 * process: the paths that the required names resolve to, and the compiled code. The loaded files
 * cannot use `import()`. src/cli/DESIGN.md has the measurements that justify this class.
 */
export class CodeLoader {
  /** Works like `require` in the entry file. */
  readonly require: Require;
  readonly #entry: string;
  readonly #root: string;
  readonly #packages: readonly string[];
  readonly #onDemand: readonly string[];
  readonly #checksum: Checksum | undefined;
  readonly #cachePath: string;
  /** Stays open, because files are loaded on demand and another process may replace the cache. */
  readonly #cache: number | 'missing' | 'unusable';
  readonly #index: CacheIndex;
  readonly #codeStart: number = 0;
  readonly #loaded = new Map<string, LoadedFile>();
  readonly #nodeRequire: NodeJS.Require;
  /** The files that may be loaded at the first use of an export; see {@link defer}. */
  #deferrable: RegExp | undefined;
  /** The stand-ins for the exports of these files, by path. */
  readonly #deferred = new Map<string, DeferredExports>();
  #isOutdated = false;
  #hasSaved = false;

  /**
   * @param entry the path of the first file; the cache is stored beside it
   * @param root the directory with the program's own files
   * @param packages the packages to cache, with their dependencies. Node.js loads other packages.
   *   Their files must export objects, because one loads another only when it first uses it
   * @param onDemand modules that export an object, and are loaded when it is first used
   * @param checksum with it, the loader verifies the whole cache and replaces a damaged one
   */
  constructor(
    entry: string,
    root: string,
    packages: readonly string[] = [],
    onDemand: readonly string[] = [],
    checksum?: Checksum,
  ) {
    this.#entry = entry;
    this.#root = `${root}${sep}`;
    this.#packages = packages;
    this.#onDemand = onDemand;
    this.#checksum = checksum;
    this.#nodeRequire = createRequire(entry);
    this.#cachePath = `${entry}.${process.version}-${process.arch}${this.#flags()}.cache`;
    this.#cache = openTrusted(this.#cachePath, entry, checksum);
    this.#index = { entry, runs: [], files: {} };
    if (typeof this.#cache === 'number') {
      const length = this.#read(0, LENGTH_BYTES).readUInt32LE();
      const index: CacheIndex = JSON.parse(this.#read(LENGTH_BYTES, length).toString());
      if (index.entry === entry) this.#index = index;
      this.#codeStart = LENGTH_BYTES + length;
    }
    this.require = this.#requireIn(entry, this.#recordOf(entry));
  }

  /** Whether an entry file exists. */
  static canLoad(entry: string): boolean {
    return existsSync(entry);
  }

  /** Returns the exports of the entry file. */
  load(): unknown {
    return this.#load(this.#entry);
  }

  /**
   * From now on, loads the files with matching names only when one of their exports is first read.
   * A command imports about twice the code that it uses. Such a file must have no side effects, and
   * nobody may list its exports.
   */
  defer(names: RegExp): void {
    this.#deferrable = names;
  }

  /** Loads the files that {@link defer} has put off, and puts off no others. */
  loadDeferred(): void {
    this.#deferrable = undefined;
    for (const { load } of this.#deferred.values()) load();
  }

  /**
   * Saves the code that has been compiled so far, unless the cache already covers this kind of
   * run. V8 compiles a function when it first runs, so each new kind of run adds to the cache.
   * A process saves at most once.
   */
  keepCompiled(run: string): void {
    const runs = this.#isOutdated ? [] : this.#index.runs;
    const isCovered =
      runs.includes(run) &&
      [...this.#loaded].every(([path, { script }]) => !script || this.#index.files[path]?.code);
    if (this.#cache === 'unusable' || this.#hasSaved || isCovered) return;
    this.#hasSaved = true;
    writeWhole(this.#cachePath, () => {
      const files: CacheIndex['files'] = {};
      let offset = 0;
      const parts = Object.entries(this.#index.files).flatMap(([path, record]) => {
        if (this.#isOutdated && !this.#loaded.has(path)) return [];
        const code = this.#loaded.get(path)?.script?.createCachedData() ?? this.#codeOf(record);
        files[path] = code === undefined ? record : { ...record, code: [offset, code.length] };
        offset += code?.length ?? 0;
        return code ?? [];
      });
      const index = Buffer.from(
        JSON.stringify({ entry: this.#entry, runs: [...new Set([...runs, run])], files }),
      );
      const length = Buffer.alloc(LENGTH_BYTES);
      length.writeUInt32LE(index.length);
      const content = Buffer.concat([length, index, ...parts]);
      return this.#checksum ? Buffer.concat([content, this.#checksum(content)]) : content;
    });
  }

  /**
   * Returns a cache name suffix for the flags of this process, because V8 accepts only code that
   * was compiled with the same flags. Most processes have no flags and get an empty suffix.
   */
  #flags(): string {
    if (process.execArgv.length === 0 && !process.env.NODE_OPTIONS) return '';
    return `-${(this.#nodeRequire('node:v8') as typeof import('node:v8')).cachedDataVersionTag()}`;
  }

  #read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafeSlow(length);
    return bytes.subarray(0, readSync(this.#cache as number, bytes, 0, length, position));
  }

  #codeOf({ code }: CachedFile): Buffer | undefined {
    return code === undefined ? undefined : this.#read(this.#codeStart + code[0], code[1]);
  }

  /** Returns the cache's record of a file, or a new record if the file has changed. */
  #recordOf(path: string): CachedFile {
    const { size, mtimeMs } = statSync(path);
    // Container images and archives keep only whole seconds.
    const stamp = `${size}-${Math.floor(mtimeMs / 1000)}`;
    const known = this.#index.files[path];
    if (known?.stamp === stamp) return known;
    this.#isOutdated ||= known !== undefined;
    this.#index.files[path] = { stamp, paths: {} };
    return this.#index.files[path];
  }

  #load(path: string): unknown {
    const known = this.#loaded.get(path);
    if (known !== undefined) return known.module.exports;
    const record = this.#recordOf(path);
    const source = readFileSync(path, 'utf8');
    const module = {
      exports: (path.endsWith('.json') ? JSON.parse(source) : {}) as unknown,
      filename: path,
    };
    const file: LoadedFile = { module };
    this.#loaded.set(path, file);
    if (path.endsWith('.json')) return module.exports;
    try {
      file.script = new Script(`${CODE_START}${source}${CODE_END}`, {
        filename: path,
        columnOffset: -CODE_START.length,
        cachedData: this.#codeOf(record),
      });
      this.#isOutdated ||= file.script.cachedDataRejected === true;
      const { exports } = module;
      const require = this.#requireIn(path, record);
      file.script.runInThisContext().call(exports, exports, require, module, path, dirname(path));
    } catch (error) {
      // As in Node.js, the next attempt must not get half of the exports.
      this.#loaded.delete(path);
      throw error;
    }
    return module.exports;
  }

  #loadLater(path: string): object {
    let deferred = this.#deferred.get(path);
    if (deferred === undefined) {
      deferred = deferredExports(() => this.#load(path) as object);
      this.#deferred.set(path, deferred);
    }
    return deferred.exports;
  }

  #requireIn(parent: string, { paths }: CachedFile): Require {
    const directory = dirname(parent);
    const resolve = (name: string): string => {
      // The program's own files import each other very often, and mostly within one directory.
      if (name.endsWith('.cjs') && isPath(name)) {
        const isSibling = name.startsWith('./') && name.lastIndexOf('/') === 1;
        return isSibling ? `${directory}${sep}${name.slice(2)}` : resolvePath(directory, name);
      }
      const known = paths[name];
      if (known !== undefined && (this.#loaded.has(known) || existsSync(known))) return known;
      this.#isOutdated ||= known !== undefined;
      paths[name] = createRequire(parent).resolve(name);
      return paths[name];
    };
    const load = (name: string): unknown => {
      if (!isPath(name) && isBuiltin(name)) return this.#nodeRequire(name);
      if (this.#deferrable?.test(name)) return this.#loadLater(resolve(name));
      const isCached =
        !parent.startsWith(this.#root) ||
        isPath(name) ||
        this.#packages.some((each) => `${name}/`.startsWith(`${each}/`));
      return isCached ? this.#load(resolve(name)) : this.#nodeRequire(name);
    };
    const isOfPackage = this.#packages.some((each) => parent.includes(`/node_modules/${each}/`));
    const require = (name: string): unknown => {
      // The modules of a package name each other without an extension, unlike its data files.
      const isSibling = isOfPackage && isPath(name) && extname(name) === '';
      const isOnDemand = isSibling || this.#onDemand.includes(name);
      return isOnDemand ? loadedOnDemand(() => load(name) as object) : load(name);
    };
    return Object.assign(require, { resolve });
  }
}

interface DeferredExports {
  readonly exports: object;
  readonly load: () => void;
}

/**
 * Returns an empty object that is filled with the exports of a module when one of them is first
 * read. Unlike {@link loadedOnDemand}, it is a plain object from then on, as hot code needs.
 */
function deferredExports(loadModule: () => object): DeferredExports {
  const load = (): void => {
    const loaded = loadModule();
    Object.assign(Object.setPrototypeOf(exports, Object.prototype), loaded);
  };
  // Reading a property that an object lacks asks its prototype.
  const loadAndGet = (_: object, name: string | symbol): unknown => {
    load();
    return Reflect.get(exports, name);
  };
  const exports: object = Object.create(new Proxy({}, { get: loadAndGet }));
  return { exports, load };
}

/** Returns a read-only view of the exports of a module, which loads the module at its first use. */
function loadedOnDemand(load: () => object): object {
  let loaded: object | undefined;
  const exports = (): object => {
    loaded ??= load();
    return loaded;
  };
  return new Proxy(
    {},
    {
      get: (_, name) => Reflect.get(exports(), name),
      has: (_, name) => name in exports(),
      ownKeys: () => Reflect.ownKeys(exports()),
      getOwnPropertyDescriptor(_, name) {
        const found = Reflect.getOwnPropertyDescriptor(exports(), name);
        return found && { ...found, configurable: true };
      },
    },
  );
}

function isPath(name: string): boolean {
  return name.startsWith('.') || isAbsolute(name);
}

/**
 * Opens a file with compiled code. Anyone who can write this file controls the process. The file
 * must therefore belong to the current user, to the owner of the source file or to root, and only
 * its owner may have write access.
 */
function openTrusted(
  path: string,
  code: string,
  checksum?: Checksum,
): number | 'missing' | 'unusable' {
  // On Windows the owner and the permissions of a file are not known.
  const user = process.getuid?.();
  if (user === undefined) return 'unusable';
  // Yarn's zip archives let a missing file be opened.
  if (!existsSync(path)) return 'missing';
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (error) {
    return isErrno(error, 'ENOENT') ? 'missing' : 'unusable';
  }
  const { uid, mode, mtimeMs } = fstatSync(file);
  const isOwn = uid === 0 || uid === user || uid === statSync(code).uid;
  const isTrusted = isOwn && (mode & WRITABLE_BY_OTHERS) === 0;
  if (isTrusted && mtimeMs === UNCHANGED * 1000 && (!checksum || isSound(file, checksum)))
    return file;
  closeSync(file);
  return isTrusted ? 'missing' : 'unusable';
}

function isSound(file: number, checksum: Checksum): boolean {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch {
    // A block that cannot be read is damage, too.
    return false;
  }
  const { length } = checksum(Buffer.alloc(0));
  return checksum(bytes.subarray(0, -length)).equals(bytes.subarray(-length));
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
