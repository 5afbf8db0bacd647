import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { memoryKnownToNode, memoryLimit } from './memory-limit.js';

const MEBIBYTE = 2 ** 20;
/** The young generation reserves this many semi-spaces. */
const SEMI_SPACES = 3;
/** V8 gives the old generation half of the memory, but at least this many bytes. */
const LEAST_OLD_BYTES = 256 * MEBIBYTE;

/** What V8 would allow if Node.js knew the memory limits of the cgroups above its own. */
let limitByParents: number | undefined;

/** The old generation of V8's heap, in bytes. V8 ends the process if it exceeds its limit. */
export interface HeapUse {
  readonly used: number;
  readonly limit: number;
}

export function heapUse(): HeapUse {
  const old = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'));
  const options = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ');
  limitByParents ??=
    memoryLimit() < memoryKnownToNode()
      ? Math.max(LEAST_OLD_BYTES, memoryLimit() / 2)
      : Number.POSITIVE_INFINITY;
  return {
    used: old.reduce((sum, space) => sum + space.space_used_size, 0),
    limit: oldGenerationLimit(getHeapStatistics().heap_size_limit, options, limitByParents),
  };
}

/**
 * V8 reports only the limit of both generations together. Unless the options of Node.js set one of
 * them, the young one is a few percent of that.
 *
 * @param most the highest result if the options set none
 */
export function oldGenerationLimit(
  heapLimit: number,
  options: string,
  most = Number.POSITIVE_INFINITY,
): number {
  const sizeOf = (space: string): number => {
    const flag = new RegExp(`--max[-_]${space}[-_]space[-_]size[= ](\\d+)`, 'g');
    return MEBIBYTE * Number([...options.matchAll(flag)].at(-1)?.[1] ?? 0);
  };
  return sizeOf('old') || Math.min(most, heapLimit - SEMI_SPACES * sizeOf('semi'));
}
