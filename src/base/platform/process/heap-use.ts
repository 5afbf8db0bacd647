import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';

const MEBIBYTE = 2 ** 20;
/** The young generation reserves this many semi-spaces. */
const SEMI_SPACES = 3;

/** The old generation of V8's heap, in bytes. V8 ends the process if it exceeds its limit. */
export interface HeapUse {
  readonly used: number;
  readonly limit: number;
}

export function heapUse(): HeapUse {
  const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'));
  const options = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ');
  return {
    used: old.reduce((sum, space) => sum + space.space_used_size, 0),
    limit: oldGenerationLimit(getHeapStatistics().heap_size_limit, options),
  };
}

/**
 * V8 reports only the limit of both generations together. Unless the options of Node.js set one of
 * them, the young one is a few percent of that.
 */
export function oldGenerationLimit(heapLimit: number, options: string): number {
  const sizeOf = (space: string): number => {
    const flag = new RegExp(`--max[-_]${space}[-_]space[-_]size[= ](\\d+)`, 'g');
    return MEBIBYTE * Number([...options.matchAll(flag)].at(-1)?.[1] ?? 0);
  };
  return sizeOf('old') || heapLimit - SEMI_SPACES * sizeOf('semi');
}
