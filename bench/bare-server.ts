/**
 * The least that a server on Node.js can do for a gRPC call: it reads no headers, stores nothing,
 * and gives every request the same answer. With `--sync`, it first writes the requests of one turn
 * of the event loop to a file. It shows the floor of the CPU time and the memory.
 */
import { constants, openSync, writeSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import {
  CLIENT_PREFACE,
  FLAG_ACK,
  FLAG_END_HEADERS,
  FLAG_END_STREAM,
  FRAME_HEADER_BYTES,
  FrameType,
  writeFrameHeader,
} from '../src/protocol/grpc/framing/frames.js';
import { encodeHeader } from '../src/protocol/grpc/framing/hpack.js';

const HEADERS = Buffer.concat([Buffer.of(0x88), encodeHeader('content-type', 'application/grpc')]);
const TRAILERS = encodeHeader('grpc-status', '0');
/** A message whose third field is 100, which is the TTL in the responses for leases. */
const MESSAGE = Buffer.of(0, 0, 0, 0, 2, 0x18, 100);
const LARGE_WINDOW = Buffer.of(0x7f, 0, 0, 0);

const flag = (name: string): string =>
  process.argv.find((argument) => argument.startsWith(`--${name}=`))?.split('=')[1] ?? '';
const log = process.argv.includes('--sync')
  ? openSync(flag('data-dir'), constants.O_CREAT | constants.O_WRONLY | constants.O_DSYNC)
  : undefined;
let unsynced: { socket: Socket; request: Buffer; answer: Buffer }[] = [];

function frame(type: number, flags: number, streamId: number, payload: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + payload.length);
  bytes.set(payload, writeFrameHeader(bytes, 0, payload.length, type, flags, streamId));
  return bytes;
}

function answerTo(streamId: number, isUnary: boolean): Buffer {
  const end = FLAG_END_HEADERS | FLAG_END_STREAM;
  return Buffer.concat([
    frame(FrameType.Headers, FLAG_END_HEADERS, streamId, HEADERS),
    frame(FrameType.Data, 0, streamId, MESSAGE),
    ...(isUnary ? [frame(FrameType.Headers, end, streamId, TRAILERS)] : []),
  ]);
}

function sync(file: number): void {
  writeSync(file, Buffer.concat(unsynced.map(({ request }) => request)));
  for (const { socket, answer } of unsynced) socket.write(answer);
  unsynced = [];
}

function serve(socket: Socket): void {
  let rest: Buffer = Buffer.alloc(0);
  let at = CLIENT_PREFACE.length;
  socket.on('error', () => socket.destroy());
  socket.write(frame(FrameType.Settings, 0, 0, rest));
  socket.write(frame(FrameType.Settings, FLAG_ACK, 0, rest));
  socket.write(frame(FrameType.WindowUpdate, 0, 0, LARGE_WINDOW));
  socket.on('data', (chunk: Buffer) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      if (bytes[at + 3] === FrameType.Data && end > at + FRAME_HEADER_BYTES) {
        const answer = answerTo(bytes.readUInt32BE(at + 5), bytes[at + 4] === FLAG_END_STREAM);
        if (log === undefined) socket.write(answer);
        else if (unsynced.push({ socket, request: bytes.subarray(at, end), answer }) === 1) {
          setImmediate(sync, log);
        }
      }
      at = end;
    }
    rest = bytes.subarray(at);
    at = Math.max(0, at - bytes.length);
  });
}

const port = Number(new URL(flag('listen-client-urls')).port);
createServer({ noDelay: true }, serve).listen(port, '127.0.0.1');
