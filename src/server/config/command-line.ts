import { maskedWords } from '../../base/flags/secret-flags.js';
import { processCommandLine } from '../../base/platform/process/command-line.js';
import { SERVER_FLAGS } from './flag-table.js';
import { RETIRED_FLAGS } from './retired-flags.js';

/**
 * Returns a command line of the server as it may be logged. Unlike in etcd, passwords are masked.
 * @param argv default: the path of the script that this process runs, and its arguments
 */
export function commandLine(argv: readonly string[] = processCommandLine()): string[] {
  return maskedWords(argv, { ...SERVER_FLAGS, ...RETIRED_FLAGS });
}
