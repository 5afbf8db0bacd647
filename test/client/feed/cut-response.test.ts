import { expect, it } from 'vitest';
import { cutResponse } from '../../../src/client/feed/cut-response.js';
import { MessageDecoder } from '../../../src/client/transport/message-decoder.js';
import { ResponseHeader, WatchResponse } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Event, KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';

it.each([
  [8000, 200, 16_384],
  [5, 700_000, 999],
  [1, 2_000_000, 65_536],
])('cuts %i events of %i bytes, which arrive in chunks of %i', (length, size, step) => {
  const events = Array.from({ length }, (_, at) =>
    Event.create({
      kv: KeyValue.create({
        key: Buffer.from(`k${at}`),
        value: Buffer.alloc(size + (at % 7), 'Z'),
        modRevision: at + 2,
      }),
    }),
  );
  const encoded = (response: WatchResponse) => Buffer.from(WatchResponse.encode(response).finish());
  const whole = encoded(
    WatchResponse.create({ header: ResponseHeader.create({ revision: 90 }), watchId: 90n, events }),
  );
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(whole.length, 1);
  const stream = Buffer.concat([prefix, whole, prefix, whole]);
  const decoder = new MessageDecoder(2 ** 30, cutResponse);
  const equal: boolean[] = [];
  let joined: WatchResponse['events'] = [];
  for (let at = 0; at < stream.length; at += step) {
    decoder.push(stream.subarray(at, at + step), (message) => {
      const part = WatchResponse.decode(message);
      expect([part.header?.revision, part.watchId, part.events.length > 0]).toEqual([
        90,
        90n,
        true,
      ]);
      expect(message.length).toBeLessThan(600_000 + 2 * size);
      joined = joined.concat(part.events);
      if (!part.fragment) equal.push(encoded({ ...part, events: joined.splice(0) }).equals(whole));
    });
  }
  expect([equal, decoder.incomplete]).toEqual([[true, true], false]);
});
