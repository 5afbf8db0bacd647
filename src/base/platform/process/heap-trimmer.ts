import type { CCalls } from '../c-library.js';
import { onFullCollection } from './collections.js';

/** Time after a full garbage collection in which V8 frees the dead buffers, in ms. */
const SETTLE_MILLIS = 1000;
/** The process is idle if its event loop was busy for less than this share of that time. */
const IDLE_SHARE = 0.2;

/**
 * Returns the C library's free memory to the system when a full garbage collection is followed by
 * an idle second. Buffers and V8's compiler use that memory, and glibc by itself keeps all of it
 * that lies below a block in use. A busy process would need the memory again at once.
 */
export function trimHeapWhenIdle({ library }: CCalls): void {
  let trim: (padding: number) => number;
  try {
    trim = library.func('int malloc_trim(size_t padding)');
  } catch {
    // musl has no such function. It returns free memory by itself.
    return;
  }
  let timer: NodeJS.Timeout | undefined;
  const wait = (): void => {
    const before = performance.eventLoopUtilization();
    clearTimeout(timer);
    timer = setTimeout(() => {
      if (performance.eventLoopUtilization(before).utilization < IDLE_SHARE) trim(0);
      else wait();
    }, SETTLE_MILLIS).unref();
  };
  onFullCollection(wait);
  // The start leaves free memory behind, too.
  wait();
}
