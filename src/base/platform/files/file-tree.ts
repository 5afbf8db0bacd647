import { parse, posix, resolve } from 'node:path';
import type { FileAccess } from './fs.js';
import { withSlashes } from './paths.js';
import { MAX_LINKS } from './places.js';

export interface TreeEntry extends FileAccess {
  /** Absolute and with slashes. Nothing but its last part is a symbolic link. */
  readonly path: string;
  readonly kind: 'file' | 'directory' | 'link';
  /** The bytes of a file, or the target of a link. Empty for a directory. */
  readonly content: Buffer;
  readonly modifiedMillis: number;
}

/** Returns the form of a path that a {@link TreeEntry} has. */
export function treePath(path: string): string {
  const absolute = resolve(path);
  return `/${withSlashes(absolute.slice(parse(absolute).root.length))}`;
}

/**
 * A copy of some small files of a machine, in memory, with all directories and symbolic links that
 * lead to them. `read-tree.ts` fills it, and `write-tree.ts` puts it back.
 */
export class FileTree {
  readonly #entries = new Map<string, TreeEntry>();

  get size(): number {
    return this.#entries.size;
  }

  /** A directory comes before its content. */
  get entries(): TreeEntry[] {
    return [...this.#entries.values()].sort((a, b) => (a.path < b.path ? -1 : 1));
  }

  /** The entries that are not directories. */
  get files(): TreeEntry[] {
    return this.entries.filter(({ kind }) => kind !== 'directory');
  }

  /**
   * Adds an entry, unless its path is taken or is not plainly inside a directory of the tree. So no
   * entry lies outside the root, or behind a link. Returns whether it was added.
   */
  add(entry: TreeEntry): boolean {
    const { path } = entry;
    const parent = posix.dirname(path);
    const isPlain = path !== '/' && !path.includes('\0') && treePath(path) === path;
    const hasParent = parent === '/' || this.#entries.get(parent)?.kind === 'directory';
    if (!isPlain || !hasParent || this.#entries.has(path)) return false;
    this.#entries.set(path, entry);
    return true;
  }

  /** Removes a file or a link. A directory stays, because it may have content. */
  deleteFile(path: string): void {
    if (this.#entries.get(path)?.kind !== 'directory') this.#entries.delete(path);
  }

  /** Returns the entry with exactly this {@link treePath}. */
  get(path: string): TreeEntry | undefined {
    return this.#entries.get(path);
  }

  /** Whether a path leads to a file or a directory. */
  has(path: string): boolean {
    return this.find(path) !== undefined;
  }

  /** Returns the sorted names in a directory; none for any other path. */
  namesIn(directory: string): string[] {
    const parent = this.find(directory)?.path;
    const paths = [...this.#entries.keys()].filter((path) => posix.dirname(path) === parent);
    return paths.map((path) => posix.basename(path)).sort();
  }

  /** Returns the file or directory that a path leads to, through any links. */
  find(path: string): TreeEntry | undefined {
    const parts = treePath(path).split('/');
    let [reached, links] = ['/', 0];
    for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
      const next = posix.join(reached, part);
      const entry = this.#entries.get(next);
      if (entry?.kind !== 'link') {
        reached = next;
        continue;
      }
      if (++links > MAX_LINKS) return undefined;
      const target = entry.content.toString();
      if (target.startsWith('/')) reached = '/';
      parts.unshift(...target.split('/'));
    }
    return this.#entries.get(reached);
  }
}
