import type { ServerHttp2Stream } from 'node:http2';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RangeResponse, StatusResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { answer, type FakeGrpcServer, startFakeServer } from '../support/fake-grpc-server.js';
import { freePort } from '../support/loopback.js';
import { runBinary } from '../support/run-binary.js';

const RANGE = RangeResponse.encode(RangeResponse.create()).finish();
const STATUS = StatusResponse.encode(StatusResponse.create({ leader: 0n })).finish();

/** A member without a leader: it answers only status requests. */
let leaderless: FakeGrpcServer;
let healthy: FakeGrpcServer;

beforeAll(async () => {
  leaderless = await startFakeServer((stream: ServerHttp2Stream, headers) => {
    if (headers[':path'] === '/etcdserverpb.Maintenance/Status') answer(stream, [STATUS]);
  });
  healthy = await startFakeServer((stream) => answer(stream, [RANGE]));
});

afterAll(async () => {
  await leaderless?.close();
  await healthy?.close();
});

it.each([
  ['get k', 1],
  ['--user=root:x --dial-timeout=1s get k', 2],
  ['endpoint health', 1],
  ['lease grant 5', 1],
])('reports for %s that there is no leader', async (command, code) => {
  const argv = [
    `--endpoints=${leaderless.endpoint}`,
    '--command-timeout=1s',
    ...command.split(' '),
  ];
  const { exitCode, stderr } = await runBinary('etcdctl', argv);
  expect(stderr).toContain(
    `${leaderless.endpoint}: the cluster has no leader (are most of its members running, and can they reach each other?)\n`,
  );
  expect(exitCode).toBe(code);
});

it('logs connections with --debug', async () => {
  const dead = `127.0.0.1:${await freePort()}`;
  const endpoints = `--endpoints=${healthy.endpoint},${dead}`;
  const { stderr } = await runBinary('etcdctl', [endpoints, '--debug', 'get', 'k']);
  const lines = stderr.split('\n').filter((line) => line.includes('INFO: [core]'));
  expect(lines.map((line) => line.replace(/^\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d /, ''))).toEqual(
    expect.arrayContaining([
      `INFO: [core] [${healthy.endpoint}] Subchannel Connectivity change to CONNECTING`,
      `INFO: [core] [${healthy.endpoint}] Subchannel Connectivity change to READY`,
    ]),
  );
});
