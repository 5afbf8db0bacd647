import type { CCalls } from '../c-library.js';
import { onCollection } from './collections.js';

/** Time after a garbage collection in which V8 frees the dead buffers, in ms. */
const SETTLE_MILLIS = 1000;
/** The process is idle if its event loop was busy for less than this share of that time. */
const IDLE_SHARE = 0.2;

/**
 * Returns the C library's free memory to the system when an idle second follows a full garbage
 * collection or a busy second. Buffers and V8's compiler use that memory, and glibc by itself keeps
 * all of it that lies below a block in use. A busy process would need the memory again at once.
 */
export function trimHeapWhenIdle(
  { library }: CCalls,
  observe: typeof onCollection = onCollection,
): void {
  let trim: (padding: number) => number;
  try {
    trim = library.func('int malloc_trim(size_t padding)');
  } catch {
    // musl has no such function. It returns free memory by itself.
    return;
  }
  let timer: NodeJS.Timeout | undefined;
  const wait = (isDue: boolean): void => {
    const before = performance.eventLoopUtilization();
    clearTimeout(timer);
    timer = setTimeout(() => {
      timer = undefined;
      if (performance.eventLoopUtilization(before).utilization >= IDLE_SHARE) wait(true);
      else if (isDue) trim(0);
    }, SETTLE_MILLIS).unref();
  };
  observe('full', () => wait(true));
  // A burst may end without a full collection.
  observe('young', () => {
    if (timer === undefined) wait(false);
  });
  // The start leaves free memory behind, too.
  wait(true);
}
