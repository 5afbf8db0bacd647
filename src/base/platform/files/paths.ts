import { dirname, posix, sep } from 'node:path';
import { IS_WINDOWS } from '../system.js';
import type { Fs } from './fs.js';

/** Returns a path of this system with `/` between its parts. */
export function withSlashes(path: string): string {
  return IS_WINDOWS ? path.replaceAll(sep, '/') : path;
}

/** Returns a path without separators at its end, so that a suffix can be added to its last name. */
export function withoutEndingSeparators(path: string): string {
  return path.slice(0, withSlashes(path).replace(/(?<=.)\/+$/, '').length);
}

/**
 * Returns the absolute form of a path that is meant for a Unix machine. Returns undefined for a
 * relative one on Windows, whose working directory means nothing there.
 */
export function absoluteUnixPath(path: string): string | undefined {
  return IS_WINDOWS && !posix.isAbsolute(path) ? undefined : posix.resolve(path);
}

/** Returns a directory and its parents as far as they do not exist, the deepest first. */
export async function missingDirectories(fs: Fs, path: string): Promise<string[]> {
  const missing: string[] = [];
  // On Windows even the root may be missing.
  for (
    let at = path;
    at !== missing.at(-1) && (await fs.stat(at)) === undefined;
    at = dirname(at)
  ) {
    missing.push(at);
  }
  return missing;
}
