import { expect, it } from 'vitest';
import { MessageDecoder } from '../../../src/client/transport/message-decoder.js';
import { frameMessage } from '../../../src/protocol/grpc/framing/message-prefix.js';

it.each([4099, 16_384, 1_500_005, 9_000_000])(
  'finds small and large messages in chunks of %d bytes',
  (length) => {
    const sent = [1_500_000, 0, 7, 1_100_000, 2_000_000, 3].map((bytes, index) =>
      Buffer.alloc(bytes, `message ${index}`),
    );
    const stream = Buffer.concat(sent.map((message) => frameMessage(message)));
    const decoder = new MessageDecoder(2 ** 30);
    const received: Buffer[] = [];
    for (let at = 0; at < stream.length; at += length) {
      decoder.push(stream.subarray(at, at + length), (message) => received.push(message));
    }
    expect(received).toEqual(sent);
    expect(decoder.incomplete).toBe(false);
    decoder.push(stream.subarray(0, 100), () => {});
    expect(decoder.incomplete).toBe(true);
  },
);
