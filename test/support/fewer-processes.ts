import { crc32 } from 'node:zlib';
import { IS_EXHAUSTIVE } from './scale.js';

/** Except in the full run, about one row in this many starts the built program. */
const SAMPLE_INTERVAL = 5;

/**
 * Whether a row of a long table of command lines may run inside the worker. A process takes far
 * longer to start than most commands take to run. The choice depends only on the row's title, so a
 * row that is repeated alone runs in the same way.
 */
export function mayRunInWorker(title: string): boolean {
  return !IS_EXHAUSTIVE && crc32(title) % SAMPLE_INTERVAL !== 0;
}
