import { readFileSync, statSync } from 'node:fs';

/** Reads a small file of settings where the caller cannot wait, as in a constructor. */
export function readAtOnce(path: string): Buffer {
  return readFileSync(path);
}

/** Like {@link readAtOnce}, but returns undefined for what can be read only once, such as a pipe. */
export function readAgain(path: string): Buffer | undefined {
  return statSync(path).isFile() ? readFileSync(path) : undefined;
}
