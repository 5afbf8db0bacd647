import { setTimeout as sleep } from 'node:timers/promises';
import { encodeHeader } from '../../src/protocol/grpc/framing/hpack.js';
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Connection } from './connection.js';
import { CpuMeter } from './cpu-time.js';
import type { KubernetesJob, LoadResult } from './job.js';
import { OBJECT_KINDS, type ObjectKind } from './kubernetes-traffic.js';
import { Latencies } from './latencies.js';
import { MessageCounter } from './message-counter.js';
import { encodeRequestHeaders } from './request-headers.js';
import { benchValue } from './requests.js';

/** Calls in flight for each kind while objects are written as fast as possible. */
const FILL_CALLS = 64;
/** Time for the last answers and events. */
const PATIENCE_MILLIS = 60_000;

/** Writes one kind of object on its own connection, as an apiserver does. */
class KindWriter {
  completed = 0;
  readonly failures: string[] = [];
  readonly #job: KubernetesJob;
  readonly #kind: ObjectKind;
  readonly #latencies: Latencies;
  readonly #value: Buffer;
  /** When each open call was due. */
  readonly #open = new Map<number, number>();
  readonly #watched = new MessageCounter();
  #connection: Connection | undefined;
  #watchStream = 0;
  #missingEvents = 0;
  #onAnswer: () => void = () => {};

  constructor(job: KubernetesJob, kind: ObjectKind, latencies: Latencies) {
    this.#job = job;
    this.#kind = kind;
    this.#latencies = latencies;
    this.#value = benchValue(0, kind.bytes);
  }

  async run(): Promise<void> {
    const connection = await Connection.open(this.#job, {
      data: (streamId, bytes, start, end) => {
        if (streamId !== this.#watchStream) return;
        this.#watched.add(bytes, start, end);
        this.#missingEvents -= this.#watched.takeEvents();
      },
      end: (streamId, failure) => this.#end(streamId, failure),
      broken: (reason) => this.#end(0, reason),
    });
    this.#connection = connection;
    const { extent } = this.#job;
    if ('seconds' in extent) await this.#update(connection, extent.seconds);
    else await this.#fill(extent.share);
    await this.#until(() => this.#open.size === 0 && this.#missingEvents <= 0);
    connection.close();
  }

  get #objects(): number {
    return this.#job.nodes * this.#kind.objectsPerNode;
  }

  async #fill(share: number): Promise<void> {
    for (let index = 0; index < share * this.#objects && this.failures.length === 0; index++) {
      if (this.#open.size >= FILL_CALLS) await this.#nextAnswer();
      this.#write(Math.floor(index / share), performance.now());
    }
    this.#connection?.flush();
  }

  /** Latencies count from the time at which a write was due, so a slow server cannot hide any. */
  async #update(connection: Connection, seconds: number): Promise<void> {
    const value = WatchCreateRequest.create({
      key: Buffer.from(`/registry/${this.#kind.name}/`),
      rangeEnd: Buffer.from(`/registry/${this.#kind.name}0`),
      prevKv: true,
    });
    const watch = WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish();
    const headers = encodeRequestHeaders('/etcdserverpb.Watch/Watch', this.#job);
    this.#watchStream = connection.call(headers, Buffer.from(watch), false);
    connection.flush();
    await this.#until(() => this.#watched.takeCreated() > 0);
    const { nodes, speed = 1 } = this.#job;
    const gapMillis = 1000 / (this.#kind.rate * nodes * speed);
    const end = performance.now() + seconds * 1000;
    for (let due = performance.now(); due < end && this.failures.length === 0; due += gapMillis) {
      const early = due - performance.now();
      if (early > 0) await sleep(early);
      // Timers fire up to a millisecond late, which is not the server's delay.
      const since = early > 0 ? performance.now() : due;
      // A server that falls behind resets the calls beyond its limit. The watch takes one stream.
      if (this.#open.size + 1 >= connection.maxStreams) await this.#nextAnswer();
      this.#missingEvents++;
      this.#write(Math.floor(Math.random() * this.#objects), since);
      connection.flush();
    }
  }

  #nextAnswer(): Promise<void> {
    this.#connection?.flush();
    return new Promise((resolve) => {
      this.#onAnswer = resolve;
    });
  }

  #write(index: number, dueMillis: number): void {
    const key = Buffer.from(`/registry/${this.#kind.name}/space-${index % 100}/object-${index}`);
    const compare = Compare.create({
      key,
      target: Compare_CompareTarget.MOD,
      result: Compare_CompareResult.GREATER,
      targetUnion: { $case: 'modRevision', value: -1 },
    });
    const put = PutRequest.create({ key, value: this.#value });
    const txn = TxnRequest.encode({
      compare: [compare],
      success: [{ request: { $case: 'requestPut', value: put } }],
      failure: [{ request: { $case: 'requestRange', value: RangeRequest.create({ key }) } }],
    }).finish();
    // Clients send the time that is left, so no two calls have the same headers.
    const headers = Buffer.concat([
      encodeRequestHeaders('/etcdserverpb.KV/Txn', this.#job),
      encodeHeader('grpc-timeout', `${PATIENCE_MILLIS * 1000 - (index % 1000)}u`),
    ]);
    this.#open.set(this.#connection?.call(headers, Buffer.from(txn), true) ?? 0, dueMillis);
  }

  #end(streamId: number, failure: string | undefined): void {
    const due = this.#open.get(streamId);
    this.#open.delete(streamId);
    if (due === undefined || failure !== undefined) {
      this.failures.push(failure ?? 'the watch ended');
    } else {
      this.completed++;
      this.#latencies.add(performance.now() - due);
    }
    this.#onAnswer();
  }

  async #until(holds: () => boolean): Promise<void> {
    const late = performance.now() + PATIENCE_MILLIS;
    while (this.failures.length === 0 && !holds()) {
      if (performance.now() > late) this.failures.push('an answer or an event is missing');
      await sleep(1);
    }
  }
}

/** Sends the writes of a Kubernetes cluster, and watches them with their previous values. */
export async function runKubernetes(job: KubernetesJob): Promise<LoadResult> {
  const latencies = new Latencies();
  const writers = OBJECT_KINDS.map((kind) => new KindWriter(job, kind, latencies));
  const cpu = new CpuMeter(job.serverPids);
  const start = performance.now();
  await Promise.all(writers.map((writer) => writer.run()));
  const failures = writers.flatMap((writer) => writer.failures);
  return {
    completed: writers.reduce((sum, { completed }) => sum + completed, 0),
    seconds: (performance.now() - start) / 1000,
    failed: failures.length,
    ...(failures[0] === undefined ? {} : { firstFailure: failures[0] }),
    p50Millis: latencies.quantile(0.5),
    p99Millis: latencies.quantile(0.99),
    responseBytes: 0,
    ...cpu.read(),
  };
}
