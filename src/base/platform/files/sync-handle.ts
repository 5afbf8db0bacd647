import { fsync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { promisify } from 'node:util';

/** Like `handle.sync()`, which throws under Yarn's Plug'n'Play. */
export function syncHandle({ fd }: FileHandle): Promise<void> {
  return promisify(fsync)(fd);
}
