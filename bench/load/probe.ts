import { setTimeout as sleep } from 'node:timers/promises';
import {
  LeaseKeepAliveRequest,
  PutRequest,
  TxnRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Connection } from './connection.js';
import { CpuMeter } from './cpu-time.js';
import type { Delays, LoadResult, ProbeJob } from './job.js';
import { Latencies } from './latencies.js';
import { MessageCounter } from './message-counter.js';
import { encodeRequestHeaders } from './request-headers.js';
import { leaseId } from './requests.js';

/** Pause between two requests of one kind. */
const PAUSE_MILLIS = 5;
/** A request that takes longer than this has failed. */
const PATIENCE_MILLIS = 30_000;
const KEY = Buffer.from('probe');

const KEEP_ALIVE = Buffer.from(LeaseKeepAliveRequest.encode({ ID: leaseId(0) }).finish());
const TXN = Buffer.from(
  TxnRequest.encode({
    compare: [],
    success: [{ request: { $case: 'requestPut', value: PutRequest.create({ key: KEY }) } }],
    failure: [],
  }).finish(),
);
const WATCH = Buffer.from(
  WatchRequest.encode({
    requestUnion: { $case: 'createRequest', value: WatchCreateRequest.create({ key: KEY }) },
  }).finish(),
);

/** One kind of answer, of which one is awaited at a time. */
class Answers {
  readonly latencies = new Latencies();
  count = 0;
  #settle: ((failure: string | undefined) => void) | undefined;

  /** Waits for the next answer and records the time. Resolves to the reason if it fails. */
  async next(): Promise<string | undefined> {
    const began = performance.now();
    const timer = setTimeout(() => this.settle('no answer'), PATIENCE_MILLIS);
    const failure = await new Promise<string | undefined>((resolve) => {
      this.#settle = resolve;
    });
    clearTimeout(timer);
    this.latencies.add(performance.now() - began);
    this.count++;
    return failure;
  }

  settle(failure?: string): void {
    this.#settle?.(failure);
  }

  get delays(): Delays {
    return { p99Millis: this.latencies.quantile(0.99), maxMillis: this.latencies.quantile(1) };
  }
}

/**
 * A modest client: on one connection it renews a lease, writes a key in small transactions and
 * watches that key. The delay of an event counts from the start of its transaction. Each kind of
 * request stops at its first failure.
 */
export async function runProbe(job: ProbeJob): Promise<LoadResult> {
  const [created, keepAlives, txns, events] = [
    new Answers(),
    new Answers(),
    new Answers(),
    new Answers(),
  ];
  const [renewals, watched] = [new MessageCounter(), new MessageCounter()];
  let keepAliveStream = 0;
  let watchStream = 0;
  const connection = await Connection.open(job, {
    data: (streamId, bytes, start, end) => {
      if (streamId === keepAliveStream) {
        renewals.add(bytes, start, end);
        if (renewals.takeMessages() > 0) keepAlives.settle();
      } else if (streamId === watchStream) {
        watched.add(bytes, start, end);
        if (watched.takeCreated() > 0) created.settle();
        if (watched.takeEvents() > 0) events.settle();
      }
    },
    end: (streamId, failure) => {
      if (streamId === keepAliveStream) keepAlives.settle(failure ?? 'the stream ended');
      else if (streamId === watchStream) events.settle(failure ?? 'the stream ended');
      else txns.settle(failure);
    },
    broken: (reason) => {
      for (const answers of [created, keepAlives, txns, events]) answers.settle(reason);
    },
  });
  const call = (path: string, message: Buffer, isUnary: boolean): number =>
    connection.call(encodeRequestHeaders(`/etcdserverpb.${path}`, job), message, isUnary);
  const cpu = new CpuMeter(job.serverPids);
  const start = performance.now();
  const repeat = async (send: () => void, ...kinds: Answers[]): Promise<string | undefined> => {
    while (performance.now() - start < job.seconds * 1000) {
      send();
      connection.flush();
      const failure = (await Promise.all(kinds.map((answers) => answers.next()))).find(Boolean);
      if (failure !== undefined) return failure;
      await sleep(PAUSE_MILLIS);
    }
    return undefined;
  };
  const renew = (): void => {
    if (keepAliveStream === 0) keepAliveStream = call('Lease/LeaseKeepAlive', KEEP_ALIVE, false);
    else connection.send(keepAliveStream, KEEP_ALIVE, false);
  };
  watchStream = call('Watch/Watch', WATCH, false);
  connection.flush();
  const outcomes = await Promise.all([
    repeat(renew, keepAlives),
    created.next().then((no) => no ?? repeat(() => call('KV/Txn', TXN, true), txns, events)),
  ]);
  connection.close();
  const failures = outcomes.filter((failure) => failure !== undefined);
  return {
    completed: keepAlives.count + txns.count,
    seconds: (performance.now() - start) / 1000,
    failed: failures.length,
    ...(failures[0] === undefined ? {} : { firstFailure: failures[0] }),
    p50Millis: txns.latencies.quantile(0.5),
    p99Millis: txns.latencies.quantile(0.99),
    responseBytes: 0,
    delays: { keepAlives: keepAlives.delays, txns: txns.delays, events: events.delays },
    ...cpu.read(),
  };
}
