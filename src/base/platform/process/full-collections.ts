import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';

/** Calls `listener` after full garbage collections. Returns a function that unsubscribes. */
export type OnFullCollection = (listener: () => void) => () => void;

/** Reports each full garbage collection of this thread in a later turn of the event loop. */
export const onFullCollection: OnFullCollection = (listener) => {
  const observer = new PerformanceObserver((list) => {
    if (list.getEntries().some(isFullCollection)) listener();
  });
  observer.observe({ type: 'gc' });
  return () => observer.disconnect();
};

function isFullCollection(entry: PerformanceEntry): boolean {
  const { detail } = entry as { readonly detail?: { readonly kind?: number } };
  return detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
