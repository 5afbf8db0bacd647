import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Connector } from './connection-options.js';
import { ClientSession } from './http2/client-session.js';
import { Http2Connection } from './http2-connection.js';

/** Returns a connector that speaks over the sockets of `open`. The endpoint is only a name then. */
export function connectorOver(open: () => Socket): Connector {
  return {
    name: 'given-socket',
    connect: (endpoint, options) =>
      new Promise((resolve, reject) => {
        const session = new ClientSession(open());
        session.on('error', reject);
        session.once('close', () => reject(new Error('connection closed')));
        session.once('remoteSettings', () =>
          resolve(new Http2Connection(endpoint, session, options)),
        );
      }),
  };
}

/**
 * Gets a page over a socket that is connected already.
 * @throws Error unless the status is 200
 */
export async function pageOver(socket: Socket, path: string): Promise<string> {
  const asked = get({ path, createConnection: () => socket });
  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`${path}: HTTP status ${response.statusCode}`);
  return body;
}
