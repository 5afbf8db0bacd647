import { connect, createServer, type Socket } from 'node:net';
import { listenOnLoopback } from '../../support/loopback.js';

/** The type of HTTP/2's frame that begins a response. */
const HEADERS = 1;
const FRAME_HEAD_BYTES = 9;

/** The network in front of a port of a real etcd. */
export class Wire {
  /** Whether new connections are silent. */
  isDown = false;
  /** Whether the next gRPC response breaks its connection. */
  dropsReply = false;
  /** The ids of the members whose requests do not pass. */
  readonly refused = new Set<string>();
  /** Each socket, with the id of the member that has opened it. */
  readonly #sockets = new Map<Socket, string | undefined>();
  readonly #server;

  constructor(port: number) {
    this.#server = createServer((near) => {
      const far = connect(port, '127.0.0.1');
      near.on('data', (chunk: Buffer) => {
        const from = /^X-Server-From: (\w+)/m.exec(chunk.toString('latin1'))?.[1];
        if (from !== undefined) this.#sockets.set(near, from);
        if (this.refused.has(from ?? '')) near.destroy();
        else far.write(chunk);
      });
      far.on('data', (chunk: Buffer) => {
        if (!this.dropsReply || !hasHeaders(chunk)) return void near.write(chunk);
        this.dropsReply = false;
        near.destroy();
      });
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.set(one.setNoDelay(), undefined);
        one.on('error', () => other.destroy()).on('close', () => other.destroy());
        if (this.isDown) one.pause();
      }
    });
  }

  async listen(): Promise<string> {
    return `127.0.0.1:${await listenOnLoopback(this.#server)}`;
  }

  silence(): void {
    for (const socket of this.#sockets.keys()) socket.pause();
  }

  cut(): void {
    for (const socket of this.#sockets.keys()) socket.destroy();
  }

  refuse(id: string): void {
    this.refused.add(id);
    for (const [socket, from] of this.#sockets) if (from === id) socket.destroy();
  }

  heal(): void {
    this.isDown = false;
    this.refused.clear();
    for (const socket of this.#sockets.keys()) socket.resume();
  }

  close(): void {
    this.#server.close();
    this.cut();
  }
}

/** Small frames are not split between chunks. */
function hasHeaders(chunk: Buffer): boolean {
  for (let at = 0; at < chunk.length; at += FRAME_HEAD_BYTES + chunk.readUIntBE(at, 3)) {
    if (chunk[at + 3] === HEADERS) return true;
  }
  return false;
}
