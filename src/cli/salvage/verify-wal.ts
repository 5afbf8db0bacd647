import { nodeFs } from '../../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { examineLog } from '../../tools/replay/examination/parts.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { OutputFormat } from '../output/output-format.js';
import { withProgress } from '../reading.js';
import type { Terminal } from '../terminal/terminal.js';
import { logVerdictJson, logVerdictText } from '../wal/log-verdict.js';
import { otherPartDamage } from './member-findings.js';

/**
 * Checks a WAL, for `wal verify` and `verify`, and prints the verdict.
 * @throws CommandFailure if it is damaged; ShortfallError if the rest of its member is
 */
export async function verifyWal(
  path: string,
  terminal: Terminal,
  format: OutputFormat,
): Promise<void> {
  const { verdict, others } = await withProgress(terminal, format, 'verifying', (onProgress) =>
    examineLog(nodeFs, path, onProgress),
  );
  terminal.out(format === 'json' ? `${logVerdictJson(verdict)}\n` : logVerdictText(verdict));
  requireNoShortfall(otherPartDamage(path, others), 'the member is damaged');
  if (!verdict.isSound) throw new CommandFailure(ExitCode.Error);
}
