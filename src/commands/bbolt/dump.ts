import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand, pageNumbers } from '../../cli/bases/bbolt-command.js';

const LINE_BYTES = 16;
const SEPARATOR = '===============================================\n';

/**
 * `bbolt dump`: prints pages of a database file as a hex dump. It stands in for the same command of
 * bbolt, etcd's storage engine.
 */
export default class BboltDump extends BboltCommand {
  static override summary = 'Shows the bytes of pages in hexadecimal';
  static override usage = 'bbolt dump <bbolt-file> pageid [pageid...]';
  static override examples = ['<%= config.bin %> bbolt dump backup.db 0'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireAtLeast(positionals, 2);
    const [path = '', ...texts] = positionals;
    const ids = pageNumbers(texts);
    await this.withFile(path, async (file) => {
      for (const [index, id] of ids.entries()) {
        if (index > 0) await this.write(SEPARATOR);
        await this.write(hexDump(await file.rawPage(id), id * file.pageBytes));
      }
    });
  }
}

/** Formats 16 bytes per line. An asterisk stands for lines that repeat the previous line. */
function hexDump(page: Buffer, address: number): string {
  const lines: string[] = [];
  let isSkipping = false;
  for (let at = 0; at < page.length; at += LINE_BYTES) {
    const line = page.subarray(at, at + LINE_BYTES);
    const place = (address + at).toString(16).padStart(7, '0');
    const isLast = at + LINE_BYTES === page.length;
    const isRepeated = at > 0 && line.equals(page.subarray(at - LINE_BYTES, at)) && !isLast;
    if (!isRepeated) lines.push(`${place} ${line.toString('hex').match(/.{4}/g)?.join(' ')}\n`);
    else if (!isSkipping) lines.push(`${place} *\n`);
    isSkipping = isRepeated;
  }
  return `${lines.join('')}\n`;
}
