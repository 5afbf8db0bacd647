import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join } from 'node:path';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { IS_NODE } from '../system.js';

/**
 * `node --enable-source-maps` has an effect only on Node's own loader, which takes no cache. Deno
 * always has source maps on, but its loader fails on the installed oclif outside of a project.
 */
export const NEEDS_OWN_LOADER: boolean = IS_NODE && process.sourceMapsEnabled;

/** An entry is a file with a checksum, a line of JSON for `runs`, and `code`. */
interface Entry {
  /** The kinds of run whose functions are in the code. V8 compiles a function when it first runs. */
  readonly runs: readonly string[];
  readonly code: Buffer;
}

interface CompiledFile {
  readonly entryName: string;
  readonly sourceChecksum: number;
  readonly script: Script;
  readonly cachedRuns: readonly string[];
}

const CHECKSUM_BYTES = 4;
const WRITABLE_BY_OTHERS = 0o022;
const WRAPPER_START = '(function (exports, require, module, __filename, __dirname) { ';
const WRAPPER_END = '\n})';

/**
 * Keeps V8's compiled code between processes. A command starts sooner with it than with Node's own
 * cache (`cli/DESIGN.md`). A cache that is missing, damaged, outdated or read-only only costs time.
 */
export class CompileCache {
  /** Where this user saves entries. */
  readonly #ownDirectory: string | undefined;
  /** Where entries are looked for, in this order. */
  readonly #directories: readonly string[];
  readonly #engine = engineName();
  readonly #unsaved: CompiledFile[] = [];

  /**
   * The owner of the installation keeps the cache there, for all users. Other users add theirs in
   * the temporary directory.
   */
  constructor(installation: string) {
    const user = process.getuid?.();
    const owner = statSync(installation).uid;
    const shared = join(installation, 'compile-cache');
    const personal = join(process.env.TMPDIR || '/tmp', `etcdkit-compile-cache-${user}`);
    // Windows does not tell who may write to a directory.
    if (user === undefined) {
      this.#directories = [];
      return;
    }
    this.#ownDirectory = user === owner && canWrite(installation) ? shared : personal;
    this.#directories = [
      ...(this.#ownDirectory === personal && isTrusted(personal, user) ? [personal] : []),
      ...(isTrusted(shared, owner) ? [shared] : []),
    ];
  }

  /** Compiles a CommonJS file. The value of the script is the usual function around its code. */
  compile(path: string, source: Buffer): Script {
    const entryName = `${basename(path)}-${crc32(path + this.#engine).toString(16)}.cache`;
    const sourceChecksum = crc32(source);
    let entry: Entry | undefined;
    for (const directory of this.#directories) {
      entry ??= readEntry(join(directory, entryName), sourceChecksum);
    }
    const script = new Script(`${WRAPPER_START}${source}${WRAPPER_END}`, {
      filename: path,
      columnOffset: -WRAPPER_START.length,
      cachedData: entry?.code,
    });
    const cachedRuns = entry === undefined || script.cachedDataRejected ? [] : entry.runs;
    this.#unsaved.push({ entryName, sourceChecksum, script, cachedRuns });
    return script;
  }

  /** Saves the code that has been compiled so far, unless the cache covers this kind of run. */
  save(run: string): void {
    const files = this.#unsaved.splice(0).filter(({ cachedRuns }) => !cachedRuns.includes(run));
    const directory = this.#ownDirectory;
    if (directory === undefined || files.length === 0) return;
    try {
      if (!existsSync(directory)) mkdirSync(directory, 0o755);
      if (!isTrusted(directory, process.getuid?.())) return;
      for (const { entryName, sourceChecksum, script, cachedRuns } of files) {
        const entry = { runs: [...cachedRuns, run], code: script.createCachedData() };
        writeEntry(join(directory, entryName), entry, sourceChecksum);
      }
    } catch {
      // The disk is full or read-only. The only consequence is a slower start.
    }
  }
}

/** V8 accepts only code that the same release has compiled with the same flags. */
function engineName(): string {
  const release = `${process.version}-${process.arch}`;
  // Most processes have no flags, and need not load this large module.
  if (process.execArgv.length === 0 && !process.env.NODE_OPTIONS) return release;
  const v8: typeof import('node:v8') = createRequire(import.meta.url)('node:v8');
  return `${release}-${v8.cachedDataVersionTag()}`;
}

/**
 * The checksum covers the source and the entry. V8 itself compares only the length of the source,
 * and crashes on damaged code.
 */
function readEntry(path: string, sourceChecksum: number): Entry | undefined {
  try {
    const bytes = readFileSync(path);
    const content = bytes.subarray(CHECKSUM_BYTES);
    if (bytes.readUInt32LE() !== crc32(content, sourceChecksum)) return undefined;
    const codeStart = content.indexOf('\n') + 1;
    const runs = JSON.parse(content.toString('utf8', 0, codeStart));
    return { runs, code: content.subarray(codeStart) };
  } catch {
    // The entry is missing, empty or unreadable.
    return undefined;
  }
}

function writeEntry(path: string, { runs, code }: Entry, sourceChecksum: number): void {
  const header = Buffer.from(`${JSON.stringify(runs)}\n`);
  const bytes = Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), header, code]);
  bytes.writeUInt32LE(crc32(bytes.subarray(CHECKSUM_BYTES), sourceChecksum));
  // Packages and archives leave out the files with this extension.
  const unfinished = `${path}.${process.pid}.cache`;
  try {
    writeFileSync(unfinished, bytes, { flag: 'wx', mode: 0o644 });
    renameSync(unfinished, path);
  } catch (error) {
    rmSync(unfinished, { force: true });
    throw error;
  }
}

/** Whoever can write the cache controls the process, so only the expected owner may be able to. */
function isTrusted(directory: string, owner: number | undefined): boolean {
  try {
    const stats = lstatSync(directory);
    return stats.isDirectory() && stats.uid === owner && (stats.mode & WRITABLE_BY_OTHERS) === 0;
  } catch {
    return false;
  }
}

function canWrite(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
