import { statSync } from 'node:fs';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { freeAddressSpace } from '../../base/platform/process/address-space.js';
import { setBackgroundPeriodic } from '../../base/platform/time/background-timer.js';
import { canMapForReading } from './lmdb-map.js';
import { hasReaderTable } from './lmdb-open.js';

/** A tool that has read nothing for this long is waiting, for example for a pager. */
const PIN_IDLE_MILLIS = 5000;
/** A tool that is waiting gives up its pin when the file has grown by this many bytes meanwhile. */
export const MAX_IDLE_GROWTH_BYTES = 16 * 2 ** 20;

/** Prevents LMDB from overwriting the pages of a commit until the pin is released. */
export interface LmdbPin {
  /** False once the pin is released or lost. */
  readonly isHeld: boolean;
  /** Tells the pin that the file is still being read. */
  touch(): void;
  release(): Promise<void>;
}

/**
 * Holds a read transaction on an LMDB file that a server may be writing to, so that the state being
 * read stays intact. LMDB reads only the meta pages for this, so damage elsewhere in the file
 * cannot crash the process. Returns undefined if LMDB cannot open the file, or if its reader table
 * is missing. A missing table means that no process has the file open.
 *
 * While the transaction is open, the server can reuse no page, and the growth counts against its
 * quota. A tool that has stopped reading therefore loses its pin. Without a pin, LmdbFile detects
 * pages that were overwritten.
 */
export async function pinLmdbFile(
  fs: Fs,
  path: string,
  idleMillis: number = PIN_IDLE_MILLIS,
): Promise<LmdbPin | undefined> {
  // LMDB can open only real files.
  const end = fs === nodeFs ? await beginReading(path) : undefined;
  if (end === undefined) return undefined;
  let idleFrom: number | undefined;
  let released: Promise<void> | undefined;
  const release = (): Promise<void> => {
    timer.cancel();
    released ??= end();
    return released;
  };
  const timer = setBackgroundPeriodic(idleMillis, () => {
    const bytes = lengthOf(path);
    idleFrom ??= bytes;
    // The owner's call of `release` reports a failure.
    if (bytes - idleFrom > MAX_IDLE_GROWTH_BYTES) release().catch(() => {});
  });
  return {
    get isHeld() {
      return released === undefined;
    },
    touch() {
      idleFrom = undefined;
    },
    release,
  };
}

/** Returns a function that ends the transaction, or undefined if none can be opened. */
async function beginReading(path: string): Promise<(() => Promise<void>) | undefined> {
  let close: (() => Promise<void>) | undefined;
  try {
    if (!(await hasReaderTable(path))) return undefined;
    if (!canMapForReading(lengthOf(path), freeAddressSpace())) return undefined;
    const { open } = await import('lmdb');
    const root = open(path, { noSubdir: true, readOnly: true });
    close = () => root.close();
    const transaction = root.useReadTransaction();
    return () => {
      transaction.done();
      return root.close();
    };
  } catch {
    await close?.();
    return undefined;
  }
}

function lengthOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
