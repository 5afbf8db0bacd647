/** The order of the responses of a watch, whose rules are in `watch-transcript.ts`. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { asBuffer } from '../../src/base/bytes.js';
import { WatchHub } from '../../src/member/watch/watch-hub.js';
import { WATCH_STREAM_CAPACITY } from '../../src/member/watch/watch-stream.js';
import {
  ResponseHeader,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { LocalStream } from '../../src/server/services/local-stream.js';
import { watchService } from '../../src/server/services/watch-service.js';
import { startEtcd } from '../../src/testing.js';
import { openClosingStore } from '../storage/mvcc/support.js';
import { openToAll } from '../support/callers.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { ManualClock } from '../support/manual-clock.js';
import { RawStream } from '../support/raw-stream.js';
import { seededRandom } from '../support/seeded-random.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';
import { WatchTranscript } from './watch-transcript.js';

type Request = WatchRequest['requestUnion'];

const PROGRESS: Request = { $case: 'progressRequest', value: {} };
const PROGRESS_MILLIS = 1000;
/** The delivery of a revision with this many events takes several turns of the event loop. */
const MANY_EVENTS = 3000;

function creation(fields: Partial<WatchCreateRequest>): Request {
  const all = { key: Buffer.from('k'), rangeEnd: Buffer.from('l'), progressNotify: true };
  return { $case: 'createRequest', value: WatchCreateRequest.create({ ...all, ...fields }) };
}

/** The watch service on a store. The test decides when deferred work runs, and when the client reads. */
async function openService() {
  const { store } = await openClosingStore();
  const [clock, delivery] = [new ManualClock(), new ManualClock()];
  const hub = new WatchHub({ history: store, clock: delivery, catchUpRevisions: 50 });
  store.setChangeListener((change) => hub.notify(change));
  const [method] = watchService({
    ...openToAll(),
    hub,
    clock,
    random: seededRandom(1),
    encodeHeader: (revision) => ResponseHeader.encode(ResponseHeader.create({ revision })).finish(),
    progressIntervalMillis: PROGRESS_MILLIS,
    fragmentLimitBytes: 1024,
  });
  if (method === undefined || method.kind === 'unary') throw new Error('there is no watch method');
  const context = { method: method.path, metadata: { get: () => undefined }, peer: '' };
  const stream = new LocalStream({ ...context, deadlineMillis: undefined }, undefined);
  onTestFinished(() => stream.close());
  method.handle(stream);
  const responses = stream[Symbol.asyncIterator]();
  let next = responses.next();
  const transcript = new WatchTranscript();
  const send = (requestUnion: Request): void =>
    stream.request(asBuffer(WatchRequest.encode({ requestUnion }).finish()));
  return {
    transcript,
    hub,
    send,
    watch(fields: Partial<WatchCreateRequest>): bigint {
      send(creation(fields));
      return transcript.request(fields.startRevision ?? 0);
    },
    write(events: number): void {
      const txn = store.write();
      for (let at = 0; at < events; at++) {
        const key = `k${at}`;
        transcript.changes.push({ revision: txn.put(Buffer.from(key), Buffer.of(0), 0n), key });
      }
      txn.end();
    },
    /** Lets the hub deliver changes and catch up. */
    deliver: () => delivery.advance(0),
    askForProgress(): void {
      send(PROGRESS);
      // A watcher that has had events is due only in the second interval.
      clock.advance(3 * PROGRESS_MILLIS);
    },
    /** Reads until the service has nothing more to send. */
    async read(): Promise<void> {
      for (let idle = 0; idle < 2;) {
        clock.advance(0);
        const result = await Promise.race([next, nextTurn()]);
        idle = result === undefined ? idle + 1 : 0;
        if (result === undefined) continue;
        transcript.take(WatchResponse.decode(result.value));
        next = responses.next();
      }
    },
  };
}

type Service = Awaited<ReturnType<typeof openService>>;

/** Each leaves a watcher without some of its events. */
const DELAYS: Record<string, (service: Service, fields: Partial<WatchCreateRequest>) => void> = {
  'starts in the past'({ write, watch }, fields) {
    for (let count = 0; count < 120; count++) write(2);
    watch({ ...fields, startRevision: 2 });
  },
  'has events in its queue'({ write, watch }, fields) {
    watch(fields);
    for (let count = 0; count < 30; count++) write(100);
  },
  'has a full queue'({ write, watch }, fields) {
    watch(fields);
    for (let count = 0; count < WATCH_STREAM_CAPACITY + 30; count++) write(1);
  },
  'waits for a large revision'({ write, watch }, fields) {
    watch(fields);
    write(MANY_EVENTS);
    write(1);
  },
  'must catch up after a snapshot'({ write, watch, hub }, fields) {
    watch(fields);
    hub.resyncAll();
    write(1);
  },
};

describe.each(Object.entries(DELAYS))('a watcher that %s', (_, delay) => {
  it.each([{}, { prevKv: true, fragment: true }])('gets its events first: %j', async (fields) => {
    const service = await openService();
    const { transcript } = service;
    delay(service, fields);
    // This one is up to date, which says nothing about the other.
    service.watch({});
    service.askForProgress();
    await service.read();
    for (let round = 0; round < 5; round++) {
      service.askForProgress();
      await service.read();
      service.write(100);
      service.deliver();
    }
    await service.read();
    expect(transcript.isComplete).toBe(true);
    expect(transcript.counts.fragments > 0).toBe('fragment' in fields);

    const { periodic, requested } = transcript.counts;
    service.askForProgress();
    await service.read();
    expect(transcript.counts.periodic).toBeGreaterThan(periodic);
    expect(transcript.counts.requested).toBe(requested + 1);
  });

  it('gets nothing after it is cancelled', async () => {
    const service = await openService();
    delay(service, { fragment: true });
    service.send({ $case: 'cancelRequest', value: { watchId: 0n } });
    for (let round = 0; round < 2; round++) {
      service.write(1);
      service.deliver();
      service.askForProgress();
      await service.read();
    }
    expect(service.transcript.counts.canceled).toBe(1);
  });
});

it.each(['a member', 'the proxy'])('%s keeps the order on a real connection', async (kind) => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const proxy = kind === 'the proxy' ? await startTestProxy(etcd.endpoint) : undefined;
  onTestFinished(() => proxy?.close());
  const stream = new RawStream(`http://${proxy?.address ?? etcd.endpoint}`, SERVICES.watch.watch);
  onTestFinished(() => stream.close());
  const [client, transcript] = [clientOf(etcd), new WatchTranscript()];
  const send = (requestUnion: Request): void => stream.send({ requestUnion });
  const readUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) transcript.take(await stream.next());
  };
  const write = async (): Promise<void> => {
    for (let count = 0; count < 10; count++) {
      transcript.changes.push({ revision: transcript.changes.length + 2, key: 'k' });
      await client.put('k', 'v'.repeat(10_000));
      send(PROGRESS);
    }
  };

  // The proxy gives the watchers one shared watch as soon as they have caught up.
  for (const startRevision of [0, 2, 0, 5]) {
    send(creation({ startRevision }));
    transcript.request(startRevision);
    await write();
  }
  await readUntil(() => transcript.isComplete);
  send({ $case: 'cancelRequest', value: { watchId: 1n } });
  await write();
  await readUntil(() => transcript.isComplete && transcript.counts.canceled === 1);
  const answers = (): number => transcript.counts.requested + transcript.counts.periodic;
  const before = answers();
  send(PROGRESS);
  await readUntil(() => answers() > before);
});
