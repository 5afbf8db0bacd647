import { PutRequest, PutResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { grpcClient, unaryCall } from '../harness/unary-call.js';
import { CpuMeter } from './cpu-time.js';
import type { LargePutJob, LoadResult } from './job.js';
import { Latencies } from './latencies.js';
import { benchKey, benchValue } from './requests.js';

/** Puts large values through a gRPC library, which takes care of flow control. */
export async function runLargePuts(job: LargePutJob): Promise<LoadResult> {
  const client = grpcClient(job.port, job);
  const value = benchValue(0, job.valueBytes);
  const latencies = new Latencies();
  const cpu = new CpuMeter(job.serverPids);
  const start = performance.now();
  let sequence = 0;
  let completed = 0;
  const putUntilEnd = async (): Promise<void> => {
    do {
      const key = benchKey(sequence++ % job.keyCount);
      const began = performance.now();
      const request = PutRequest.encode(PutRequest.create({ key, value })).finish();
      await unaryCall(client, '/etcdserverpb.KV/Put', Buffer.from(request), PutResponse);
      latencies.add(performance.now() - began);
      completed += 1;
    } while (performance.now() - start < job.seconds * 1000);
  };
  try {
    await Promise.all(Array.from({ length: job.calls }, putUntilEnd));
    return {
      completed,
      seconds: (performance.now() - start) / 1000,
      failed: 0,
      p50Millis: latencies.quantile(0.5),
      p99Millis: latencies.quantile(0.99),
      responseBytes: 0,
      ...cpu.read(),
    };
  } finally {
    client.close();
  }
}
