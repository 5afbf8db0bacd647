/**
 * The timers of Node.js as they were when this module was loaded. A test runner may replace the
 * global ones with fake timers, which stand still. A test server in that process must go on, as a
 * server in another process would.
 */

/** The fakes of Jest, Vitest and Sinon keep what they replace, in case they were there first. */
function real<Original extends object>(given: Original, name: string): Original {
  const { clock } = given as { clock?: Record<string, Original | undefined> };
  return clock?.[`_${name}`] ?? given;
}

export const setTimeout: typeof globalThis.setTimeout = real(globalThis.setTimeout, 'setTimeout');
export const clearTimeout: typeof globalThis.clearTimeout = real(
  globalThis.clearTimeout,
  'clearTimeout',
);
export const setInterval: typeof globalThis.setInterval = real(
  globalThis.setInterval,
  'setInterval',
);
export const clearInterval: typeof globalThis.clearInterval = real(
  globalThis.clearInterval,
  'clearInterval',
);
export const setImmediate: typeof globalThis.setImmediate = real(
  globalThis.setImmediate,
  'setImmediate',
);
export const clearImmediate: typeof globalThis.clearImmediate = real(
  globalThis.clearImmediate,
  'clearImmediate',
);
export const nextTick: typeof process.nextTick = real(process.nextTick, 'nextTick');
export const hrtime: typeof process.hrtime = real(process.hrtime, 'hrtime');
export const dateNow: () => number = real(Date, 'Date').now;

/** Whether `mock.timers` of node:test was enabled first. It gives no access to the real timers. */
export function areTimersMocked(): boolean {
  return [setTimeout, setInterval, setImmediate].some(({ name }) => name.startsWith('bound #'));
}

export function sleep(millis: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, millis));
}

/** Resolves after the events that are waiting have been handled. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Calls into a package that defers its work with the global `setImmediate`. */
export function withRealImmediate<Result>(call: () => Result): Result {
  const present = globalThis.setImmediate;
  if (present === setImmediate) return call();
  globalThis.setImmediate = setImmediate;
  try {
    return call();
  } finally {
    globalThis.setImmediate = present;
  }
}
