import {
  createSecureServer,
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { frameMessage } from '../../src/protocol/grpc/framing/message-prefix.js';
import { listenOnLoopback } from './loopback.js';
import { TEST_CERTIFICATE, TEST_KEY } from './test-certificate.js';

/** Responds to a call in place of a server. */
export type FakeHandler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** An HTTP/2 server whose responses are defined by the test. */
export interface FakeGrpcServer {
  /** `127.0.0.1:<port>`. */
  readonly endpoint: string;
  readonly sessions: readonly ServerHttp2Session[];
  close(): Promise<void>;
}

/** Starts the server on a free loopback port. */
export async function startFakeServer(
  handler: FakeHandler,
  options: { readonly tls?: boolean; readonly requestCert?: boolean } = {},
): Promise<FakeGrpcServer> {
  const server =
    options.tls === true
      ? createSecureServer({
          cert: TEST_CERTIFICATE,
          key: TEST_KEY,
          requestCert: options.requestCert === true,
          rejectUnauthorized: options.requestCert === true,
        })
      : createServer();
  const sessions: ServerHttp2Session[] = [];
  // A connection whose handshake is not over has no session yet.
  const sockets: Socket[] = [];
  server.on('connection', (socket: Socket) => sockets.push(socket));
  server.on('session', (session) => {
    sessions.push(session);
    // Ignore broken connections, which are not a failure of the test.
    session.on('error', () => undefined);
  });
  server.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', () => undefined);
    handler(stream, headers);
  });
  const port = await listenOnLoopback(server);
  return {
    endpoint: `127.0.0.1:${port}`,
    sessions,
    close: () =>
      new Promise((closed) => {
        for (const session of sessions) {
          session.destroy();
        }
        for (const socket of sockets) socket.destroy();
        server.close(() => closed());
      }),
  };
}

/** Responds with messages and trailers. */
export function answer(
  stream: ServerHttp2Stream,
  messages: readonly Uint8Array[],
  trailers: Record<string, string> = { 'grpc-status': '0' },
): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  for (const message of messages) {
    stream.write(frameMessage(message));
  }
  stream.end();
}

/** Responds with an error status only, in headers that end the stream. */
export function refuse(stream: ServerHttp2Stream, code: number, message: string): void {
  stream.respond(
    {
      ':status': 200,
      'content-type': 'application/grpc',
      'grpc-status': String(code),
      'grpc-message': message,
    },
    { endStream: true },
  );
}
