import { dirname } from 'node:path';
import type { Fs } from './fs.js';

/** Reads a small file. */
export async function readWhole(fs: Fs, path: string): Promise<Buffer> {
  const file = await fs.open(path, { read: true });
  try {
    return await file.read(0, await file.size());
  } finally {
    await file.close();
  }
}

/** Replaces a small file atomically and durably. Only one process may write it. */
export async function replaceFile(fs: Fs, path: string, text: string): Promise<void> {
  const file = await fs.open(`${path}.tmp`, { write: true, create: true, truncate: true });
  try {
    await file.write([Buffer.from(text)], 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await fs.rename(`${path}.tmp`, path);
  await fs.syncDirectory(dirname(path));
}
