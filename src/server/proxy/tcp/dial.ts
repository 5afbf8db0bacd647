import net from 'node:net';
import { errorMessage } from '../../../base/errors.js';
import { isErrno } from '../../../base/platform/errno.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { joinHostPort } from '../../../protocol/net/address.js';

/** How long a server may take to accept a connection. */
const DIAL_MILLIS = 10_000;

/** The address of a server. */
export interface DialTarget {
  /** Host name or IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

/**
 * Connects to a server.
 * @throws Error in the format of Go's net package
 */
export function dial({ host, port }: DialTarget, clock: Clock): Promise<net.Socket> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ host, port, noDelay: true, keepAlive: true, allowHalfOpen: true });
    const fail = (error: unknown): void => {
      timer.cancel();
      socket.destroy();
      reject(new Error(`dial tcp ${joinHostPort(host, port)}: ${causeText(error)}`));
    };
    const timer = clock.setTimer(DIAL_MILLIS, () => fail(new Error('i/o timeout')));
    socket.once('error', fail);
    socket.once('connect', () => {
      timer.cancel();
      socket.off('error', fail);
      resolve(socket);
    });
  });
}

function causeText(error: unknown): string {
  if (isErrno(error, 'ECONNREFUSED')) return 'connect: connection refused';
  if (isErrno(error, 'ENOTFOUND')) return 'no such host';
  return errorMessage(error);
}
