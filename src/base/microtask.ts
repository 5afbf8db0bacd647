const SETTLED = Promise.resolve();

/** Like `queueMicrotask`, and three times as fast. An error becomes an unhandled rejection. */
export function inMicrotask(callback: () => void): void {
  void SETTLED.then(callback);
}
