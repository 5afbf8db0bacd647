import { connect, createServer, type Socket } from 'node:net';
import { listenOnLoopback } from './loopback.js';

/** A TCP relay whose target can be changed, and which can stall or break. */
export interface SwitchedLink {
  /** `127.0.0.1:PORT`. */
  readonly endpoint: string;
  /** Breaks all connections. New ones go to `target`, or are closed if it is undefined. */
  switchTo(target: string | undefined): void;
  /** Decides about each chunk from the server, given the bytes of its connection so far. */
  onChunk: (bytes: number) => 'pass' | 'stall' | 'cut';
  /** Stalls all open connections now. */
  pause(): void;
  /** Lets stalled connections continue. */
  resume(): void;
  close(): void;
}

export async function startSwitchedLink(first: string): Promise<SwitchedLink> {
  const sockets = new Set<Socket>();
  let target: string | undefined = first;
  const server = createServer((near) => {
    if (target === undefined) return void near.destroy();
    const [host = '', port] = target.split(':');
    const far = connect(Number(port), host);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from.setNoDelay());
      from.on('error', () => to.destroy()).on('close', () => to.destroy());
    }
    near.pipe(far);
    let bytes = 0;
    far.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      const action = link.onChunk(bytes);
      if (action === 'cut') return void far.destroy();
      if (action === 'stall') far.pause();
      near.write(chunk);
    });
  });
  const link: SwitchedLink = {
    endpoint: `127.0.0.1:${await listenOnLoopback(server)}`,
    switchTo(next) {
      target = next;
      for (const socket of sockets) socket.destroy();
      sockets.clear();
    },
    onChunk: () => 'pass',
    pause() {
      for (const socket of sockets) socket.pause();
    },
    resume() {
      for (const socket of sockets) socket.resume();
    },
    close() {
      server.close();
      link.switchTo(undefined);
    },
  };
  return link;
}
