import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Clock } from '../../src/base/platform/time/clock.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { diagnosisText } from '../../src/client/diagnosis.js';
import { parseEndpoints } from '../../src/client/endpoint.js';
import {
  diagnoseAttempt,
  type FailedAttempt,
} from '../../src/client/transport/diagnose-attempt.js';
import { Client, type ClientTlsOptions } from '../../src/index.js';
import { pairFlags, replacePair, startTls } from '../protocol/tls/server/world.js';
import { TestAuthority } from '../support/certificates.js';
import { ManualClock } from '../support/manual-clock.js';
import { PATIENT_DIAL } from '../support/patience.js';
import { startProxy } from '../support/proxy-process.js';
import { startBinary } from '../support/run-binary.js';
import { startRelay } from '../support/tcp-relay.js';
import { tempDir } from '../support/temp-dir.js';

/** Starts a server, and issues files that it accepts. */
async function setUp() {
  const directory = await tempDir();
  const authority = new TestAuthority(directory);
  const stranger = new TestAuthority(directory, 'stranger');
  const etcd = await startTls([
    ...pairFlags(authority.issue('server')),
    `--trusted-ca-file=${authority.caFile}`,
  ]);
  onTestFinished(() => etcd.stop());
  const pair = authority.issue('client');
  const files = { ca: join(directory, 'trusted.pem'), cert: pair.certFile, key: pair.keyFile };
  copyFileSync(authority.caFile, files.ca);
  const flags = [`--cacert=${files.ca}`, `--cert=${files.cert}`, `--key=${files.key}`];
  return { directory, authority, stranger, etcd, pair, files, flags };
}

/** Returns a function that has one client connect anew, and tells the outcome. */
function connector(endpoint: string, tls: ClientTlsOptions): () => Promise<string> {
  let tell = (_outcome: string): void => {};
  const client = new Client({
    endpoints: [endpoint],
    tls,
    onConnectionChange({ state, failure }) {
      if (state === 'READY') tell('connected');
      if (failure !== undefined) tell(diagnosisText(failure));
    },
  });
  onTestFinished(() => client.close());
  const spellings = [endpoint, `https://${endpoint}`];
  return () =>
    new Promise((resolve) => {
      tell = resolve;
      client.setEndpoints(spellings.reverse().slice(0, 1));
      client.connect();
    });
}

describe('a client with the paths of TLS files', () => {
  it('reads the pair and the authorities for each connection', async () => {
    const { authority, stranger, etcd, pair, files } = await setUp();
    const connect = connector(etcd.endpoint, files);
    expect(await connect()).toBe('connected');
    replacePair(pair, stranger.issue('other'));
    expect(await connect()).toContain('our client certificate');
    replacePair(pair, authority.issue('next'));
    copyFileSync(stranger.caFile, files.ca);
    expect(await connect()).toContain('unknown authority');
    copyFileSync(authority.caFile, files.ca);
    expect(await connect()).toBe('connected');
  });

  it('keeps the last good files while new ones are half written', async () => {
    const { authority, stranger, etcd, pair, files } = await setUp();
    replacePair(pair, stranger.issue('first'));
    const connect = connector(etcd.endpoint, files);
    replacePair(pair, authority.issue('good'));
    expect(await connect()).toBe('connected');
    const next = stranger.issue('next');
    const other = readFileSync(stranger.caFile, 'utf8');
    for (const [path, text] of [
      [files.key, ''],
      [files.key, next.key],
      [files.cert, next.certificate + other.slice(0, 100)],
      [files.ca, ''],
      [files.ca, other + other.slice(0, 100)],
    ] as const) {
      writeFileSync(path, text);
      expect(await connect()).toBe('connected');
    }
    for (const path of Object.values(files)) rmSync(path);
    expect(await connect()).toBe('connected');
  });

  it('says why it has kept a certificate that is refused', async () => {
    const { authority, stranger, etcd, pair, files } = await setUp();
    replacePair(pair, stranger.issue('first'));
    const connect = connector(etcd.endpoint, files);
    writeFileSync(files.cert, authority.issue('next').certificate);
    expect(await connect()).toMatch(/our client certificate.*client.pem.*key does not match/);
  });

  it('reads a pipe only once, and still renews the other files', async () => {
    const { directory, authority, stranger, etcd, pair, files } = await setUp();
    const ca = join(directory, 'pipe');
    await execa('mkfifo', [ca]);
    const written = execa('cp', [files.ca, ca]);
    replacePair(pair, stranger.issue('first'));
    const connect = connector(etcd.endpoint, { ...files, ca });
    await written;
    replacePair(pair, authority.issue('next'));
    expect(await connect()).toBe('connected');
  });
});

it('asks again for the reason if the server has hung up before the first write', async () => {
  const { authority, stranger, etcd } = await setUp();
  const [endpoint] = parseEndpoints([etcd.endpoint], true);
  const reset = Object.assign(new Error('write EPIPE'), { code: 'EPIPE', syscall: 'write' });
  const problemOf = async (issuer: TestAuthority, clock: Clock) => {
    const { certificate: cert, key } = issuer.issue('asking');
    const options = { clock, tls: { cert, key } };
    const attempt = { endpoint, options, signal: new AbortController().signal, stage: 'http2' };
    return (await diagnoseAttempt(attempt as unknown as FailedAttempt, reset)).problem;
  };
  // With this clock, the probe has no time limit.
  expect(await problemOf(stranger, new ManualClock())).toContain('does not trust our client');
  expect(await problemOf(authority, nodeClock)).toContain('ended the connection');
});

it('backup follow says that its certificate is refused, and goes on with a new one', async () => {
  const { directory, authority, stranger, etcd, pair, files, flags } = await setUp();
  const relay = await startRelay(etcd.endpoint);
  onTestFinished(() => relay.close());
  const follower = startBinary('etcdkit', [
    ...['backup', 'follow', `--endpoints=${relay.endpoint}`, ...flags, '-w', 'json'],
    ...[`--to=${directory}/store`, '--interval=100ms', '--command-timeout=2s', PATIENT_DIAL],
  ]);
  onTestFinished(() => void follower.child.kill('SIGKILL'));
  let said = '';
  follower.child.stderr.on('data', (chunk) => {
    said += chunk;
  });
  await follower.until('"following"');
  const writer = new Client({ endpoints: [etcd.endpoint], tls: files });
  onTestFinished(() => writer.close());

  replacePair(pair, stranger.issue('other'));
  relay.cut();
  await expect.poll(() => said).toMatch(/cannot store changes.*our client certificate/);
  replacePair(pair, authority.issue('next'));
  await writer.put('key', 'value');
  await follower.until('"revision":2');
});

it('the proxy takes a renewed certificate, unless it has a common name', async () => {
  const { authority, stranger, etcd, pair, flags } = await setUp();
  const proxy = await startProxy([
    ...['grpc-proxy', 'start', `--endpoints=https://${etcd.endpoint}`, ...flags],
  ]);
  onTestFinished(async () => void (await proxy.stop()));
  const metrics = async () => (await fetch(`http://${proxy.endpoint}/metrics`)).status;
  replacePair(pair, stranger.issue('named', { commonName: 'root' }));
  expect(await metrics()).toBe(200);
  replacePair(pair, stranger.issue('nameless'));
  expect(await metrics()).toBe(500);
  replacePair(pair, authority.issue('next'));
  expect(await metrics()).toBe(200);
});
