import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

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

let gc: ((options?: { readonly type: 'minor' }) => void) | undefined;

/** Runs a garbage collection now. */
export function collectNow(kind: keyof typeof KINDS): void {
  if (gc === undefined) {
    // Only a context that is created under this flag gets the function.
    setFlagsFromString('--expose-gc');
    gc = runInNewContext('globalThis.gc');
    setFlagsFromString('--no-expose-gc');
  }
  if (kind === 'young') gc?.({ type: 'minor' });
  else gc?.();
}

function kindOf(entry: PerformanceEntry): number | undefined {
  return (entry as { readonly detail?: { readonly kind?: number } }).detail?.kind;
}
