import { bytesFieldSize } from '../../protocol/proto/wire/fields.js';

/**
 * Splits the events of a response into parts smaller than `limitBytes`. Each part has at least one
 * event, even if that event exceeds the limit. A revision may be split across parts (etcd:
 * server/etcdserver/api/v3rpc/watch.go).
 * @param limitBytes size limit for the whole encoded response
 * @param overheadBytes length of the response without events
 */
export function splitEvents(
  events: readonly Buffer[],
  limitBytes: number,
  overheadBytes: number,
): (readonly Buffer[])[] {
  const parts: (readonly Buffer[])[] = [];
  let start = 0;
  let size = overheadBytes;
  for (let position = 0; position < events.length; position++) {
    const eventSize = bytesFieldSize((events[position] as Buffer).length);
    if (position > start && size + eventSize >= limitBytes) {
      parts.push(events.slice(start, position));
      start = position;
      size = overheadBytes;
    }
    size += eventSize;
  }
  parts.push(start === 0 ? events : events.slice(start));
  return parts;
}
