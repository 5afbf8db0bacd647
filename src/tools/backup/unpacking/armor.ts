import { BackupDamage } from '../damage.js';

const BEGIN = '-----BEGIN AGE ENCRYPTED FILE-----';
const END = '-----END AGE ENCRYPTED FILE-----';
/** A line has 64 characters and a line break. */
const MAX_LINE_CHARACTERS = 1024;

/**
 * Decodes the text form of age (`age --armor`) as a stream. The decryption that follows finds any
 * changed or missing line.
 * @throws BackupDamage, and the errors of `chunks`
 */
export async function* unarmored(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let unfinished = '';
  for await (const chunk of chunks) {
    const lines = (unfinished + Buffer.from(chunk).toString('latin1')).split(/\r?\n/);
    unfinished = lines.pop() ?? '';
    if (unfinished.length > MAX_LINE_CHARACTERS) {
      throw new BackupDamage('it cannot be decrypted: its text form has a line that is too long');
    }
    yield Buffer.from(lines.filter((line) => line !== BEGIN && line !== END).join(''), 'base64');
  }
}
