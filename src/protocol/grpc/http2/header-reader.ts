import { HeaderDecoder, type HeaderField } from '../framing/hpack.js';
import { HeadCache, MAX_BLOCK_BYTES } from './head-cache.js';
import { connectionErrorOf, type HeaderBlock, HeaderBlocks } from './header-blocks.js';
import { MAX_CONTINUATIONS, MAX_HEADER_BLOCK_BYTES, MAX_HEADER_LIST_BYTES } from './limits.js';
import { type RequestHead, readRequestHead, withOtherTimeout } from './request-head.js';

/** Number of heads with a timeout that a connection keeps as patterns for later calls. */
const MAX_PATTERNS = 4;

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
  /** Most clients send the time that is left, so their blocks never repeat. Newest first. */
  readonly #patterns: RequestHead[] = [];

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
    for (const pattern of this.#patterns) {
      const head = withOtherTimeout(pattern, fields);
      if (head === undefined) continue;
      // A client with a fixed timeout repeats its blocks.
      if (head.timeoutMillis !== pattern.timeoutMillis) return head;
      break;
    }
    const head = readRequestHead(fields);
    if (head?.timeoutMillis !== undefined && end - start <= MAX_BLOCK_BYTES) {
      if (this.#patterns.unshift(head) > MAX_PATTERNS) this.#patterns.pop();
    }
    if (head !== undefined && decoder.version === before) {
      this.#cache.keep(bytes, start, end, head, decoder.usedTable ? before : -1);
    }
    return head;
  }
}
