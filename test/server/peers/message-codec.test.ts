import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../src/protocol/proto/decode-error.js';
import { Message as WireMessage } from '../../../src/protocol/proto/gen/raftpb/raft.js';
import { EMPTY_CONF_STATE, MessageType, newMessage } from '../../../src/raft/types.js';
import { decodeMessage, encodeMessage } from '../../../src/server/peers/message-codec.js';
import { isLinkHeartbeat } from '../../../src/server/peers/stream-codec.js';
import { messages } from './arbitrary-messages.js';

describe('the message codec', () => {
  it('decodes what it encoded', async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        expect(decodeMessage(encodeMessage(message))).toEqual(message);
      }),
    );
  });

  it('is compatible with the generated codec', async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        const wire = WireMessage.decode(encodeMessage(message));
        expect(wire.to ?? 0n).toBe(message.to);
        expect(wire.rejectHint ?? 0).toBe(message.rejectHint);
        expect(wire.entries.map(({ Index }) => Index)).toEqual(
          message.entries.map(({ index }) => index),
        );
        expect(wire.snapshot?.metadata?.confState?.voters).toEqual(
          message.snapshot?.confState.voters,
        );
      }),
    );
  });

  it('accepts explicit zero fields, as 3.4 to 3.6 write them', () => {
    const heartbeat = Buffer.from(
      '0808100018002000280030004000' + '4a0a12080a02280010001800' + '50005800',
      'hex',
    );
    expect(heartbeat).toHaveLength(30);
    const message = decodeMessage(heartbeat);
    expect(message).toEqual(newMessage(MessageType.Heartbeat, 0n));
    expect(isLinkHeartbeat(message)).toBe(true);
  });

  it('decodes the keep-alive message of etcd 3.7', () => {
    expect(decodeMessage(Buffer.from('0808', 'hex'))).toEqual(
      newMessage(MessageType.Heartbeat, 0n),
    );
  });

  it('always writes the metadata and ConfState of a snapshot', () => {
    const snapshot = { data: Buffer.alloc(0), index: 1, term: 1, confState: EMPTY_CONF_STATE };
    const message = { ...newMessage(MessageType.Snap, 2n), snapshot };
    const wire = WireMessage.decode(encodeMessage(message));
    expect(wire.snapshot?.metadata?.confState).toBeDefined();
  });

  it('throws nothing but a DecodeError for truncated and corrupted messages', async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        const bytes = encodeMessage(message);
        for (let end = 0; end < bytes.length; end++) tryDecode(bytes.subarray(0, end));
        for (let bit = 0; bit < bytes.length * 8; bit++) {
          const flipped = Buffer.from(bytes);
          flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
          tryDecode(flipped);
        }
      }),
      { numRuns: 25 },
    );
  });
});

/** Decodes the bytes and ignores a DecodeError. Any other error fails the test. */
function tryDecode(bytes: Buffer): void {
  try {
    decodeMessage(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
  }
}
