/**
 * A command refuses a line that has two plausible readings, if one of them does harm. This file
 * writes the typed line once for each reading, ready to paste.
 */

import { AmbiguousValueError } from '../../../base/duration.js';
import { isError } from '../../../base/errors.js';
import { shownText } from '../../../base/shown-key.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { declaredFlags, type ManifestCommand } from '../../catalog/manifest.js';
import { PROGRAMS } from '../../catalog/programs.js';
import { AmbiguousCluster } from '../../connection/named-twice.js';
import type { Surroundings } from '../../connection/target-flags.js';
import { surroundingsFor } from './meant-line.js';
import { lineText } from './repeated-line.js';
import { type MeantFlag, readTypedLine } from './typed-line.js';

/**
 * Returns the lines, or an empty text if the error has another cause.
 * @param argv the line without the command's words
 */
export function linesOfReadings(
  error: unknown,
  command: ManifestCommand,
  argv: readonly string[],
  surroundings: Surroundings,
): string {
  if (!isError(error)) return '';
  if (!(error instanceof AmbiguousValueError || error instanceof AmbiguousCluster))
    return linesOfReadings(error.cause, command, argv, surroundings);
  const declared = { ...PROGRAMS.etcdkit.globalFlags, ...declaredFlags(command.flags) };
  const typed = readTypedLine(argv, declared, []);
  const { flags } = typed;
  const lineWith = (meant: MeantFlag[], own = surroundingsFor(command, surroundings)): string =>
    lineText(command.id.replaceAll(':', ' '), { ...typed, flags: meant }, own);
  if (error instanceof AmbiguousValueError) {
    const rewritten = error.readings.map((rewrite) =>
      flags.map((flag) =>
        flag.value && error.flags.test(flag.name) ? { ...flag, value: rewrite(flag.value) } : flag,
      ),
    );
    return rewritten.map((meant) => `  ${lineWith(meant)}\n`).join('');
  }
  const heading = (endpoints: readonly string[]): string =>
    `For ${shownText(withoutUrlSecrets(endpoints.join()))}:\n`;
  const emptied = [...surroundings.emptied, ...error.variables.names];
  const others = flags.filter(({ name }) => !error.flags.names.includes(name));
  return (
    `${heading(error.flags.endpoints)}  ${lineWith(flags, { emptied, target: [] })}\n` +
    `${heading(error.variables.endpoints)}  ${lineWith(others)}\n`
  );
}
