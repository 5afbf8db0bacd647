import { Connection, type StreamListener } from './connection.js';
import { CpuMeter } from './cpu-time.js';
import type { CatchUpJob, LoadResult } from './job.js';
import { Latencies } from './latencies.js';
import { MessageCounter } from './message-counter.js';
import { encodeRequestHeaders } from './request-headers.js';
import { watchCreateMessage } from './requests.js';

/** The first put of the benchmark has this revision. */
const FIRST_REVISION = 2;

/**
 * Measures how many historical events per second a watcher receives. Each latency sample is the
 * time that a new watcher takes to receive all events.
 */
export async function runCatchUps(job: CatchUpJob): Promise<LoadResult> {
  const latencies = new Latencies();
  const cpu = new CpuMeter(job.serverPids);
  const start = performance.now();
  let completed = 0;
  let responseBytes = 0;
  while (performance.now() - start < job.seconds * 1000) {
    const began = performance.now();
    responseBytes += await receiveAll(job);
    latencies.add(performance.now() - began);
    completed += job.events;
  }
  return {
    completed,
    seconds: (performance.now() - start) / 1000,
    failed: 0,
    p50Millis: latencies.quantile(0.5),
    p99Millis: latencies.quantile(0.99),
    responseBytes,
    ...cpu.read(),
  };
}

/** Opens a watcher and waits for all events. Resolves with the number of received bytes. */
function receiveAll(job: CatchUpJob): Promise<number> {
  return new Promise((resolve, reject) => {
    const counter = new MessageCounter();
    let connection: Connection | undefined;
    let events = 0;
    let bytes = 0;
    const listener: StreamListener = {
      data: (_streamId, buffer, start, end) => {
        counter.add(buffer, start, end);
        events += counter.takeEvents();
        bytes += end - start;
        if (events < job.events) return;
        connection?.close();
        resolve(bytes);
      },
      end: (_streamId, failure) => reject(new Error(failure ?? 'the watch stream ended')),
      broken: (reason) => reject(new Error(reason)),
    };
    Connection.open(job, listener).then((open) => {
      connection = open;
      const headers = encodeRequestHeaders('/etcdserverpb.Watch/Watch', job);
      open.call(headers, watchCreateMessage(FIRST_REVISION), false);
      open.flush();
    }, reject);
  });
}
