import { HeaderDecoder } from '../../../protocol/grpc/framing/hpack.js';
import { connectionErrorOf, HeaderBlocks } from '../../../protocol/grpc/http2/header-blocks.js';
import type { Headers } from './client-stream.js';

/** Maximum size of the headers of a response, in bytes. They include the error message. */
const MAX_HEADER_BYTES = 1024 * 1024;
const MAX_FRAMES = 1024;

/** Reads lists of response headers and trailers. */
export class ResponseHeaders extends HeaderBlocks<Headers> {
  readonly #decoder = new HeaderDecoder(MAX_HEADER_BYTES);

  constructor() {
    super({ maxBytes: MAX_HEADER_BYTES, maxFrames: MAX_FRAMES });
  }

  protected override decode(bytes: Buffer, start: number, end: number): Headers {
    const headers: Record<string, string> = Object.create(null);
    try {
      this.#decoder.decode(bytes, start, end, ({ name, value }) => {
        const earlier = headers[name];
        headers[name] = earlier === undefined ? value : `${earlier}, ${value}`;
      });
    } catch (error) {
      throw connectionErrorOf(error);
    }
    return headers;
  }
}
