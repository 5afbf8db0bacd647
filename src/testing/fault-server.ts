import { randomBytes, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage } from 'node:http';
import { errorMessage } from '../base/errors.js';
import { ToolError } from '../base/tool-error.js';
import { type FaultControl, type FaultResult, requireFault } from './faults.js';
import { listenOnLoopback } from './loopback.js';
import { LOOPBACK } from './settings.js';

const TOKEN_BYTES = 16;
/** Each may have one fault under way. */
const MAX_CONNECTIONS = 1024;
const USAGE = 'send POST URL/FAULT/ARGUMENT, without a query or a body';

export interface FaultServer {
  /** Contains the token. */
  readonly url: string;
  close(): void;
}

type Answer = readonly [status: number, body: FaultResult | { readonly error: string }];

/** Lets other programs on this machine make faults: `POST URL/kill/m1`. */
export async function serveFaults(cluster: FaultControl): Promise<FaultServer> {
  const token = randomBytes(TOKEN_BYTES).toString('hex');
  const server = createServer(async (request, response) => {
    const [status, body] = await answer(request, Buffer.from(token), cluster);
    response.writeHead(status, {
      'content-type': 'application/json',
      allow: 'POST',
      connection: 'close',
    });
    response.end(`${JSON.stringify(body)}\n`);
  });
  server.maxConnections = MAX_CONNECTIONS;
  return {
    url: `http://${LOOPBACK}:${await listenOnLoopback(server)}/${token}`,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

async function answer(
  request: IncomingMessage,
  token: Buffer,
  cluster: FaultControl,
): Promise<Answer> {
  const { method, url = '' } = request;
  if (isFromBrowser(request)) return [403, { error: 'requests from browsers are refused' }];
  const [, first = '', ...words] = url.split('/');
  const given = Buffer.from(first);
  if (given.length !== token.length || !timingSafeEqual(given, token)) {
    return [403, { error: 'the URL does not have the token of this "etcdkit exec"' }];
  }
  if (method !== 'POST') return [405, { error: USAGE }];
  try {
    // If a member's name were ignored there, the fault would hit all members.
    if ((await hasBody(request)) || url.includes('?')) return [400, { error: USAGE }];
    const [name = '', ...args] = words.map(decodeURIComponent);
    requireFault(name, args);
    return [200, await cluster.fault(name, ...args)];
  } catch (error) {
    const isInvalid =
      error instanceof URIError ||
      (error instanceof ToolError && error.kind === 'invalid-argument');
    return [isInvalid ? 400 : 409, { error: errorMessage(error) }];
  }
}

/** Browsers send `Origin` with every POST. Another `Host` comes from a page that has rebound its name. */
function isFromBrowser({ headers }: IncomingMessage): boolean {
  const isLocal = /^(127\.0\.0\.1|localhost)(:\d+)?$/.test(headers.host ?? LOOPBACK);
  return !isLocal || headers.origin !== undefined || headers['sec-fetch-site'] !== undefined;
}

async function hasBody(request: IncomingMessage): Promise<boolean> {
  let bytes = 0;
  for await (const chunk of request) bytes += chunk.length;
  return bytes > 0;
}
