import { expect, it, vi } from 'vitest';
import type { RpcCaller } from '../../../src/client/caller.js';
import { FieldMetadata } from '../../../src/protocol/grpc/http2/request-head.js';
import type { CallContext, ServerStream } from '../../../src/protocol/grpc/transport.js';
import { Upstream } from '../../../src/server/proxy/cluster/upstream.js';

function contextOf(token: string): CallContext {
  const context: Partial<CallContext> = {
    metadata: new FieldMetadata([{ name: 'token', value: token }]),
  };
  return context as CallContext;
}

function upstreamOfStubs() {
  const withToken = vi.fn(() => ({ forward: async () => Buffer.alloc(0) }));
  const upstream = new Upstream({ withToken } as unknown as RpcCaller);
  const open = (token: string) => {
    const listeners: (() => void)[] = [];
    const stream: Partial<ServerStream> = {
      context: contextOf(token),
      onClose: (listener) => void listeners.push(listener),
    };
    const identity = upstream.identityOf(stream as ServerStream);
    return { identity, close: () => listeners.map((listener) => listener()) };
  };
  return { upstream, withToken, open };
}

it('keeps nothing of a token after a unary call', async () => {
  const { upstream, withToken } = upstreamOfStubs();
  for (const token of ['a', 'a']) await upstream.call('/path', Buffer.alloc(0), contextOf(token));
  expect(withToken.mock.calls).toEqual([['a'], ['a']]);
});

it('shares an identity between the streams of a token, until the last one closes', () => {
  const { open } = upstreamOfStubs();
  const [first, second] = [open('a'), open('a')];
  expect(open('b').identity).not.toBe(first.identity);
  first.close();
  const third = open('a');
  expect(third.identity).toBe(first.identity);
  second.close();
  third.close();
  expect(open('a').identity).not.toBe(first.identity);
});
