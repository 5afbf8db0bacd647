import type { ServerResponse } from 'node:http';
import { writeBytes, writeKeyText } from '../../base/bytes.js';

/** Up to this length, copying a part costs less than the four writes that Node.js makes for it. */
const MAX_COPIED_BYTES = 16 * 1024;
const LINE_END = '\r\n';

/**
 * Sends parts of a response whose headers have been sent. Node.js would wait for the end of the
 * turn; here they leave at once, so that the peer and this member write to their disks in parallel.
 * The socket emits `drain` when it has room again.
 *
 * @param onSent called once for each part
 */
export function sendParts(
  response: ServerResponse,
  parts: readonly Buffer[],
  onSent: () => void,
): void {
  const { socket } = response;
  const first = parts[0] as Buffer;
  const isShort = parts.length === 1 && first.length <= MAX_COPIED_BYTES;
  if (isShort && response.chunkedEncoding && socket?.writable === true) {
    socket.write(chunkOf(first), onSent);
    return;
  }
  socket?.cork();
  for (const part of parts) response.write(part, onSent);
  socket?.uncork();
}

/** Encodes a chunk of HTTP/1.1 (RFC 9112, section 7.1). */
function chunkOf(data: Buffer): Buffer {
  const size = data.length.toString(16);
  const dataAt = size.length + LINE_END.length;
  const chunk = Buffer.allocUnsafe(dataAt + data.length + LINE_END.length);
  writeKeyText(chunk, size, 0);
  writeKeyText(chunk, LINE_END, size.length);
  writeKeyText(chunk, LINE_END, writeBytes(chunk, dataAt, data));
  return chunk;
}
