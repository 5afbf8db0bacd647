import { nodeFs } from '../../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { examineDatabaseAt } from '../../tools/replay/examination/parts.js';
import { withSource } from '../../tools/sources/open/open-source.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { verdictJson, verdictText } from '../files/verdict-text.js';
import { withProgress } from '../reading.js';
import { namedSource, type SourceInput } from '../sources/named-source.js';
import { otherPartDamage } from './member-findings.js';

/**
 * Checks a database, a snapshot or a backup, for `db verify` and `verify`, and prints the verdict.
 * @throws CommandFailure if it is damaged; ShortfallError if the rest of its member is
 */
export async function verifyDatabase(name: string, input: SourceInput): Promise<void> {
  const { terminal, format } = input;
  const { file, verdict, others, caveats } = await withSource(namedSource(name, input), (opened) =>
    withProgress(terminal, format, 'verifying', async (onProgress) => {
      const path = await opened.path();
      const found = await examineDatabaseAt(nodeFs, path, onProgress);
      // A backup is unpacked into a temporary file, but the report names what the user typed.
      return path === name ? found : { ...found, file: name };
    }),
  );
  terminal.out(format === 'json' ? verdictJson(file, verdict) : verdictText(file, verdict));
  for (const caveat of caveats) terminal.error(`Warning: ${caveat}\n`);
  requireNoShortfall(otherPartDamage(name, others), 'the member is damaged');
  if (!verdict.isSound) throw new CommandFailure(ExitCode.Error);
}
