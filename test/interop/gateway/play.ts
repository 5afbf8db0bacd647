import { once } from 'node:events';
import type { IncomingHttpHeaders, IncomingMessage, RequestOptions } from 'node:http';
import http from 'node:http';
import https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import type { LeafFiles } from '../../support/certificates.js';
import { refusingAddress } from '../../support/loopback.js';
import { cleanBody, type JsonValue } from './clean-body.js';
import type { GatewayRequest } from './request.js';

/** Time limit for a response, in ms. */
const ANSWER_MILLIS = 10_000;

/** The response headers that are compared, if a response has them. */
const HEADERS = [
  'access-control-allow-headers',
  'access-control-allow-methods',
  'access-control-allow-origin',
  'allow',
  'content-type',
  'grpc-metadata-content-type',
  'grpc-trailer-content-type',
  'location',
  'sec-websocket-protocol',
  'trailer',
  'www-authenticate',
  'x-content-type-options',
];

/** The answer to a request, without the parts that differ between runs. */
export interface GatewayAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: JsonValue;
}

/** A server with a plaintext and a TLS listener. */
export interface GatewayServer {
  readonly http: string;
  readonly https: string;
  readonly certificates: { readonly bare: LeafFiles; readonly named: LeafFiles };
}

interface RawAnswer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/**
 * Sends the requests one after the other and returns the answers, keyed by request title. In
 * requests and answers, `<learnerUrl>` and `<otherUrl>` stand for URLs that refuse connections.
 */
export async function play(
  requests: readonly GatewayRequest[],
  server: GatewayServer,
): Promise<Record<string, GatewayAnswer>> {
  const refusing = [await refusingAddress(), await refusingAddress()] as const;
  const kept = new Map([
    ['learnerUrl', `http://${refusing[0].text}`],
    ['otherUrl', `http://${refusing[1].text}`],
  ]);
  const fill = (text: string): string =>
    text.replace(/<(\w+)>/g, (whole, name: string) => kept.get(name) ?? whole);
  const answers: Record<string, GatewayAnswer> = {};
  for (const request of requests) {
    // A timer may fire a millisecond early, which would still be in the old second.
    if (request.beginsSecond) await sleep(1010 - (Date.now() % 1000));
    const { title, body, headers, keep } = request;
    const filled = {
      ...request,
      body: typeof body === 'string' ? fill(body) : body,
      headers: Object.fromEntries(Object.entries(headers).map(([n, v]) => [n, fill(v)])),
    };
    const raw = await (request.socket ? converse(filled, server) : send(filled, server));
    for (const [name, path] of Object.entries(keep)) {
      kept.set(name, String(valueAt(JSON.parse(raw.text), path)));
    }
    answers[title] = {
      status: raw.status,
      headers: Object.fromEntries(
        HEADERS.flatMap((name) => {
          const value = raw.headers[name];
          return value === undefined ? [] : [[name, String(value)]];
        }),
      ),
      body: cleanBody(raw.text, kept, request.varies),
    };
  }
  for (const address of refusing) address.release();
  return answers;
}

function valueAt(json: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce((value, name) => (value as Record<string, unknown> | undefined)?.[name], json);
}

/** Returns the options for connecting to the listener that a request names. */
function connection({ listener }: GatewayRequest, server: GatewayServer): RequestOptions {
  if (listener === 'http') return { agent: false };
  const { certificate: cert, key } = server.certificates[listener === 'https' ? 'bare' : 'named'];
  return { agent: false, cert, key, rejectUnauthorized: false } as https.RequestOptions;
}

async function send(request: GatewayRequest, server: GatewayServer): Promise<RawAnswer> {
  const { method, path, headers, lines, listener } = request;
  const module = listener === 'http' ? http : https;
  const url = new URL(listener === 'http' ? server.http : server.https);
  const sent = module.request({
    ...connection(request, server),
    host: url.hostname,
    port: url.port,
    path,
    method,
    headers,
    signal: AbortSignal.timeout(ANSWER_MILLIS),
  });
  sent.end(request.body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.split('\n').length > lines) break;
  }
  const end = text.split('\n', lines).join('\n').length + 1;
  return {
    status: response.statusCode ?? 0,
    headers: response.headers,
    text: lines === Number.POSITIVE_INFINITY ? text : text.slice(0, end),
  };
}

/** Sends the lines of the body over a WebSocket and receives up to `lines` messages. */
async function converse(request: GatewayRequest, server: GatewayServer): Promise<RawAnswer> {
  const { path, lines, listener, body } = request;
  const { 'Sec-WebSocket-Protocol': protocols, ...headers } = request.headers;
  const base = listener === 'http' ? server.http : server.https;
  const socket = new WebSocket(
    `${base.replace('http', 'ws')}${path}`,
    protocols?.split(', ').map((protocol) => protocol.replaceAll('=', '')),
    { ...connection(request, server), headers, handshakeTimeout: ANSWER_MILLIS },
  );
  const received: string[] = [];
  const answer = new Promise<RawAnswer>((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no answer to ${path}`)), ANSWER_MILLIS);
    const finish = (status: number, answered: IncomingHttpHeaders): void => {
      clearTimeout(timer);
      resolve({ status, headers: answered, text: received.join('\n') });
    };
    let upgraded: IncomingHttpHeaders = {};
    socket.on('upgrade', (response) => {
      upgraded = response.headers;
    });
    socket.on('unexpected-response', async (_request, response) => {
      for await (const chunk of response.setEncoding('utf8')) received.push(String(chunk));
      finish(response.statusCode ?? 0, response.headers);
    });
    socket.on('open', () => {
      for (const line of String(body).split('\n')) socket.send(line);
    });
    socket.on('message', (data) => {
      received.push(String(data));
      if (received.length === lines) finish(101, upgraded);
    });
    socket.on('close', () => finish(101, upgraded));
    socket.on('error', reject);
  });
  try {
    return await answer;
  } finally {
    socket.terminate();
  }
}
