import { createReadStream, type Stats } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { dirname, isAbsolute, join, parse, resolve, sep } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { errnoError, isErrno, isSystemError } from '../errno.js';
import { fileErrorText } from './file-error-text.js';
import { FileTree, type TreeEntry, treePath } from './file-tree.js';
import { MAX_LINKS } from './places.js';

const MODE_BITS = 0o7777;
const MIB = 1024 * 1024;

export interface TreeLimits {
  readonly maxBytes: number;
  /** Counts files, links and directories. */
  readonly maxEntries: number;
}

export interface AdditionOptions {
  /** Limits for this addition alone. */
  readonly limits?: TreeLimits | undefined;
  /** Says whether something in a directory is left out. */
  readonly skips?: ((path: string) => Promise<boolean>) | undefined;
  /** Gets the problems in place of {@link TreeReader.problems}. */
  readonly problems?: Set<string> | undefined;
}

class LimitReached extends Error {}

/** What one call of {@link TreeReader.add} has read so far. */
interface Addition extends AdditionOptions {
  readonly problems: Set<string>;
  readonly entries: Map<string, TreeEntry>;
  /** The directories that have been listed, so that a loop of links ends. */
  readonly listed: Set<string>;
  bytes: number;
}

/**
 * Copies files of this machine into a {@link FileTree}. A symbolic link is kept as a link, and what
 * it points to is copied too, because the link alone would be of no use on another machine.
 */
export class TreeReader {
  readonly tree = new FileTree();
  /** Why something is not in the tree. One file that cannot be read costs no other. */
  readonly problems = new Set<string>();
  readonly #limits: TreeLimits;
  readonly #used = { bytes: 0, entries: 0 };

  constructor(limits: TreeLimits) {
    this.#limits = limits;
  }

  /** Adds a file, or a directory with its content. Adds none of it if that would pass a limit. */
  async add(
    path: string,
    need: 'required' | 'if-present',
    options: AdditionOptions = {},
  ): Promise<void> {
    const { problems = this.problems } = options;
    const addition: Addition = {
      ...options,
      problems,
      entries: new Map(),
      listed: new Set(),
      bytes: 0,
    };
    try {
      // The directories and links that lead to nothing are of no use.
      if (!(await this.#visit(resolve(path), need, addition))) return;
    } catch (error) {
      if (!(error instanceof LimitReached)) throw error;
      problems.add(`${path} would pass the limit of ${error.message}`);
      return;
    }
    for (const entry of addition.entries.values()) this.tree.add(entry);
    this.#used.bytes += addition.bytes;
    this.#used.entries += addition.entries.size;
  }

  /** Returns whether the path could be read. */
  async #visit(
    path: string,
    need: 'required' | 'if-present',
    addition: Addition,
  ): Promise<boolean> {
    try {
      const { realPath, kind } = await this.#follow(path, addition);
      if (kind === undefined && need === 'required')
        addition.problems.add(`${path} is neither a regular file nor a directory`);
      if (kind !== 'directory' || addition.listed.has(realPath)) return kind !== undefined;
      addition.listed.add(realPath);
      for (const name of await readdir(realPath)) {
        const inside = join(realPath, name);
        if (await addition.skips?.(inside)) continue;
        // A name that is not UTF-8 cannot be opened, and must not pass for a file that has vanished.
        await this.#visit(inside, name.includes('\uFFFD') ? 'required' : 'if-present', addition);
      }
      return true;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      if (need === 'required' || !isErrno(error, 'ENOENT', 'ENOTDIR', 'ELOOP'))
        addition.problems.add(fileErrorText('read', path, error));
      return false;
    }
  }

  /** Resolves a path part by part, as the system does, and copies each part on the way. */
  async #follow(
    path: string,
    addition: Addition,
  ): Promise<{ readonly realPath: string; readonly kind: TreeEntry['kind'] | undefined }> {
    const parts = partsOf(path);
    let realPath = parse(path).root;
    let kind: TreeEntry['kind'] | undefined;
    let links = 0;
    for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
      const next = join(realPath, part);
      const isRoot = dirname(next) === next;
      const entry = isRoot ? undefined : await this.#entryAt(next, addition);
      if (entry?.kind !== 'link') {
        [realPath, kind] = [next, isRoot ? 'directory' : entry?.kind];
        continue;
      }
      if (++links > MAX_LINKS) throw errnoError('ELOOP', 'open', path);
      const target = entry.content.toString();
      if (isAbsolute(target)) realPath = parse(target).root;
      parts.unshift(...partsOf(target));
    }
    return { realPath, kind };
  }

  /** Returns undefined for a socket, a pipe or a device, which is never opened. */
  async #entryAt(realPath: string, addition: Addition): Promise<TreeEntry | undefined> {
    const path = treePath(realPath);
    const known = this.tree.get(path) ?? addition.entries.get(path);
    if (known !== undefined) return known;
    const stats = await lstat(realPath);
    const kind = kindOf(stats);
    if (kind === undefined) return undefined;

    const { maxBytes, maxEntries } = this.#limits;
    const own = addition.limits ?? this.#limits;
    const entries = addition.entries.size;
    if (this.#used.entries + entries >= maxEntries || entries >= own.maxEntries) {
      const limit = entries >= own.maxEntries ? own.maxEntries : maxEntries;
      throw new LimitReached(`${limit} files and directories`);
    }
    const room = Math.min(maxBytes - this.#used.bytes, own.maxBytes) - addition.bytes;
    const content =
      kind === 'file' && stats.size > room ? undefined : await contentOf(realPath, kind, room);
    if (content === undefined || content.length > room) {
      const limit = room + addition.bytes === own.maxBytes ? own.maxBytes : maxBytes;
      throw new LimitReached(`${limit / MIB} MiB`);
    }

    const { uid, gid, mode, mtimeMs } = stats;
    const entry = {
      path,
      kind,
      content,
      uid,
      gid,
      mode: mode & MODE_BITS,
      modifiedMillis: mtimeMs,
    };
    addition.entries.set(path, entry);
    addition.bytes += content.length;
    return entry;
  }
}

function partsOf(path: string): string[] {
  return path.slice(parse(path).root.length).split(sep);
}

export function kindOf(stats: Stats): TreeEntry['kind'] | undefined {
  if (stats.isSymbolicLink()) return 'link';
  if (stats.isDirectory()) return 'directory';
  return stats.isFile() ? 'file' : undefined;
}

/** Returns {@link TreeEntry.content}. Of a larger file, it reads one byte more than `maxBytes`. */
export async function contentOf(
  path: string,
  kind: TreeEntry['kind'],
  maxBytes: number,
): Promise<Buffer> {
  if (kind === 'directory') return Buffer.alloc(0);
  if (kind === 'link') return Buffer.from(await readlink(path));
  return buffer(createReadStream(path, { end: maxBytes }));
}
