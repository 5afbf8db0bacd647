import { BinaryReader } from '../../protocol/proto/wire/reader.js';

/**
 * Splits the encoded events of a response into parts smaller than `limitBytes`. Each part has at
 * least one event, even if that event exceeds the limit. A revision may be split across parts (etcd:
 * server/etcdserver/api/v3rpc/watch.go).
 * @param limitBytes size limit for the whole encoded response
 * @param overheadBytes length of the response without events
 */
export function* splitEvents(
  list: Buffer,
  limitBytes: number,
  overheadBytes: number,
): Generator<{ readonly events: Buffer; readonly isLast: boolean }, void> {
  const reader = new BinaryReader(list);
  let start = 0;
  while (reader.pos < list.length) {
    const before = reader.pos;
    reader.skip(reader.tag());
    if (before === start || overheadBytes + reader.pos - start < limitBytes) continue;
    yield { events: list.subarray(start, before), isLast: false };
    start = before;
  }
  yield { events: list.subarray(start), isLast: true };
}
