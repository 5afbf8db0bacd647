import { connect, createServer, type Socket } from 'node:net';

const LENGTH_BYTES = 4;
const ACKNOWLEDGEMENT = Buffer.of(1);
const RETRY_MILLIS = 20;

/** Sends the requests of each sync to the followers, which answer each batch with one byte. */
export class Followers {
  readonly #sockets: Socket[] = [];
  #sent = 0;
  #acknowledged = 0;

  /** Whether a majority of three members has everything. */
  get haveAll(): boolean {
    return this.#acknowledged === this.#sent;
  }

  async add(port: number, onAcknowledged: () => void): Promise<void> {
    const socket = await new Promise<Socket>(function dial(resolve) {
      const attempt = connect({ host: '127.0.0.1', port, noDelay: true }, () => resolve(attempt));
      attempt.once('error', () => setTimeout(dial, RETRY_MILLIS, resolve));
    });
    socket.on('data', () => {
      this.#acknowledged = Math.max(this.#acknowledged, socket.bytesRead);
      onAcknowledged();
    });
    this.#sockets.push(socket);
  }

  send(requests: readonly Buffer[]): void {
    if (this.#sockets.length === 0) return;
    const batch = framed(Buffer.concat(requests.map(framed)));
    this.#sent++;
    for (const socket of this.#sockets) socket.write(batch);
  }
}

/** Syncs and acknowledges each batch of the leader, and then applies its requests. */
export function follow(
  port: number,
  sync: (batch: Buffer) => void,
  apply: (request: Buffer) => void,
): void {
  createServer({ noDelay: true }, (socket) => {
    let rest: Buffer = Buffer.of();
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      rest = forEachFrame(rest.length === 0 ? chunk : Buffer.concat([rest, chunk]), (batch) => {
        sync(batch);
        socket.write(ACKNOWLEDGEMENT);
        forEachFrame(batch, apply);
      });
    });
  }).listen(port, '127.0.0.1');
}

function framed(bytes: Buffer): Buffer {
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + bytes.length);
  frame.set(bytes, frame.writeUInt32BE(bytes.length));
  return frame;
}

/** Returns the bytes after the last whole frame. */
function forEachFrame(bytes: Buffer, visit: (frame: Buffer) => void): Buffer {
  let at = 0;
  while (at + LENGTH_BYTES <= bytes.length) {
    const end = at + LENGTH_BYTES + bytes.readUInt32BE(at);
    if (end > bytes.length) break;
    visit(bytes.subarray(at + LENGTH_BYTES, end));
    at = end;
  }
  return bytes.subarray(at);
}
