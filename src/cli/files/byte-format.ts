import { createHash } from 'node:crypto';
import { valueFlag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { isText } from '../../tools/files/bbolt/page-text.js';
import { CommandFailure, ExitCode } from '../exit.js';

const MODES = ['auto', 'ascii-encoded', 'hex', 'bytes', 'redacted'];

/**
 * Declares the flag by which a `bbolt` command selects how keys or values are printed.
 * @param description its help text, in which `MODES` stands for the list of formats
 */
export function formatFlag(description: string, short?: string) {
  return valueFlag('string', 'auto', description.replace('MODES', MODES.join('|')), {
    ...(short === undefined ? {} : { short }),
    values: MODES,
  });
}

/** Formats a key or a value as `--format` says. @throws CommandFailure for an unknown format */
export function formatBytes(bytes: Buffer, format: string): Buffer {
  switch (format) {
    case 'auto':
      return isText(bytes) ? bytes : Buffer.from(bytes.toString('hex'));
    case 'ascii-encoded':
      return Buffer.from(quoteGo(bytes));
    case 'hex':
      return Buffer.from(bytes.toString('hex'));
    case 'bytes':
      return bytes;
    case 'redacted': {
      const hash = createHash('sha256').update(bytes).digest('hex');
      return Buffer.from(`<redacted len:${bytes.length} sha256:${hash}>`);
    }
    default:
      throw new CommandFailure(ExitCode.Error, `formatBytes: unsupported format: ${format}`);
  }
}
