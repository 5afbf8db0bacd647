/** Returns a promise to wait for, or undefined to continue immediately. */
export type Pause = () => Promise<void> | undefined;

/**
 * Returns the numbers from 0 to `length - 1`, sorted with `compare`. The sort is stable. This is a
 * merge sort that calls `pause` after about every `stepCompares` comparisons, so that sorting a
 * million items can be spread over many turns of the event loop.
 */
export async function sortIndexesInSteps(
  length: number,
  compare: (a: number, b: number) => number,
  stepCompares: number,
  pause: Pause,
): Promise<Uint32Array> {
  let from = new Uint32Array(length);
  let to = new Uint32Array(length);
  for (let i = 0; i < length; i++) from[i] = i;
  const runLength = runLengthOf(stepCompares);
  for (let start = 0; runLength > 1 && start < length; start += runLength) {
    from.subarray(start, start + runLength).sort((a, b) => compare(a, b) || a - b);
    const waiting = pause();
    if (waiting !== undefined) await waiting;
  }
  let compares = 0;
  for (let width = runLength; width < length; width *= 2) {
    for (let start = 0; start < length; start += 2 * width) {
      const middle = Math.min(start + width, length);
      const end = Math.min(middle + width, length);
      let left = start;
      let right = middle;
      for (let at = start; at < end; at++) {
        const takesLeft =
          left < middle &&
          (right === end || compare(from[left] as number, from[right] as number) <= 0);
        to[at] = from[takesLeft ? left++ : right++] as number;
        if (++compares < stepCompares) continue;
        compares = 0;
        const waiting = pause();
        if (waiting !== undefined) await waiting;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}

/**
 * Returns how many items can be sorted with `compares` comparisons. The result is a power of two.
 */
function runLengthOf(compares: number): number {
  let length = 1;
  while (2 * length * Math.log2(2 * length) <= compares) length *= 2;
  return length;
}
