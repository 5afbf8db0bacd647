import { existsSync, statSync } from 'node:fs';

/* All follow symbolic links, and return false for a path that this user may not examine. */

export function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

export function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

export function isPresent(path: string): boolean {
  return existsSync(path);
}
