import { createHash } from 'node:crypto';

/*
 * Helpers for streams of bytes, and for working on several chunks or files at once with a bounded
 * amount of memory.
 */

/** Reads all chunks and returns their SHA-256 in hexadecimal. */
export async function sha256Of(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of chunks) hash.update(chunk);
  return hash.digest('hex');
}

/** Yields `first`, then the remaining chunks. */
export async function* startingWith(
  first: Uint8Array,
  others: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield first;
  yield* others;
}

/**
 * Reads ahead. `start` has at least `length` bytes, unless the whole input is shorter. `all` yields
 * the whole input, including `start`.
 */
export async function peek(
  chunks: AsyncGenerator<Uint8Array>,
  length: number,
): Promise<{ readonly start: Buffer; readonly all: AsyncGenerator<Uint8Array> }> {
  let start: Buffer = Buffer.alloc(0);
  while (start.length < length) {
    const next = await chunks.next();
    if (next.done === true) break;
    start = start.length === 0 ? Buffer.from(next.value) : Buffer.concat([start, next.value]);
  }
  return { start, all: startingWith(start, chunks) };
}

/**
 * Yields the results of `work` in the order of the items. Up to `limit` items are fetched and
 * worked on ahead, also while the consumer is busy. `work` is called in the order of the items.
 */
export async function* inParallel<Item, Result>(
  items: AsyncGenerator<Item>,
  limit: number,
  work: (item: Item) => Promise<Result>,
): AsyncGenerator<Result> {
  const start = (): Promise<{ readonly result: Result } | undefined> => {
    const working = items
      .next()
      .then(async (next) => (next.done === true ? undefined : { result: await work(next.value) }));
    // Prevents an unhandled rejection. The loop below still throws the error when it reaches this
    // item.
    working.catch(() => {});
    return working;
  };
  const started = Array.from({ length: limit }, start);
  try {
    for (let next = await started.shift(); next !== undefined; next = await started.shift()) {
      started.push(start());
      yield next.result;
    }
  } finally {
    await Promise.allSettled(started);
    await items.return(undefined);
  }
}

/** Returns the results of `work` for all items, of which up to `limit` are worked on at once. */
export async function mapInParallel<Item, Result>(
  items: Iterable<Item>,
  limit: number,
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for await (const result of inParallel(oneByOne(items), limit, work)) results.push(result);
  return results;
}

export async function* oneByOne<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
): AsyncGenerator<Item> {
  yield* items;
}
