import { request } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../base/platform/time/clock.js';
import type { HttpProxy } from '../endpoint.js';

/** A proxy did not open a tunnel. The message does not contain the credentials for the proxy. */
class TunnelError extends Error {
  override readonly name = 'TunnelError';
}

export interface TunnelBounds {
  readonly clock: Clock;
  readonly timeoutMillis: number;
  readonly signal: AbortSignal;
}

/**
 * Opens a connection to `address` (`host:port`) through a proxy with HTTP CONNECT.
 * @param connected an existing connection to the proxy
 * @throws TunnelError
 */
export function openTunnel(
  proxy: HttpProxy,
  address: string,
  bounds: TunnelBounds,
  connected?: Socket,
): Promise<Socket> {
  const { host, port, authorization } = proxy;
  const fail = (problem: string): TunnelError =>
    new TunnelError(`the proxy ${host.includes(':') ? `[${host}]` : host}:${port} ${problem}`);
  return new Promise((resolve, reject) => {
    const call = request({
      host,
      port,
      method: 'CONNECT',
      path: address,
      ...(connected === undefined ? { agent: false } : { createConnection: () => connected }),
      signal: bounds.signal,
      headers: {
        host: address,
        connection: 'keep-alive',
        'user-agent': 'etcdkit',
        ...(authorization === undefined ? {} : { 'proxy-authorization': authorization }),
      },
    });
    const timer = bounds.clock.setTimer(bounds.timeoutMillis, () => {
      reject(fail('does not answer'));
      call.destroy();
    });
    call.on('connect', (response, socket: Socket, head) => {
      timer.cancel();
      if (response.statusCode !== 200) {
        socket.destroy();
        reject(fail(`refuses a tunnel: ${response.statusCode} ${response.statusMessage}`));
        return;
      }
      socket.setNoDelay(true);
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    });
    call.on('error', (error) => {
      timer.cancel();
      reject(fail(`cannot be used: ${error.message}`));
    });
    call.end();
  });
}
