import { getEventListeners } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import type { LocalMember } from '../../../src/member/local-member.js';
import { WatchHub } from '../../../src/member/watch/watch-hub.js';
import type { CallContext, RpcMethod, ServerStream } from '../../../src/protocol/grpc/transport.js';
import {
  LeaseKeepAliveRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { leaseService } from '../../../src/server/services/lease-service.js';
import { drained } from '../../../src/server/services/methods.js';
import { OpenStreams } from '../../../src/server/services/open-streams.js';
import { watchService } from '../../../src/server/services/watch-service.js';
import { accountsOf } from '../../support/accounts.js';
import { openToAll } from '../../support/callers.js';
import { seededRandom } from '../../support/seeded-random.js';

/** A stream whose client reads only when the test says so. */
class ManualStream implements ServerStream {
  readonly abort = new AbortController();
  readonly account = accountsOf()[0];
  readonly context: CallContext;
  readonly sent: Uint8Array[] = [];
  reads = false;
  ended: { readonly error: unknown } | undefined;
  #onMessage: (message: Buffer) => void = () => {};
  #onDrain: () => void = () => {};
  readonly #onClose: (() => void)[] = [];

  constructor() {
    const { signal } = this.abort;
    const metadata = { get: () => undefined };
    const { account } = this;
    this.context = { method: '', metadata, peer: '', account, deadlineMillis: undefined, signal };
  }

  receive(message: Uint8Array): void {
    this.#onMessage(Buffer.from(message));
  }

  drain(): void {
    this.#onDrain();
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#onMessage = listener;
  }

  onHalfClose(): void {}

  onClose(listener: () => void): void {
    this.#onClose.push(listener);
  }

  onDrain(listener: () => void): void {
    this.#onDrain = listener;
  }

  send(message: Uint8Array): boolean {
    this.sent.push(message);
    return this.reads;
  }

  end(error?: unknown): void {
    if (this.ended !== undefined) return;
    this.ended = { error };
    for (const listener of this.#onClose) listener();
  }
}

function streamHandler(
  methods: readonly RpcMethod[],
  path: string,
): (stream: ServerStream) => void {
  const method = methods.find((candidate) => candidate.path === path);
  if (method === undefined || method.kind === 'unary') throw new Error(`no stream ${path}`);
  return method.handle;
}

describe('a client that reads slowly', () => {
  it('leaves no listener behind when the server has waited for it', async () => {
    const stream = new ManualStream();
    const { signal } = stream.context;
    for (let i = 0; i < 50; i++) {
      const waiting = drained(stream, signal);
      stream.drain();
      await waiting;
    }
    expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    const last = drained(stream, signal);
    stream.abort.abort();
    await last;
    await drained(stream, signal);
  });

  it('gets lease renewals only as fast as it reads the responses', async () => {
    const member = {
      store: { currentRevision: 1 },
      encodeHeader: () => Buffer.alloc(0),
      leases: { renewNow: () => 10 },
    } as unknown as LocalMember;
    const stream = new ManualStream();
    const { path } = SERVICES.lease.leaseKeepAlive;
    streamHandler(leaseService(member, openToAll().callers), path)(stream);
    const request = LeaseKeepAliveRequest.encode({ ID: 1n }).finish();
    for (let i = 0; i < 1000; i++) stream.receive(request);
    await nextTurn();
    expect(stream.sent).toHaveLength(1);
    expect(stream.account.unreadBytes).toBeGreaterThan(999 * request.length);
    stream.drain();
    await nextTurn();
    expect(stream.sent).toHaveLength(2);
    stream.reads = true;
    stream.drain();
    await nextTurn();
    expect(stream.sent).toHaveLength(1000);
    expect(stream.account.heldBytes).toBe(0);
    stream.end();
  });

  it('cannot make the queue of a watch stream grow without limit', async () => {
    const hub = new WatchHub({
      history: {
        currentRevision: 1,
        compactRevision: -1,
        eventsFrom: () => ({ events: [], bytes: 0, next: { main: 2, sub: 0 } }),
        findChanges: () => expect.unreachable(),
        keyValueAt: () => undefined,
      },
      clock: nodeClock,
    });
    const methods = watchService({
      hub,
      ...openToAll(),
      clock: nodeClock,
      random: seededRandom(1),
      encodeHeader: () => Buffer.alloc(0),
      progressIntervalMillis: 60_000,
      fragmentLimitBytes: 1024,
    });
    const stream = new ManualStream();
    streamHandler(methods, SERVICES.watch.watch.path)(stream);
    const value = WatchCreateRequest.create({ key: Buffer.from('k'), startRevision: -1 });
    const requestUnion = { $case: 'createRequest' as const, value };
    const request = WatchRequest.encode({ requestUnion }).finish();
    for (let i = 0; i < 1000; i++) stream.receive(request);
    expect(stream.account.unreadBytes).toBeGreaterThan(0);
    for (let i = 0; i < 200_000 && stream.ended === undefined; i++) stream.receive(request);
    expect(String(stream.ended?.error)).toContain('too many watch requests');
    expect(stream.account.heldBytes).toBe(0);
    await nextTurn();
  });
});

describe('OpenStreams', () => {
  it('forgets a stream whose handler threw', () => {
    const streams = new OpenStreams();
    const [method] = streams.track([
      {
        path: '/x',
        kind: 'bidiStream',
        handle: () => {
          throw new Error('no');
        },
      },
    ]);
    if (method === undefined || method.kind === 'unary') throw new Error('not a stream');
    const stream = new ManualStream();
    expect(() => method.handle(stream)).toThrow('no');
    stream.end(new Error('no'));
    stream.ended = undefined;
    streams.endAll(new Error('stopped'));
    expect(stream.ended).toBeUndefined();
  });
});
