import { createRequire } from 'node:module';
import type { TLSSocket } from 'node:tls';
import { IS_NODE } from '../system.js';
import { setImmediate } from '../time/real-timers.js';

/** The parts of Node's native HTTP parser with which its HTTP server reads from a socket. */
interface Parser {
  [callback: number]: () => void;
  initialize(type: number, resource: object): void;
  consume(handle: object): void;
  unconsume(): void;
  getCurrentBuffer(): Buffer;
  close(): void;
}

interface ParserClass {
  readonly RESPONSE: number;
  readonly kOnExecute: number;
  new (): Parser;
}

/** The native side of a TLS socket, which reads from `_parent` without any JavaScript. */
interface TlsHandle {
  readonly _parent: object;
  receive(bytes: Buffer): void;
}

const [MAJOR = 0, MINOR = 0] = process.versions.node.split('.').map(Number);

/**
 * Whether the runtime's `getPeerX509Certificate` may leak. Node.js 26.10 is known not to. Later releases
 * therefore need none of the internals in this file, and are free to change them.
 */
export const LEAKS_PEER_CHAINS: boolean = IS_NODE && (MAJOR < 26 || (MAJOR === 26 && MINOR < 10));

let HttpParser: ParserClass | undefined;

/**
 * Shows the bytes of a handshake to `listener`, each part before OpenSSL gets it.
 *
 * The documented way, a stream of JavaScript below the TLS socket, would slow down the connection
 * for all its life. The HTTP parser is the only reader that can take over a native socket and give
 * it back. It fails to parse each part, and shows it all the same.
 *
 * @param socket connected, and not yet read from
 */
export function watchTlsInput(socket: TLSSocket, listener: (bytes: Buffer) => void): void {
  HttpParser ??= createRequire(import.meta.url)('node:_http_common').HTTPParser as ParserClass;
  const handle: TlsHandle = Reflect.get(socket, '_handle');
  const parser = new HttpParser();
  parser.initialize(HttpParser.RESPONSE, {});
  parser[HttpParser.kOnExecute] = () => {
    if (socket.destroyed) return;
    const bytes = parser.getCurrentBuffer();
    listener(bytes);
    handle.receive(bytes);
  };
  parser.consume(handle._parent);
  const stop = (): void => {
    socket.off('secure', stop).off('close', stop);
    parser.unconsume();
    // This frees the parser at once, so its callback must have returned.
    setImmediate(() => parser.close());
  };
  socket.prependListener('secure', stop).on('close', stop);
}
