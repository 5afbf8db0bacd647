export interface PemBlock {
  /** The label after BEGIN, for example `CERTIFICATE`. */
  readonly label: string;
  /** Whether lines such as `Proc-Type: 4,ENCRYPTED` precede the data. */
  readonly hasHeaders: boolean;
  readonly bytes: Buffer;
}

const END = '\n-----END ';
const BEGIN = '-----BEGIN ';
const DASHES = '-----';
const BASE64 = /^(?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/;

/**
 * Returns the blocks of a PEM text by the rules of Go's encoding/pem. Damaged blocks are ignored,
 * as is the text between blocks. Lines may end with CRLF or spaces. A block must begin at the start
 * of a line, so a block directly after a byte order mark is ignored.
 */
export function pemBlocks(bytes: Buffer): PemBlock[] {
  const text = bytes.toString('latin1');
  const blocks: PemBlock[] = [];
  let start = 0;
  for (;;) {
    const end = text.indexOf(END, start);
    if (end < 0) return blocks;
    const after = end + END.length;
    // Use the last BEGIN before the END. Earlier ones have no END of their own and are ignored.
    const begin = text.lastIndexOf(BEGIN, end - 1);
    const isAtLineStart = begin === start || text[begin - 1] === '\n';
    const block =
      begin >= start && isAtLineStart
        ? blockOf(text.slice(begin + BEGIN.length, end + 1), text.slice(after, after + 256))
        : undefined;
    if (block !== undefined) blocks.push(block);
    start = after;
  }
}

/**
 * @param inner the text from the label after BEGIN to the line before END
 * @param trailer the text after END
 */
function blockOf(inner: string, trailer: string): PemBlock | undefined {
  const [first = '', ...lines] = inner.split('\n').map((line) => line.trimEnd());
  if (!first.endsWith(DASHES)) return undefined;
  const label = first.slice(0, -DASHES.length);
  const [ending = ''] = trailer.split('\n', 1);
  if (ending.trimEnd() !== label + DASHES) return undefined;
  const firstData = lines.findIndex((line) => !line.includes(':'));
  const data = lines
    .slice(Math.max(firstData, 0))
    .join('')
    .replace(/[ \t]+/g, '');
  if (!BASE64.test(data)) return undefined;
  return { label, hasHeaders: firstData > 0, bytes: Buffer.from(data, 'base64') };
}

/** Encodes DER bytes as a PEM block. */
export function pemText(label: string, bytes: Buffer): string {
  const lines = bytes.toString('base64').match(/.{1,64}/g) ?? [];
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`;
}
