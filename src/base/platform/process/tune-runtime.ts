import { setFlagsFromString } from 'node:v8';
import { useNativeCrc32c } from '../../crc32c.js';
import { loadCLibrary } from '../c-library.js';
import { sizeHeapByLoad } from './heap-sizing.js';
import { trimHeapWhenIdle } from './heap-trimmer.js';
import { loadNativeCrc32c } from './native-crc32c.js';

/**
 * Size of the pool from which Node.js allocates small buffers, in bytes. Every request needs
 * several small buffers, so with the default of 8 KiB Node.js would create a new pool every few
 * requests.
 */
const BUFFER_POOL_BYTES = 64 * 1024;

/**
 * Tunes global Node.js settings for a server. Call it only in a process that runs nothing but the
 * server.
 */
export async function tuneRuntime(): Promise<void> {
  Buffer.poolSize = BUFFER_POOL_BYTES;
  useNativeCrc32c(loadNativeCrc32c());
  await tuneHeap();
  // If many requests are in flight during a garbage collection, V8 may conclude that request
  // objects are long-lived and allocate all later ones in the old generation. Their buffers then
  // stay in memory until a full collection, which costs time and about 100 MB under load.
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/** Lets the memory of a process follow its load. This lasts until the process ends. */
export async function tuneHeap(): Promise<void> {
  const calls = await loadCLibrary();
  if (calls !== undefined) trimHeapWhenIdle(calls);
  sizeHeapByLoad();
}
