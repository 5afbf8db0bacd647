import { getHeapStatistics } from 'node:v8';
import type { CCalls } from '../c-library.js';
import { collectNow, onCollection } from './collections.js';

/** Time after a garbage collection in which V8 frees the dead buffers, in ms. */
const SETTLE_MILLIS = 1000;
/** The process is idle if its event loop was busy for less than this share of that time. */
const IDLE_SHARE = 0.2;
/** V8 shrinks the young generation in a collection that follows 5 s with few allocations. */
const QUIET_MILLIS = 6000;
/** Fewer young collections than this do not make it grow much. */
export const BURST_COLLECTIONS = 8;
/** A full collection is worth its pause only if the load stays away for this many ms. */
const OVERDUE_MILLIS = 60_000;
/** A full collection of a smaller heap stops the process for less than about 50 ms. */
export const SMALL_HEAP_BYTES: number = 32 * 1024 * 1024;

/**
 * Returns the C library's free memory to the system when an idle second follows a full garbage
 * collection or a busy second. Buffers and V8's compiler use that memory, and glibc by itself keeps all of it
 * that lies below a block in use. A busy process would need the memory again at once.
 *
 * A quiet process may not collect for minutes, and would keep its young generation and the dead
 * buffers in it. So a burst is followed by one more young collection. V8 may add a full one,
 * but often does not for a small heap, whose dead buffers it ignores. That heap then gets one here.
 */
export function trimHeapWhenIdle(
  { library }: CCalls,
  observe: typeof onCollection = onCollection,
  collect: typeof collectNow = collectNow,
  usedBytes: () => number = () => getHeapStatistics().used_heap_size,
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
  // The numbers of young collections since the last burst and since the last full collection.
  let collections = 0;
  let sinceFull = 0;
  let overdue: NodeJS.Timeout | undefined;
  const quiet = setTimeout(() => {
    if (collections < BURST_COLLECTIONS) return;
    collections = 0;
    collect('young');
    wait(true);
    clearTimeout(overdue);
    overdue = setTimeout(() => {
      if (
        collections < BURST_COLLECTIONS &&
        sinceFull >= BURST_COLLECTIONS &&
        usedBytes() < SMALL_HEAP_BYTES
      ) {
        collect('full');
      }
    }, OVERDUE_MILLIS - QUIET_MILLIS).unref();
  }, QUIET_MILLIS).unref();
  observe('full', () => {
    sinceFull = 0;
    wait(true);
  });
  // A burst may end without a full collection.
  observe('young', () => {
    collections++;
    sinceFull++;
    quiet.refresh();
    if (timer === undefined) wait(false);
  });
  // The start leaves free memory behind, too.
  wait(true);
}
