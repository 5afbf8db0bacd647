import { readFileSync } from 'node:fs';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { createServer, type Server, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { Secret } from '../../../src/base/secret.js';
import { PortSurvey, type SurveyOptions } from '../../../src/tools/doctor/collect/port-survey.js';
import { TestAuthority } from '../../support/certificates.js';
import { freePort, listenOnLoopback } from '../../support/loopback.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';

async function listen(server: Server): Promise<string> {
  const sockets: Socket[] = [];
  server.on('connection', (socket: Socket) => sockets.push(socket.on('error', () => {})));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return `127.0.0.1:${await listenOnLoopback(server)}`;
}

function ask(url: string, options: Partial<SurveyOptions> = {}, role: 'peer' | 'client' = 'peer') {
  const usual = {
    timeoutMillis: PATIENCE_MILLIS,
    environment: {},
    expectsTls: false,
    identity: undefined,
  };
  return new PortSurvey({ ...usual, ...options }).ask(url, role);
}

const peerPort: RequestListener = ({ url }, response) => {
  response.setHeader('X-Etcd-Cluster-ID', 'c1');
  response.end(
    url === '/version'
      ? '{"etcdserver":"3.5.21"}'
      : '[{"id":18446744073709551615,"peerURLs":["http://h:1"],"name":"a}"}]',
  );
};

it('a port is closed, silent, or that of another program', async () => {
  expect(await ask(`http://127.0.0.1:${await freePort()}`)).toMatchObject({ state: 'closed' });
  const silent = await listen(createServer());
  expect(await ask(`http://${silent}`, { timeoutMillis: 300 })).toMatchObject({ state: 'silent' });
  const ssh = await listen(createServer((socket) => socket.write('SSH-2.0-Test\r\n')));
  expect(await ask(`http://${ssh}`)).toMatchObject({ state: 'foreign', detail: 'SSH-2.0-Test' });
});

it('an answer without end is read only in part', async () => {
  const chunk = Buffer.alloc(2 ** 16);
  const endless = createHttpServer((_, response) => {
    const write = () => response.write(chunk, (error) => error ?? write());
    write();
  });
  expect(await ask(`http://${await listen(endless)}`)).toMatchObject({ state: 'foreign' });
});

it('a peer port tells its cluster and members, also under the wrong scheme', async () => {
  expect(await ask(`https://${await listen(createHttpServer(peerPort))}`)).toMatchObject({
    state: 'etcd',
    isTls: false,
    clusterId: 'c1',
    members: [{ id: 'ffffffffffffffff', name: 'a}' }],
  });
});

it.each(['TLSv1.2', 'TLSv1.3'] as const)(
  'a port with %s shows its certificate to a client that it refuses',
  async (maxVersion) => {
    const authority = new TestAuthority(await tempDir());
    const { certificate: cert, key } = authority.issue('peer');
    const ca = readFileSync(authority.caFile);
    const server = createHttpsServer({ cert, key, ca, maxVersion, requestCert: true }, peerPort);
    const url = `https://${await listen(server)}`;
    const refused = { state: 'open', isTls: true, certificate: { issuer: 'CN=ca' } };
    expect(await ask(url)).toMatchObject(refused);
    const identity = { file: 'etcd.yaml', cert, secretKey: new Secret(key), ca };
    expect(await ask(url, { identity })).toMatchObject({ state: 'etcd', flaw: undefined });
    // A member's peer certificate is for peer ports only.
    expect(await ask(url, { identity }, 'client')).toMatchObject(refused);
  },
);
