import { createServer } from 'node:net';
import { Client, credentials, Metadata, Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, describe, expect, it } from 'vitest';
import {
  PutRequest,
  WatchCreateRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { RpcDefinition } from '../../../src/protocol/proto/services.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { type CollectedSpan, TraceCollector } from '../../support/trace-collector.js';

const TRACE_ID = '0af7651916cd43dd8448eb211c80319c';
const CALLER = 'b7ad6b7169203331';
const SAMPLED = `00-${TRACE_ID}-${CALLER}-01`;
const NOT_SAMPLED = `00-${TRACE_ID}-${CALLER}-00`;
const SERVER = 2;

const { kv, lease, lock, watch } = SERVICES;
const KEY = Buffer.from('k');

let cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
  cleanups = [];
});

/** Starts a server with tracing, and a collector. Stopping the server sends all its spans. */
async function start(...flags: string[]) {
  const collector = await TraceCollector.start();
  cleanups.push(() => collector.stop());
  const etcd = await startEtcd({
    flags: [
      '--enable-distributed-tracing',
      `--distributed-tracing-address=${collector.address}`,
      ...flags,
    ],
  });
  cleanups.push(() => etcd.stop());
  return { etcd, client: connect(etcd), spans: collector.spans };
}

/** Starts a server that sends its traces to a port, and collects its warnings. */
async function startWithWarnings(port: number) {
  const warnings: string[] = [];
  const ignore = (): void => {};
  const etcd = await startEtcd({
    flags: ['--enable-distributed-tracing', `--distributed-tracing-address=127.0.0.1:${port}`],
    logger: {
      debug: ignore,
      info: ignore,
      warn: (text: string) => warnings.push(text),
      error: ignore,
    },
  });
  cleanups.push(() => etcd.stop());
  return { etcd, warnings };
}

function connect(etcd: TestEtcd): Client {
  const client = new Client(etcd.endpoint, credentials.createInsecure());
  cleanups.push(() => client.close());
  return client;
}

function context(traceparent: string): Metadata {
  const metadata = new Metadata();
  if (traceparent !== '') metadata.set('traceparent', traceparent);
  return metadata;
}

const encoder =
  <Request>({
    request,
  }: RpcDefinition<Request, unknown, 'unary' | 'serverStream' | 'bidiStream'>) =>
  (message: Partial<Request>) =>
    Buffer.from(request.encode(request.create(message)).finish());

/** Makes a call and returns its status code. */
function call<Request>(
  client: Client,
  definition: RpcDefinition<Request, unknown, 'unary'>,
  request: Partial<Request>,
  traceparent = SAMPLED,
): Promise<number> {
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      definition.path,
      encoder(definition),
      (bytes) => bytes,
      request,
      context(traceparent),
      (error) => resolve(error?.code ?? 0),
    );
  });
}

/** Sends one request on a stream and ends the call after the first response. */
function converse<Request>(
  client: Client,
  definition: RpcDefinition<Request, unknown, 'bidiStream' | 'serverStream'>,
  request: Partial<Request>,
): Promise<void> {
  return new Promise((resolve) => {
    const stream = client.makeBidiStreamRequest(
      definition.path,
      encoder(definition),
      (bytes) => bytes,
      context(SAMPLED),
    );
    stream.on('data', () => stream.cancel());
    stream.on('error', () => resolve());
    stream.write(request);
  });
}

function named(spans: readonly CollectedSpan[], name: string): CollectedSpan {
  const found = spans.filter((span) => span.name === name);
  expect(found, `spans named ${name}`).toHaveLength(1);
  return found[0] as CollectedSpan;
}

