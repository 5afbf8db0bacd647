import { statSync } from 'node:fs';
import { basename, delimiter, resolve } from 'node:path';
import { isSystemError } from '../errno.js';
import { IS_WINDOWS } from '../system.js';

const DEFAULT_EXTENSIONS = '.COM;.EXE;.BAT;.CMD';

/**
 * Whether it is clear before its start that a program does not exist. On Windows, whatever is not
 * an `.exe` is left to cmd.exe, whose exit code for a missing program could also be the program's.
 * Elsewhere the start itself fails.
 */
export function isKnownMissing(program: string, environment: NodeJS.ProcessEnv): boolean {
  if (!IS_WINDOWS) return false;
  // A copy of the environment no longer ignores the case of names.
  const variable = (name: string): string | undefined =>
    Object.entries(environment).findLast(([key]) => key.toUpperCase() === name)?.[1];
  const searched = basename(program) === program ? (variable('PATH') ?? '').split(delimiter) : [];
  const extensions = ['', ...(variable('PATHEXT') || DEFAULT_EXTENSIONS).split(delimiter)];
  return !['.', ...searched].some((directory) =>
    extensions.some((each) => mayBeFile(resolve(directory.replaceAll('"', ''), program + each))),
  );
}

function mayBeFile(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false })?.isFile() === true;
  } catch (error) {
    // The programs of the Microsoft Store can be started, but not examined.
    if (isSystemError(error)) return error.code === 'EACCES';
    throw error;
  }
}
