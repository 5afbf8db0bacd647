import { onTestFinished } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { FrameType } from '../../../../src/protocol/grpc/framing/frames.js';
import { Http2Transport } from '../../../../src/protocol/grpc/http2/http2-transport.js';
import type { RpcMethod } from '../../../../src/protocol/grpc/transport.js';
import type { RpcTransportOptions } from '../../../../src/protocol/grpc/transport-options.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { frame, RawPeer, uint32 } from '../../../support/raw-http2.js';

export const SAY = '/test.Echo/Say';
export const CHAT = '/test.Echo/Chat';

export const SAY_METHOD: RpcMethod = { path: SAY, kind: 'unary', handle: (request) => request };

/** Methods that respond with their request. */
const ECHO: readonly RpcMethod[] = [
  SAY_METHOD,
  {
    path: CHAT,
    kind: 'bidiStream',
    handle: (stream) => {
      stream.onMessage((received) => void stream.send(received));
      stream.onHalfClose(() => stream.end());
    },
  },
];

/** Starts a transport that is closed at the end of the test. It serves {@link ECHO} by default. */
export function startTransport(options: Partial<RpcTransportOptions> = {}): Http2Transport {
  const transport = new Http2Transport({ methods: ECHO, clock: nodeClock, ...options });
  onTestFinished(async () => {
    const closing = transport.close(0);
    if (options.clock instanceof ManualClock) await options.clock.advance(0);
    await closing;
  });
  return transport;
}

/** A client connected to its own new transport. */
export function peer(options: Partial<RpcTransportOptions> = {}): RawPeer {
  return new RawPeer(startTransport(options));
}

/** A RST_STREAM frame with code CANCEL. */
export function reset(streamId: number): Buffer {
  return frame(FrameType.RstStream, 0, streamId, uint32(8));
}
