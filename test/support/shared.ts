import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';

const { ETCDKIT_SHARED } = process.env;

/** The directory of the shared test data. */
export const SHARED_DIRECTORY: string =
  ETCDKIT_SHARED ?? resolve(import.meta.dirname, '../../../shared');

/**
 * Returns the path of shared test data, or undefined if the data is not on this machine. Suites
 * that need the data are then skipped with `describe.skipIf`. If `ETCDKIT_SHARED` is set, missing
 * data is an error instead.
 */
export function sharedPath(...parts: string[]): string | undefined {
  const path = join(SHARED_DIRECTORY, ...parts);
  if (existsSync(path)) return path;
  if (ETCDKIT_SHARED !== undefined) throw new Error(`shared test data is missing: ${path}`);
  return undefined;
}
