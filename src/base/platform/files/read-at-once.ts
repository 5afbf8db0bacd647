import { readFileSync } from 'node:fs';

/** Reads a small file of settings where the caller cannot wait, as in a constructor. */
export function readAtOnce(path: string): Buffer {
  return readFileSync(path);
}
