import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { RpcMethod, ServerStream } from '../../../src/protocol/grpc/transport.js';
import { LeaseKeepAliveRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { leaseService } from '../../../src/server/services/lease-service.js';

/** Opens a stream of renewals that all succeed, either immediately or after a wait. */
function openStream(needsWaiting: boolean): {
  send: (bytes: Uint8Array) => void;
  answers: Uint8Array[];
} {
  const answers: Uint8Array[] = [];
  let onMessage: (message: Buffer) => void = () => {};
  const stream = {
    context: {},
    onMessage(listener: (message: Buffer) => void) {
      onMessage = listener;
    },
    onHalfClose() {},
    onClose() {},
    send: (message: Uint8Array) => answers.push(message) > 0,
  };
  const member = {
    store: { currentRevision: 1 },
    encodeHeader: () => Buffer.alloc(0),
    leases: { renew: async () => 10, renewNow: () => (needsWaiting ? undefined : 10) },
  };
  const noAuthentication = { enabled: false };
  const service = leaseService as unknown as (...parts: unknown[]) => RpcMethod[];
  const { path } = SERVICES.lease.leaseKeepAlive;
  const method = service(member, noAuthentication).find((candidate) => candidate.path === path);
  if (method === undefined || method.kind === 'unary') throw new Error('no keep-alive');
  method.handle(stream as unknown as ServerStream);
  return { send: (bytes) => onMessage(Buffer.from(bytes)), answers };
}

describe('LeaseKeepAlive', () => {
  it.each([{ needsWaiting: true }, { needsWaiting: false }])(
    'answers requests that arrive while a response is sent: %o',
    async ({ needsWaiting }) => {
      const request = LeaseKeepAliveRequest.encode({ ID: 1n }).finish();
      for (let delay = 0; delay < 20; delay++) {
        const { send, answers } = openStream(needsWaiting);
        send(request);
        for (let i = 0; i < delay; i++) await Promise.resolve();
        send(request);
        await nextTurn();
        expect(answers, `after ${delay} microtasks`).toHaveLength(2);
      }
    },
  );
});
