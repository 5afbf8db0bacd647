/** The thread that {@link openSha256} starts. */
import { createHash } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import type { Sha256Question } from './sha256.js';

const memory: SharedArrayBuffer = workerData;
const hash = createHash('sha256');
parentPort?.on('message', ({ offset, length, isLast }: Sha256Question) => {
  hash.update(new Uint8Array(memory, offset, length));
  parentPort?.postMessage(isLast ? hash.digest() : undefined);
});
parentPort?.postMessage(undefined);
