import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http2 from 'node:http2';
import https from 'node:https';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { pairFlags, replacePair } from '../../protocol/tls/server/world.js';
import { AuthCalls } from '../../support/auth-calls.js';
import { TestAuthority } from '../../support/certificates.js';
import { logLines, startEtcdProcess } from '../../support/etcd-process.js';
import { tempDir } from '../../support/temp-dir.js';

const { kv } = SERVICES;
const KEY = Buffer.from('key');

// Everything that a server offers on its client port must work when threads serve the connections.
it('serves gRPC, HTTP and WebSockets on threads', async () => {
  const directory = await tempDir();
  const socket = join(directory, 'socket');
  const audit = join(directory, 'audit.log');
  const authority = new TestAuthority(directory);
  const pair = authority.issue('server');
  const alice = authority.issue('alice', { commonName: 'alice' });
  const server = await startEtcdProcess(join(directory, 'data'), [
    '--threads=2',
    ...pairFlags(pair),
    `--trusted-ca-file=${authority.caFile}`,
    '--client-cert-auth',
    `--listen-client-urls=https://127.0.0.1:0,unix://${socket}`,
    '--advertise-client-urls=https://127.0.0.1:0',
    `--audit-log=${audit}`,
  ]);
  onTestFinished(async () => void (await server.kill('SIGKILL')));
  const url = `https://${server.endpoint}`;
  const ca = readFileSync(authority.caFile);
  const client = { ca, cert: alice.certificate, key: alice.key };

  const security = credentials.createSsl(
    ca,
    Buffer.from(alice.key),
    Buffer.from(alice.certificate),
  );
  const calls = new AuthCalls(server.endpoint, security, {
    'grpc.ssl_target_name_override': 'localhost',
  });
  const local = new AuthCalls(`unix:${socket}`);
  await calls.call(kv.put, { key: KEY, value: Buffer.from('value') });
  expect((await local.call(kv.range, { key: KEY }))?.kvs[0]?.value.toString()).toBe('value');

  const get = async (path: string): Promise<{ text: string; serial: string }> => {
    const request = https.get(`${url}${path}`, { ...client, agent: false });
    const [response] = await once(request, 'response');
    const serial = response.socket.getPeerCertificate().serialNumber.toLowerCase();
    return { text: Buffer.concat(await response.toArray()).toString(), serial };
  };
  expect(JSON.parse((await get('/health')).text)).toEqual({ health: 'true', reason: '' });
  const next = authority.issue('next');
  replacePair(pair, next);
  const metrics = await get('/metrics');
  expect(metrics.serial).toBe(next.serial.toString('hex'));
  expect(metrics.text).toMatch(
    /^grpc_server_handled_total\{grpc_code="OK",.*grpc_method="Put".*\} 1$/m,
  );

  const session = http2.connect(url, client);
  const request = session.request({ ':method': 'POST', ':path': '/v3/kv/range' });
  request.end(JSON.stringify({ key: KEY.toString('base64') }));
  const answer = Buffer.concat(await request.toArray()).toString();
  expect(JSON.parse(answer)).toMatchObject({ count: '1' });
  session.close();

  const web = new WebSocket(`${url.replace('https', 'wss')}/v3/watch`, client);
  await once(web, 'open');
  web.send(JSON.stringify({ create_request: { key: KEY.toString('base64') } }));
  const [created] = await once(web, 'message');
  expect(JSON.parse(created.toString())).toMatchObject({ result: { created: true } });
  web.terminate();

  calls.close();
  local.close();
  const { code, stderr } = await server.kill('SIGTERM');
  expect(code).toBe('SIGTERM');
  expect(logLines(stderr).filter(({ level }) => level === 'error')).toEqual([]);
  const callers = readFileSync(audit, 'utf8')
    .split('\n')
    .filter((line) => line.includes('KV/'))
    .map((line) => JSON.parse(line))
    .map(({ method, cn }) => [method, cn]);
  expect(callers.slice(0, 2)).toEqual([
    ['KV/Put', 'alice'],
    ['KV/Range', ''],
  ]);
});
