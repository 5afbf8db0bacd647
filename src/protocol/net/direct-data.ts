import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { Readable } from 'node:stream';

/**
 * Makes a socket or an HTTP message without an encoding emit its chunks at once while it flows. After
 * each chunk, Node.js would schedule a callback that asks the source for more, although these sources
 * send until they are stopped. Other streams need that call, and stay as they are.
 */
export function emitDataDirectly(stream: Readable): void {
  if (stream instanceof Socket || stream instanceof IncomingMessage) stream.push = pushDirectly;
}

function pushDirectly(this: Readable, chunk: Buffer | null, encoding?: BufferEncoding): boolean {
  if (chunk === null || this.readableFlowing !== true || this.readableLength > 0) {
    return Readable.prototype.push.call(this, chunk, encoding);
  }
  this.emit('data', chunk);
  return true;
}
