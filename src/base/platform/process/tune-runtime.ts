import { setFlagsFromString } from 'node:v8';
import { useNativeCrc32c } from '../../crc32c.js';
import { loadCLibrary } from '../c-library.js';
import { sizeHeapByLoad } from './heap-sizing.js';
import { trimHeapWhenIdle } from './heap-trimmer.js';
import { loadNativeCrc32c } from './native-crc32c.js';

/**
 * Tunes global Node.js settings for a server. Call it only in a process that runs nothing but the
 * server.
 */
export async function tuneRuntime(): Promise<void> {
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
