/** Work that can be interrupted at every `yield` and continued with the next step. */
export type Steps<Result> = Generator<void, Result, void>;

/** Runs all remaining steps and returns the result. */
export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Number of items sorted or merged in one step. */
const SORTED_PER_STEP = 2048;

const compareStrings = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Sorts strings like `sort()`. Each step is short, however many strings there are. */
export function sortInSteps(items: Iterable<string>): Steps<string[]> {
  return sortByInSteps(items, compareStrings);
}

/** Sorts like `sort(compare)`, in short steps. Equal items keep their order. */
export function* sortByInSteps<Item>(
  items: Iterable<Item>,
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  let runs: Item[][] = [];
  let run: Item[] = [];
  for (const item of items) {
    run.push(item);
    if (run.length < SORTED_PER_STEP) continue;
    runs.push(run.sort(compare));
    run = [];
    yield;
  }
  runs.push(run.sort(compare));
  while (runs.length > 1) {
    const merged: Item[][] = [];
    for (let at = 0; at < runs.length; at += 2) {
      const left = runs[at] as Item[];
      const right = runs[at + 1];
      merged.push(right === undefined ? left : yield* merge(left, right, compare));
    }
    runs = merged;
  }
  return runs[0] as Item[];
}

function* merge<Item>(
  left: readonly Item[],
  right: readonly Item[],
  compare: (a: Item, b: Item) => number,
): Steps<Item[]> {
  const merged: Item[] = [];
  let fromLeft = 0;
  let fromRight = 0;
  while (fromLeft < left.length && fromRight < right.length) {
    const a = left[fromLeft] as Item;
    const b = right[fromRight] as Item;
    if (compare(a, b) <= 0) {
      merged.push(a);
      fromLeft++;
    } else {
      merged.push(b);
      fromRight++;
    }
    if (merged.length % SORTED_PER_STEP === 0) yield;
  }
  for (; fromLeft < left.length; fromLeft++) {
    merged.push(left[fromLeft] as Item);
    if (merged.length % SORTED_PER_STEP === 0) yield;
  }
  for (; fromRight < right.length; fromRight++) {
    merged.push(right[fromRight] as Item);
    if (merged.length % SORTED_PER_STEP === 0) yield;
  }
  return merged;
}
