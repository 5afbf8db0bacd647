import { HeaderDecoder, type HeaderField } from '../framing/hpack.js';
import { HeadCache } from './head-cache.js';
import { connectionErrorOf, type HeaderBlock, HeaderBlocks } from './header-blocks.js';
import { MAX_CONTINUATIONS, MAX_HEADER_BLOCK_BYTES, MAX_HEADER_LIST_BYTES } from './limits.js';
import { type RequestHead, readRequestHead } from './request-head.js';

/**
 * A complete header block. `head` is undefined if a field is malformed or misplaced.
 */
export type ReadHeaders = HeaderBlock<RequestHead | undefined>;

/**
 * Reads the header blocks of one connection: joins their frames, decodes them, and caches the
 * result.
 */
export class HeaderReader extends HeaderBlocks<RequestHead | undefined> {
  readonly #decoder = new HeaderDecoder(MAX_HEADER_LIST_BYTES);
  readonly #cache = new HeadCache();

  constructor() {
    super({ maxBytes: MAX_HEADER_BLOCK_BYTES, maxFrames: MAX_CONTINUATIONS });
  }

  protected override decode(bytes: Buffer, start: number, end: number): RequestHead | undefined {
    const decoder = this.#decoder;
    const before = decoder.version;
    const known = this.#cache.find(bytes, start, end, before);
    if (known !== undefined) return known;
    const fields: HeaderField[] = [];
    try {
      decoder.decode(bytes, start, end, (field) => fields.push(field));
    } catch (error) {
      throw connectionErrorOf(error);
    }
    const head = readRequestHead(fields);
    if (head !== undefined && decoder.version === before) {
      this.#cache.keep(bytes, start, end, head, decoder.usedTable ? before : -1);
    }
    return head;
  }
}
