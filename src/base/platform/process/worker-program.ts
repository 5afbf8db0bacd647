import { existsSync } from 'node:fs';

/**
 * Relative paths from a compiled file to the output folder. A compiled file is in the output folder
 * itself or up to two levels below it.
 */
const OUTPUT_FOLDERS = ['./', '../', '../../'];

/**
 * Finds the compiled program of a worker thread.
 *
 * @param path path within the output folder
 * @returns undefined if there is no build, for example when the sources are run directly
 */
export function workerProgram(path: string): URL | undefined {
  return OUTPUT_FOLDERS.map((folder) => new URL(`${folder}${path}`, import.meta.url)).find((file) =>
    existsSync(file),
  );
}
