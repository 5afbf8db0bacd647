import type { Timer } from './clock.js';

/** Calls `callback` every `intervalMillis` until cancelled, without keeping the process alive. */
export function setBackgroundPeriodic(intervalMillis: number, callback: () => void): Timer {
  const timer = setInterval(callback, intervalMillis).unref();
  return { cancel: () => clearInterval(timer) };
}
