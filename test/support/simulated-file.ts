import {
  copyRange,
  cutPages,
  MemoryFile,
  PAGE_SIZE,
  type Pages,
  storeRange,
} from '../../src/base/platform/files/memory-file.js';
import type { Random } from '../../src/base/platform/random/random.js';

/** Disks write a sector of this many bytes completely or not at all. */
const SECTOR_SIZE = 512;

/**
 * What happens to unsynced data in a power failure:
 * - `keep`: nothing is lost, as when only the process is killed.
 * - `lose`: everything is lost.
 * - `tear`: each sector keeps none, the first few, or all of its unsynced changes.
 * - `garble`: like `tear`, and some sectors contain random bytes.
 */
export type CrashMode = 'keep' | 'lose' | 'tear' | 'garble';

type Change =
  | { readonly kind: 'write'; readonly position: number; readonly bytes: Buffer }
  | { readonly kind: 'truncate'; readonly length: number };

/** A file of the simulated disk: its pages, and the changes since the last sync. */
export class SimulatedFile extends MemoryFile {
  #syncedSize = 0;
  /**
   * Maps each page that changed since the last sync to its contents at that sync, or to undefined
   * if the page did not exist then.
   */
  readonly #beforeImages = new Map<number, Buffer | undefined>();
  #changes: Change[] = [];

  /** Memory used by the contents, in bytes. */
  get allocated(): number {
    return this.pages.size * PAGE_SIZE;
  }

  /** Returns how many bytes a write to `[position, end)` would add to {@link allocated}. */
  growth(position: number, end: number): number {
    let pages = 0;
    for (let page = Math.floor(position / PAGE_SIZE); page * PAGE_SIZE < end; page++) {
      if (!this.pages.has(page)) pages++;
    }
    return pages * PAGE_SIZE;
  }

  override write(position: number, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#changes.push({ kind: 'write', position, bytes: Buffer.from(bytes) });
    this.#saveBeforeImages(position, position + bytes.length);
    super.write(position, bytes);
  }

  override truncate(length: number): void {
    this.#changes.push({ kind: 'truncate', length });
    const first = Math.floor(length / PAGE_SIZE);
    for (const page of this.pages.keys()) if (page >= first) this.#saveBeforeImage(page);
    super.truncate(length);
  }

  override sync(): void {
    this.#changes = [];
    this.#beforeImages.clear();
    this.#syncedSize = this.length;
  }

  /** Returns the file after a power failure. Its contents then count as synced. */
  afterCrash(random: Random, mode: CrashMode): SimulatedFile {
    const file = new SimulatedFile(this.mode);
    const survivor = mode === 'keep' ? this.#current() : this.#surviving(random, mode);
    file.pages = survivor.pages;
    file.length = survivor.size;
    file.#syncedSize = survivor.size;
    return file;
  }

  #current(): { pages: Pages; size: number } {
    const pages: Pages = new Map();
    for (const [page, bytes] of this.pages) pages.set(page, Buffer.from(bytes));
    return { pages, size: this.length };
  }

  #surviving(random: Random, mode: CrashMode): { pages: Pages; size: number } {
    const { pages } = this.#current();
    for (const [page, before] of this.#beforeImages) {
      if (before === undefined) pages.delete(page);
      else pages.set(page, Buffer.from(before));
    }
    if (mode === 'lose') return { pages, size: this.#syncedSize };
    const size = this.#sizeAfter(random.integer(this.#changes.length + 1));
    for (const page of this.#beforeImages.keys()) {
      for (let at = page * PAGE_SIZE; at < (page + 1) * PAGE_SIZE; at += SECTOR_SIZE) {
        this.#settleSector(pages, at, random, mode);
      }
    }
    cutPages(pages, size);
    return { pages, size };
  }

  /**
   * Applies only the first few changes to a sector; the number may be anything from none to all.
   * Later changes were still in the page cache and are lost.
   */
  #settleSector(pages: Pages, start: number, random: Random, mode: CrashMode): void {
    const end = start + SECTOR_SIZE;
    const touching = this.#changes.filter((change) =>
      change.kind === 'write'
        ? change.position < end && change.position + change.bytes.length > start
        : change.length < end,
    );
    if (touching.length === 0) return;
    const kept = touching.slice(0, random.integer(touching.length + 1));
    const sector = copyRange(pages, start, end);
    for (const change of kept) applyToSector(change, sector, start);
    if (mode === 'garble' && random.integer(4) === 0) {
      for (const change of touching) garbleSector(change, sector, start, random);
    }
    storeRange(pages, start, sector);
  }

  #sizeAfter(count: number): number {
    let size = this.#syncedSize;
    for (const change of this.#changes.slice(0, count)) {
      if (change.kind === 'truncate') size = change.length;
      else size = Math.max(size, change.position + change.bytes.length);
    }
    return size;
  }

  #saveBeforeImages(start: number, end: number): void {
    for (let page = Math.floor(start / PAGE_SIZE); page * PAGE_SIZE < end; page++) {
      this.#saveBeforeImage(page);
    }
  }

  #saveBeforeImage(page: number): void {
    if (this.#beforeImages.has(page)) return;
    const bytes = this.pages.get(page);
    this.#beforeImages.set(page, bytes === undefined ? undefined : Buffer.from(bytes));
  }
}

function applyToSector(change: Change, sector: Buffer, start: number): void {
  if (change.kind === 'truncate') {
    sector.fill(0, Math.max(0, change.length - start));
    return;
  }
  const from = Math.max(start, change.position);
  const to = Math.min(start + sector.length, change.position + change.bytes.length);
  sector.set(change.bytes.subarray(from - change.position, to - change.position), from - start);
}

/**
 * Overwrites the bytes that `change` wrote into the sector with random bytes. The other bytes of
 * the sector stay intact.
 */
function garbleSector(change: Change, sector: Buffer, start: number, random: Random): void {
  if (change.kind === 'truncate') return;
  const from = Math.max(start, change.position);
  const to = Math.min(start + sector.length, change.position + change.bytes.length);
  sector.set(random.bytes(to - from), from - start);
}
