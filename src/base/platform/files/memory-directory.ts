import type { MemoryFile } from './memory-file.js';

export type MemoryNode = MemoryFile | MemoryDirectory;

/**
 * An atomic change to a directory. Each name is set to a node, or removed if the node is undefined.
 */
export type DirectoryChange = readonly (readonly [name: string, node: MemoryNode | undefined])[];

/** A directory of the in-memory file system. */
export class MemoryDirectory {
  readonly kind = 'directory';
  readonly mode: number;
  readonly entries = new Map<string, MemoryNode>();

  constructor(mode: number) {
    this.mode = mode;
  }

  change(change: DirectoryChange): void {
    applyChange(this.entries, change);
  }

  /** Memory has nothing to sync. A simulated disk overrides this. */
  sync(): void {}
}

export function applyChange(entries: Map<string, MemoryNode>, change: DirectoryChange): void {
  for (const [name, node] of change) {
    if (node === undefined) entries.delete(name);
    else entries.set(name, node);
  }
}
