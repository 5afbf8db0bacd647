import { createRequire } from 'node:module';

/** After this many bytes of buffers, the young generation is collected. */
const COLLECT_AFTER_BYTES = 8 * 1024 * 1024;

type Collect = (options: { readonly type: 'minor' }) => void;

let collect: Collect | undefined;
let bytesSince = 0;

/**
 * Counts bytes that have passed through short-lived buffers, and frees these from time to time. A
 * stream of large buffers makes too few objects for V8 to collect the young generation by itself. V8
 * would collect the whole heap for each 64 MB, which takes as long as hashing them.
 */
export function noteBufferGarbage(bytes: number): void {
  bytesSince += bytes;
  if (bytesSince < COLLECT_AFTER_BYTES) return;
  bytesSince = 0;
  collect ??= collector();
  collect({ type: 'minor' });
}

function collector(): Collect {
  if (globalThis.gc !== undefined) return globalThis.gc as Collect;
  const load = createRequire(import.meta.url);
  try {
    const { setFlagsFromString }: typeof import('node:v8') = load('node:v8');
    const { runInNewContext }: typeof import('node:vm') = load('node:vm');
    setFlagsFromString('--expose-gc');
    try {
      return runInNewContext('gc');
    } finally {
      // Compiled code is cached only for the flags with which the process has started.
      setFlagsFromString('--no-expose-gc');
    }
  } catch {
    // Other runtimes have no such flag, and collect in their own way.
    return () => {};
  }
}
