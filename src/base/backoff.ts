/**
 * Returns a pause that doubles with each failure, up to a limit.
 * @param earlierFailures number of failures before the one that causes this pause
 */
export function doublingMillis(
  firstMillis: number,
  maxMillis: number,
  earlierFailures: number,
): number {
  return Math.min(firstMillis * 2 ** earlierFailures, maxMillis);
}
