import { fieldOf } from '../../protocol/proto/message-table.js';

const KEY = fieldOf('etcdserverpb.PutRequest', 'key').tag;
const VALUE = fieldOf('etcdserverpb.PutRequest', 'value').tag;
const MAX_LENGTH_BYTES = 4;
/**
 * Maximum size of a request that is copied into a record. For larger requests, the main thread
 * extracts the logged fields.
 */
export const MAX_EXCERPT_BYTES = 1024;

/**
 * Finds the value in a PutRequest, because values must not reach the log. Clients encode the value
 * directly after the key. Returns the position where the value field starts, or -1 if the request
 * is encoded differently or its key is too long for an excerpt.
 */
export function putValueStart(request: Uint8Array): number {
  if (request[0] !== KEY) return -1;
  const keyEnd = fieldEnd(request, 0);
  return keyEnd <= MAX_EXCERPT_BYTES && request[keyEnd] === VALUE ? keyEnd : -1;
}

/**
 * Returns where the length-delimited field at `start` ends, or -1 if the request is truncated or
 * the field is too long.
 */
export function fieldEnd(request: Uint8Array, start: number): number {
  let length = 0;
  for (let position = 0; position < MAX_LENGTH_BYTES; position++) {
    const byte = request[start + 1 + position] ?? 0;
    length |= (byte & 0x7f) << (7 * position);
    if (byte < 0x80) {
      const end = start + 2 + position + length;
      return end <= request.length ? end : -1;
    }
  }
  return -1;
}
