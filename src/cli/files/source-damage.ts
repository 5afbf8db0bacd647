import type { KeySource } from '../../tools/sources/source.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** Returns a line for each damage in what has been read from a source. */
export async function damageLines(source: KeySource): Promise<string[]> {
  await source.checked?.();
  return source.damage.map(({ file, offset, reason }) => {
    const place = offset === undefined ? '' : ` (offset ${offset})`;
    return `${file} is damaged: ${reason}${place}`;
  });
}

/**
 * A source reads past damage, and may then lack keys or have outdated ones. Call this after reading
 * and before acting on the result.
 * @throws CommandFailure if the source is damaged
 */
export async function requireSound(source: KeySource): Promise<void> {
  const lines = await damageLines(source);
  if (lines.length > 0) throw new CommandFailure(ExitCode.Error, lines.join('\n'));
}
