import { LeaseKeepAliveRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Connection, type StreamListener } from './connection.js';
import { CpuMeter } from './cpu-time.js';
import type { KeepAliveJob, LoadResult } from './job.js';
import { MessageCounter } from './message-counter.js';
import { encodeRequestHeaders } from './request-headers.js';
import { leaseId } from './requests.js';

/** Measures how many leases are renewed per second. */
export async function runKeepAlives(job: KeepAliveJob): Promise<LoadResult> {
  const streams: KeepAliveStream[] = [];
  const share = job.leases / job.connections;
  for (let index = 0; index < job.connections; index++) {
    streams.push(await KeepAliveStream.open(job, Math.floor(index * share), Math.floor(share)));
  }
  const cpu = new CpuMeter(job.serverPids);
  const start = performance.now();
  for (const stream of streams) stream.start(job.requests);
  await new Promise((resolve) => setTimeout(resolve, job.seconds * 1000));
  const seconds = (performance.now() - start) / 1000;
  const failures = streams.flatMap(({ failure }) => failure ?? []);
  const [firstFailure] = failures;
  for (const stream of streams) stream.close();
  return {
    completed: streams.reduce((sum, { answers }) => sum + answers, 0),
    seconds,
    failed: failures.length,
    ...(firstFailure === undefined ? {} : { firstFailure }),
    p50Millis: 0,
    p99Millis: 0,
    responseBytes: streams.reduce((sum, { bytes }) => sum + bytes, 0),
    ...cpu.read(),
  };
}

/** A LeaseKeepAlive stream that renews a subset of the leases in round-robin order. */
class KeepAliveStream implements StreamListener {
  readonly #counter = new MessageCounter();
  readonly #requests: readonly Buffer[];
  #connection: Connection | undefined;
  #streamId = 0;
  #next = 0;
  #isClosed = false;
  answers = 0;
  bytes = 0;
  failure: string | undefined;

  private constructor(first: number, count: number) {
    this.#requests = Array.from({ length: count }, (_, index) =>
      Buffer.from(LeaseKeepAliveRequest.encode({ ID: leaseId(first + index) }).finish()),
    );
  }

  static async open(job: KeepAliveJob, first: number, count: number): Promise<KeepAliveStream> {
    const stream = new KeepAliveStream(first, count);
    stream.#connection = await Connection.open(job, stream);
    const headers = encodeRequestHeaders('/etcdserverpb.Lease/LeaseKeepAlive', job);
    stream.#streamId = stream.#connection.call(headers, stream.#take(), false);
    return stream;
  }

  start(requests: number): void {
    this.#send(requests - 1);
    this.#connection?.flush();
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.close();
  }

  data(_streamId: number, bytes: Buffer, start: number, end: number): void {
    this.#counter.add(bytes, start, end);
    this.bytes += end - start;
    const answers = this.#counter.takeMessages();
    this.answers += answers;
    this.#send(answers);
  }

  end(_streamId: number, failure: string | undefined): void {
    this.failure ??= failure ?? 'the stream ended';
  }

  broken(reason: string): void {
    if (!this.#isClosed) this.failure ??= reason;
  }

  #send(count: number): void {
    for (let sent = 0; sent < count; sent++) {
      this.#connection?.send(this.#streamId, this.#take(), false);
    }
  }

  #take(): Buffer {
    const request = this.#requests[this.#next] as Buffer;
    this.#next = (this.#next + 1) % this.#requests.length;
    return request;
  }
}
