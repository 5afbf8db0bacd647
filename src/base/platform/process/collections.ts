import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';

const KINDS = {
  young: constants.NODE_PERFORMANCE_GC_MINOR,
  full: constants.NODE_PERFORMANCE_GC_MAJOR,
} as const;

/**
 * Reports each garbage collection of this thread in a later turn of the event loop, with the time
 * at which it began. Returns a function that unsubscribes.
 */
export function onCollection(
  kind: keyof typeof KINDS,
  listener: (atMillis: number) => void,
): () => void {
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      if (kindOf(entry) === KINDS[kind]) listener(entry.startTime);
    }
  });
  observer.observe({ type: 'gc' });
  return () => observer.disconnect();
}

/** Calls `listener` after full garbage collections. Returns a function that unsubscribes. */
export type OnFullCollection = (listener: () => void) => () => void;

export const onFullCollection: OnFullCollection = (listener) => onCollection('full', listener);

function kindOf(entry: PerformanceEntry): number | undefined {
  return (entry as { readonly detail?: { readonly kind?: number } }).detail?.kind;
}
