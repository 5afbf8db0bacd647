import { connect, type Socket } from 'node:net';

/** Sees the bytes of a connection before they are passed on. */
export interface RelayObserver {
  onRequest(chunk: Buffer): void;
  onResponse(chunk: Buffer): void;
}

/** Passes the bytes of an accepted connection to a unix socket and back, until either closes. */
export function relay(accepted: Socket, path: string, observer?: RelayObserver): void {
  const member = connect({ path, allowHalfOpen: true });
  if (observer !== undefined) {
    accepted.on('data', (chunk: Buffer) => observer.onRequest(chunk));
    member.on('data', (chunk: Buffer) => observer.onResponse(chunk));
  }
  for (const [from, to] of [
    [accepted, member],
    [member, accepted],
  ] as const) {
    // A failure on one side reaches the other as the end of its connection.
    from.on('error', () => from.destroy()).once('close', () => to.destroySoon());
    from.pipe(to);
  }
}
