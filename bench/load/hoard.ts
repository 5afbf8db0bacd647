import { setTimeout as sleep } from 'node:timers/promises';
import { Connection } from './connection.js';
import { CpuMeter } from './cpu-time.js';
import type { HoardJob, LoadResult } from './job.js';
import { encodeRequestHeaders } from './request-headers.js';
import { requestMaker, watchCreateMessage } from './requests.js';

/** Asks for a great deal at once, and then discards the responses or does not read them. */
export async function runHoard(job: HoardJob): Promise<LoadResult> {
  const failures: string[] = [];
  let responseBytes = 0;
  const connection = await Connection.open(job, {
    data: (_streamId, _bytes, start, end) => {
      responseBytes += end - start;
    },
    end: (_streamId, failure) => {
      if (failure !== undefined) failures.push(failure);
    },
    broken: (reason) => failures.push(reason),
  });
  const cpu = new CpuMeter(job.serverPids);
  const watchHeaders = encodeRequestHeaders('/etcdserverpb.Watch/Watch', job);
  const create = watchCreateMessage(1);
  for (let stream = 0; stream < job.streams; stream++) {
    const streamId = connection.call(watchHeaders, create, false);
    for (let i = 1; i < job.watchersPerStream; i++) connection.send(streamId, create, false);
  }
  const ranges = requestMaker({ type: 'range', keyCount: job.keyCount, width: job.rangeKeys });
  const rangeHeaders = encodeRequestHeaders(ranges.method, job);
  for (let i = 0; i < job.ranges; i++) connection.call(rangeHeaders, ranges.make(i), true);
  connection.flush();
  if (!job.reads) connection.stopReading();
  await sleep(job.seconds * 1000);
  connection.close();
  return {
    completed: job.streams * job.watchersPerStream + job.ranges,
    seconds: job.seconds,
    failed: failures.length,
    ...(failures[0] === undefined ? {} : { firstFailure: failures[0] }),
    p50Millis: 0,
    p99Millis: 0,
    responseBytes,
    ...cpu.read(),
  };
}
