import { ToolError } from '../../base/tool-error.js';
import type { KeySource } from './source.js';

/** Returns a line for each damage in what has been read from a source. */
export async function damageLines(
  source: Pick<KeySource, 'damage' | 'checked'>,
): Promise<string[]> {
  await source.checked?.();
  return source.damage.map(({ file, offset, reason }) => {
    const place = offset === undefined ? '' : ` (offset ${offset})`;
    return `${file} is damaged: ${reason}${place}`;
  });
}

/**
 * A source reads past damage, and may then lack keys or have outdated ones. Call this after reading
 * and before acting on the result.
 * @throws ToolError if the source is damaged
 */
export async function requireSound(source: KeySource): Promise<void> {
  const lines = await damageLines(source);
  if (lines.length > 0) throw new ToolError('failed', lines.join('\n'));
}
