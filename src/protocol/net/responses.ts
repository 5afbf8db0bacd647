import { type OutgoingHttpHeaders, type ServerResponse, STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';

const PLAIN_TEXT = 'text/plain; charset=utf-8';

/** Sends a complete response. */
export function reply(
  response: ServerResponse,
  status: number,
  body: string | Buffer,
  headers: OutgoingHttpHeaders,
): void {
  response.writeHead(status, { ...headers, 'Content-Length': Buffer.byteLength(body) });
  response.end(body);
}

/** Sends plain text; `nosniff` keeps browsers from guessing another type. */
export function replyText(response: ServerResponse, status: number, body: string): void {
  reply(response, status, body, {
    'Content-Type': PLAIN_TEXT,
    'X-Content-Type-Options': 'nosniff',
  });
}

/** Sends an error as Go's HTTP library does: plain text followed by a newline. */
export function replyError(response: ServerResponse, status: number, text: string): void {
  replyText(response, status, `${text}\n`);
}

export function replyNotFound(response: ServerResponse): void {
  replyError(response, 404, '404 page not found');
}

/** Answers a WebSocket handshake with an error, like {@link replyError}. */
export function refuseUpgrade(socket: Duplex, status: number, text: string): void {
  const headers = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Connection: close',
    `Content-Type: ${PLAIN_TEXT}`,
    'X-Content-Type-Options: nosniff',
  ];
  // Destroy the socket: nobody reads from it any more, so it would not close by itself.
  socket.end(`${headers.join('\r\n')}\r\n\r\n${text}\n`, () => socket.destroy());
}

/**
 * Refuses all methods except GET; HEAD is refused, too. Returns false if it has refused the request
 * and sent the response.
 */
export function allowOnlyGet(method: string | undefined, response: ServerResponse): boolean {
  return allowOnly('GET', method, response);
}

/**
 * Refuses all methods except `allowed`. Returns false if it has refused the request and sent the
 * response.
 */
export function allowOnly(
  allowed: 'GET' | 'POST',
  method: string | undefined,
  response: ServerResponse,
): boolean {
  if (method === allowed) return true;
  response.setHeader('Allow', allowed);
  replyError(response, 405, 'Method Not Allowed');
  return false;
}