describe('distributed tracing', () => {
  it('shows the phases of a put in the trace of its caller', async () => {
    const { etcd, client, spans } = await start('--distributed-tracing-instance-id=m1');
    expect(await call(client, kv.put, { key: KEY, value: Buffer.from('secret') })).toBe(0);
    await etcd.stop();
    const [, port] = etcd.endpoint.split(':');
    expect(named(spans, 'etcdserverpb.KV/Put')).toMatchObject({
      traceId: TRACE_ID,
      parentSpanId: CALLER,
      kind: SERVER,
      attributes: {
        'rpc.system.name': 'grpc',
        'rpc.method': 'etcdserverpb.KV/Put',
        'rpc.response.status_code': 'OK',
        'server.address': '127.0.0.1',
        'server.port': Number(port),
      },
      resource: { 'service.name': 'etcd', 'service.instance.id': 'm1' },
    });
    expect(named(spans, 'put')).toMatchObject({
      traceId: TRACE_ID,
      parentSpanId: named(spans, 'etcdserverpb.KV/Put').spanId,
      attributes: { key: 'k' },
      events: [{ name: 'Send raft proposal' }, { name: 'Receive raft result' }],
    });
    expect(JSON.stringify(spans)).not.toContain('secret');
  });

  it('has a span for every kind of request that etcd traces', async () => {
    const { etcd, client, spans } = await start();
    const value = PutRequest.create({ key: KEY });
    await call(client, kv.txn, { success: [{ request: { $case: 'requestPut', value } }] });
    await call(client, kv.range, { key: KEY, limit: 3 });
    await converse(client, kv.rangeStream, { key: KEY });
    await call(client, kv.deleteRange, { key: KEY });
    await call(client, kv.compact, { revision: 2 });
    await call(client, lease.leaseGrant, { ID: 2n ** 60n, TTL: 60 });
    await converse(client, lease.leaseKeepAlive, { ID: 2n ** 60n });
    await call(client, lease.leaseRevoke, { ID: 2n ** 60n });
    const watcher = WatchCreateRequest.create({ key: KEY });
    await converse(client, watch.watch, {
      requestUnion: { $case: 'createRequest', value: watcher },
    });
    await etcd.stop();
    const parents = new Map(spans.map(({ spanId, name }) => [spanId, name]));
    const inner = spans
      .filter(({ kind }) => kind !== SERVER)
      .map(({ name, parentSpanId, attributes }) => [name, parents.get(parentSpanId), attributes]);
    const id = String(2n ** 60n);
    expect(inner.sort()).toEqual([
      ['compact', 'etcdserverpb.KV/Compact', { is_physical: false, rev: 2 }],
      ['delete_range', 'etcdserverpb.KV/DeleteRange', { range_begin: 'k', range_end: '' }],
      ['lease_grant', 'etcdserverpb.Lease/LeaseGrant', { id, ttl: 60 }],
      ['lease_renew', 'etcdserverpb.Lease/LeaseKeepAlive', { id }],
      ['lease_revoke', 'etcdserverpb.Lease/LeaseRevoke', { id }],
      [
        'range',
        'etcdserverpb.KV/Range',
        { range_begin: 'k', range_end: '', rev: 0, limit: 3, count_only: false, keys_only: false },
      ],
      [
        'range_streaming',
        'etcdserverpb.KV/RangeStream',
        { range_begin: 'k', range_end: '', rev: 0, limit: 0, count_only: false },
      ],
      [
        'txn',
        'etcdserverpb.KV/Txn',
        {
          compare_first_key: '',
          success_first_key: 'k',
          success_first_type: 'put',
          success_first_lease: 0,
          compare_len: 0,
          success_len: 1,
          failure_len: 0,
          read_only: false,
        },
      ],
      [
        'watch',
        'etcdserverpb.Watch/Watch',
        {
          key: 'k',
          range_end: '',
          start_rev: 0,
          progress_notify: false,
          prev_kv: false,
          fragment: false,
        },
      ],
    ]);
  });

  it('shows the requests of a lock as child spans of the Lock call', async () => {
    const { etcd, client, spans } = await start();
    expect(await call(client, lock.lock, { name: KEY })).toBe(0);
    await etcd.stop();
    expect(named(spans, 'txn').parentSpanId).toBe(named(spans, 'v3lockpb.Lock/Lock').spanId);
  });

  it('shows the status of a refused request', async () => {
    const { etcd, client, spans } = await start();
    await call(client, kv.put, {});
    await etcd.stop();
    expect(
      spans.map(({ name, attributes }) => [name, attributes['rpc.response.status_code']]),
    ).toEqual([['etcdserverpb.KV/Put', 'INVALID_ARGUMENT']]);
  });

  it.each([
    { rate: 0, traceparent: '', traced: false },
    { rate: 0, traceparent: NOT_SAMPLED, traced: false },
    { rate: 1_000_000, traceparent: '', traced: true },
    { rate: 1_000_000, traceparent: NOT_SAMPLED, traced: false },
  ])(
    'with a rate of $rate, traces a call with traceparent "$traceparent": $traced',
    async ({ rate, traceparent, traced }) => {
      const { etcd, client, spans } = await start(`--distributed-tracing-sampling-rate=${rate}`);
      await call(client, kv.put, { key: KEY }, traceparent);
      await etcd.stop();
      expect(spans.length > 0).toBe(traced);
    },
  );

  it('keeps serving if the collector refuses the traces', async () => {
    // A gRPC server without services refuses all calls.
    const refusing = new Server();
    const port = await new Promise<number>((resolve, reject) => {
      refusing.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      );
    });
    cleanups.push(() => refusing.forceShutdown());
    const { warnings, etcd } = await startWithWarnings(port);
    expect(await call(connect(etcd), kv.put, { key: KEY })).toBe(0);
    await etcd.stop();
    expect(warnings).toContain('failed to send traces to the collector');
  });

  it.each([
    { collector: 'no', warning: 'failed to send traces to the collector' },
    { collector: 'a silent', warning: 'the collector did not accept the last traces in time' },
  ])('serves and stops with $collector collector', async ({ collector, warning }) => {
    const silent = createServer();
    const port = await listenOnLoopback(silent);
    if (collector === 'no') await new Promise((closed) => silent.close(closed));
    else cleanups.push(() => silent.close());
    const { warnings, etcd } = await startWithWarnings(port);
    expect(await call(connect(etcd), kv.put, { key: KEY })).toBe(0);
    await etcd.stop();
    expect(warnings).toContain(warning);
  });
});
