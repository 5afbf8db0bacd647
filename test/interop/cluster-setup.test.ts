import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import ClusterInit from '../../src/commands/cluster/init.js';
import { binaryPath } from '../support/binary.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import {
  hasRealEtcd,
  REAL_ENVIRONMENT,
  REAL_ETCD,
  REAL_ETCDCTL,
} from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { stablePort } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';
import { GaveUp, until } from '../support/until.js';
import { certificateAt } from '../tools/cluster/setup/written-files.js';

const RENEWALS = 2;
const PAUSE_MILLIS = 200;

interface Credentials {
  readonly ca: Buffer;
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

/** One request on a new connection, without retries. Returns the server's serial number. */
function servedSerial(port: number, credentials: Credentials): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { host: '127.0.0.1', port, path: '/version', agent: false, ...credentials };
    get(options, (response) => {
      const { serialNumber } = (response.socket as TLSSocket).getPeerCertificate();
      response.resume().on('error', reject);
      if (response.statusCode === 200) resolve(serialNumber);
      else reject(new Error(`status ${response.statusCode}`));
    }).on('error', reject);
  });
}

/** Runs the command of a unit, with the given program. Returns the function that stops it. */
function startUnit(folder: string, program: string, problems: string[]): () => Promise<unknown> {
  const unit = readFileSync(join(folder, 'etcd.service'), 'utf8');
  const [, ...argv] = /^ExecStart=(.*)/m.exec(unit)?.[1]?.split(' ') ?? [];
  const child = spawn(program, argv, { env: { PATH: process.env.PATH }, stdio: 'pipe' });
  let log = '';
  child.stderr.on('data', (chunk) => {
    log += chunk;
  });
  const ended = once(child, 'close').then(() => child.killed || problems.push(`ended: ${log}`));
  const stop = (): Promise<unknown> => {
    child.kill('SIGKILL');
    return ended;
  };
  onTestFinished(async () => void (await stop()));
  return stop;
}

it.for([
  ['our members', [false, false, false]],
  ['real members', [true, true, true]],
  ['a real member among ours', [false, true, false]],
] as const)(
  'cluster init starts %s with mutual TLS, and cert renew fails no request',
  async ([, areReal], { skip, signal }) => {
    skip(!hasRealEtcd && areReal.some(Boolean), 'there is no real etcd');
    const parent = await tempDir();
    const directory = join(parent, 'cluster');
    const members = [];
    for (const [at, isReal] of areReal.entries()) {
      const program = isReal ? REAL_ETCD : binaryPath('etcd');
      const ports = { client: await stablePort(), peer: await stablePort() };
      members.push({
        name: `m${at}`,
        folder: join(directory, `members/m${at}`),
        program,
        ...ports,
      });
    }
    const made = await runCommand(ClusterInit, [
      ...members.map(({ name, client, peer }) => `${name}=127.0.0.1:${client}:${peer}`),
      `--to=${directory}`,
      `--config-dir=${directory}/members`,
      `--data-dir=${parent}/data`,
    ]);
    expect([made.exitCode, made.stderr]).toEqual([0, '']);
    const problems: string[] = [];
    const stops = members.map(({ folder, program }) => startUnit(folder, program, problems));

    const read = (path: string): Buffer => readFileSync(join(directory, path));
    const pair = (ca: string, path: string): Required<Credentials> => ({
      ca: read(`authority/${ca}.crt`),
      cert: read(`${path}.crt`),
      key: read(`${path}.key`),
    });
    const asAdmin = () => pair('ca', 'admin/admin');
    const asPeer = () => pair('peer-ca', 'members/m0/peer');
    const put = async (port: number, key: string): Promise<void> => {
      const endpoints = [`https://127.0.0.1:${port}`];
      const client = new Client({ endpoints, tls: asAdmin(), callTimeoutMillis: PATIENCE_MILLIS });
      await client.put(key, 'value').finally(() => client.close());
    };
    const serves = (port: number): Promise<void> =>
      until('a member serves', async () => {
        if (problems.length > 0) throw new GaveUp(problems.join('\n'));
        await sleep(PAUSE_MILLIS);
        await servedSerial(port, asAdmin());
        await put(port, 'ready');
        return true;
      });
    for (const { client, peer } of members) {
      await serves(client);
      await expect(servedSerial(client, { ca: asAdmin().ca })).rejects.toThrow();
      await expect(servedSerial(peer, { ...asAdmin(), ca: asPeer().ca })).rejects.toThrow();
    }

    // Every request makes a new connection, for which the member reads its files.
    let isLoaded = true;
    let written = 0;
    const rounds = members.map(() => 0);
    const load = members.map(async ({ client, peer }, at) => {
      while (isLoaded && !signal.aborted) {
        await Promise.all([
          put(client, `load/${written++}`),
          servedSerial(client, asAdmin()),
          servedSerial(peer, asPeer()),
        ]).catch((error: Error) => problems.push(error.message));
        rounds[at] = (rounds[at] ?? 0) + 1;
        await sleep(PAUSE_MILLIS);
      }
    });
    try {
      for (let renewal = 0; renewal < RENEWALS; renewal++) {
        const { exitCode, stdout } = await runBinary('etcdkit', ['cert', 'renew', directory]);
        expect([exitCode, stdout.toString().match(/: renewed/g)?.length]).toEqual([0, 7]);
        const before = [...rounds];
        await until('the load goes on', () => rounds.every((count, at) => count !== before[at]));
      }
    } finally {
      isLoaded = false;
      await Promise.all(load);
    }
    expect(problems).toEqual([]);
    for (const { folder, client, peer } of members) {
      const served = [await servedSerial(client, asAdmin()), await servedSerial(peer, asPeer())];
      const stored = ['server.crt', 'peer.crt'].map((name) => certificateAt(folder, name));
      expect(served).toEqual(stored.map(({ serialNumber }) => serialNumber));
    }

    // After a restart, the members connect to each other with the new certificates.
    for (const { folder, program, client } of members.slice(1, 2)) {
      await stops[1]?.();
      startUnit(folder, program, problems);
      await serves(client);
    }
    const script = '. "$0" && "$1" get load/ --prefix --keys-only';
    const etcdctl = areReal[1] ? REAL_ETCDCTL : binaryPath('etcdctl');
    const argv = ['-c', script, join(directory, 'admin/etcdctl.env'), etcdctl];
    const { stdout } = await promisify(execFile)('sh', argv, { env: REAL_ENVIRONMENT });
    expect(stdout.match(/^load\//gm)).toHaveLength(written);
  },
);
