import { open } from 'node:fs/promises';
import { isErrno } from '../errno.js';
import { syncHandle } from './sync-handle.js';

/**
 * Windows syncs a directory only for those who may add files to it, and not on every file system.
 * Otherwise the entries become durable with the file system's journal.
 */
export async function syncWindowsDirectory(path: string): Promise<void> {
  try {
    const directory = await open(path, 'r+');
    await syncHandle(directory).finally(() => directory.close());
  } catch (error) {
    if (!isErrno(error, 'EPERM', 'EACCES', 'EISDIR', 'EINVAL', 'ENOTSUP')) throw error;
  }
}
