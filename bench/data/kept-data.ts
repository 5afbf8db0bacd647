import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import type { BenchParts } from '../harness/parts.js';

/**
 * Calls `use` with a directory that `make` has filled. With `--keep`, the directory stays, and the
 * next run takes it as it is.
 */
export async function withData(
  { options, directory, progress }: BenchParts,
  name: string,
  make: (directory: string) => Promise<void>,
  use: (directory: string) => Promise<void>,
): Promise<void> {
  const path = resolve(options.keptDirectory ?? directory, name);
  if (!existsSync(path)) {
    progress(`${name}: making the data`);
    // A run that was interrupted must not leave something that looks complete.
    const unfinished = `${path}.unfinished`;
    rmSync(unfinished, { recursive: true, force: true });
    mkdirSync(unfinished, { recursive: true });
    await make(unfinished);
    renameSync(unfinished, path);
  }
  try {
    await use(path);
  } finally {
    if (options.keptDirectory === undefined) rmSync(path, { recursive: true });
  }
}
