import { readFileSync } from 'node:fs';
import { restoreArguments } from '../../argument-bytes.js';
import { IS_LINUX } from '../system.js';

/** Returns the arguments of this process. On Linux, bytes that are not UTF-8 are preserved. */
export function programArguments(): string[] {
  const argv = process.argv.slice(2);
  if (!IS_LINUX || !argv.some((word) => word.includes('\ufffd'))) return argv;
  return restoreArguments(argv, readFileSync('/proc/self/cmdline'));
}
