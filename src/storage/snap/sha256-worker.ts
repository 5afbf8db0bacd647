/** The thread that {@link openSha256} starts. */
import { createHash } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import { readFully } from '../../base/platform/files/sync-file.js';
import type { Sha256Question } from './sha256.js';

const memory: SharedArrayBuffer = workerData;
/** Small enough to stay in the processor's cache between the read and the hash. */
const readMemory = Buffer.allocUnsafeSlow(256 * 1024);
const hash = createHash('sha256');
parentPort?.on('message', ({ descriptor, offset, length, isLast }: Sha256Question) => {
  if (descriptor === undefined) hash.update(new Uint8Array(memory, offset, length));
  else hashFile(descriptor, offset, offset + length);
  parentPort?.postMessage(isLast ? hash.digest() : undefined);
});
parentPort?.postMessage(undefined);

function hashFile(descriptor: number, start: number, end: number): void {
  for (let at = start; at < end; at += readMemory.length) {
    hash.update(readFully(descriptor, readMemory.subarray(0, end - at), at));
  }
}
