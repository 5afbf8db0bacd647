import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { Transform } from 'node:stream';
import { onTestFinished } from 'vitest';
import { listenOnLoopback } from '../../../support/loopback.js';

/** Stands in front of a server, and passes its requests on until the test ends. */
export interface Gateway {
  readonly endpoint: string;
  /** The method and the target of each request. */
  readonly requests: string[];
  /** Returns true if it has answered in place of the server. */
  intercept(incoming: IncomingMessage, response: ServerResponse): boolean;
  /** Whether a connection is cut in the middle of a large body. It is asked for each such body. */
  cuts(): boolean;
}

const LARGE_BYTES = 1024 * 1024;

export async function startGateway(server: string): Promise<Gateway> {
  const front = createServer((incoming, response) => {
    const { method, url: path, headers } = incoming;
    gateway.requests.push(`${method} ${path}`);
    if (gateway.intercept(incoming, response)) return;
    const forwarded = request(server, { method, path, headers, agent: false }, (answer) => {
      response.writeHead(answer.statusCode ?? 0, answer.headers);
      answer.on('error', cut).pipe(cutting()).pipe(response);
    });
    const cut = (): void => {
      forwarded.destroy();
      response.destroy();
    };
    const cutting = (): Transform => {
      let bytes = 0;
      return new Transform({
        transform(chunk: Buffer, _encoding, done) {
          const wasSmall = bytes < LARGE_BYTES;
          bytes += chunk.length;
          if (wasSmall && bytes >= LARGE_BYTES && gateway.cuts()) cut();
          else done(null, chunk);
        },
      });
    };
    incoming.on('error', cut).pipe(cutting()).pipe(forwarded.on('error', cut));
  });
  const endpoint = `http://127.0.0.1:${await listenOnLoopback(front)}`;
  const gateway: Gateway = { endpoint, requests: [], intercept: () => false, cuts: () => false };
  onTestFinished(() => {
    front.close();
    front.closeAllConnections();
  });
  return gateway;
}

/** Answers after the request has arrived whole, and returns true. */
export function answer(response: ServerResponse, status: number, body: string): true {
  response.req.resume().on('end', () => response.writeHead(status).end(body));
  return true;
}
