import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { type ClusterMember, ClusterProcesses } from '../../support/cluster-processes.js';
import { finishLoad, testCluster, testLoad, untilWritten } from '../../support/cluster-test.js';
import { faultyDisk, hasFaultyDisk } from '../../support/faulty-disk.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const TTL_SECONDS = 4;
const KEY = Buffer.from('owner');

const post = (endpoint: string, path: string, body: object, millis = 20_000) =>
  fetch(`http://${endpoint}/v3/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(millis),
  });

/** Writes a key with a lease, and renews the lease at a member until the test ends. */
async function holdKey({ client, endpoint }: ClusterMember): Promise<void> {
  const { ID } = await client.lease.grant({ TTL: TTL_SECONDS });
  await client.kv.put({ key: KEY, value: KEY, lease: ID });
  // A renewal may fail. The test checks whether the key stays.
  const renew = () => void post(endpoint, 'lease/keepalive', { ID: String(ID) }).catch(() => {});
  const timer = setInterval(renew, 300);
  onTestFinished(() => clearInterval(timer));
}

const hasKey = async ({ client }: ClusterMember) =>
  (await client.kv.range({ key: KEY })).kvs.length === 1;

describe.skipIf(!hasFaultyDisk)('a disk that hangs or fails', () => {
  it('makes a leader resign, and ends no lease that is being renewed', async () => {
    const disk = await faultyDisk();
    const cluster = await testCluster({ kinds: 'ooo' });
    const [hung, ...others] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    await hung.end('SIGTERM');
    hung.start([], disk.environment);
    await hung.untilServing();
    await cluster.moveLeader(hung);
    await holdKey(others[0]);
    const load = testLoad(cluster, 1);

    disk.begin('hang');
    await cluster.untilLed(others, hung);
    await sleep(1500 * TTL_SECONDS);
    await untilWritten(cluster, load, 10);
    expect(await hasKey(others[0])).toBe(true);
    expect(hung.log).toContain('the member is waiting for its disk');

    disk.end('hang');
    await finishLoad(cluster, load);
    expect(await hasKey(hung)).toBe(true);
  });

  it('leaves a member that is alone answering what needs no disk', async () => {
    const disk = await faultyDisk();
    const cluster = await ClusterProcesses.start(await tempDir(), {
      kinds: 'o',
      environment: disk.environment,
    });
    onTestFinished(() => cluster.stop());
    const member = cluster.members[0] as ClusterMember;
    // Many quick writes, after which a disk looks fast.
    for (let count = 0; count < 100; count++) await member.client.kv.put({ key: Buffer.from('k') });
    await holdKey(member);

    disk.begin('hang');
    await expect(post(member.endpoint, 'kv/put', { key: 'aw==' }, 1000)).rejects.toThrow();
    for (const path of ['livez', 'metrics']) {
      expect((await fetch(`http://${member.endpoint}/${path}`)).status).toBe(200);
    }
    const read = await member.client.kv.range({ key: KEY, serializable: true });
    expect(read.kvs).toHaveLength(1);
    await sleep(1200 * TTL_SECONDS);

    disk.end('hang');
    await member.client.kv.put({ key: Buffer.from('k') });
    expect(await hasKey(member)).toBe(true);
  });

  it('ends a server whose output goes to the same disk', async () => {
    const disk = await faultyDisk();
    const directory = await tempDir();
    const [endpoint, peer] = [`127.0.0.1:${await stablePort()}`, await stablePort()];
    const log = join(directory, 'log');
    const output = openSync(log, 'a');
    const flags = [
      `--data-dir=${join(directory, 'data')}`,
      `--listen-client-urls=http://${endpoint}`,
      `--advertise-client-urls=http://${endpoint}`,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ];
    const server = spawn(process.execPath, [binaryPath('etcd'), ...flags], {
      env: disk.environment,
      stdio: ['ignore', output, output],
    });
    onTestFinished(() => void server.kill('SIGKILL'));
    const exit = once(server, 'exit');
    await until('it serves', async () => (await post(endpoint, 'kv/put', { key: 'aw==' })).ok);

    disk.begin('fail');
    const answer = await post(endpoint, 'kv/put', { key: 'aw==' }).catch(() => undefined);
    expect(answer?.ok).not.toBe(true);
    expect(await exit).toEqual([1, null]);
    expect(readFileSync(log, 'utf8')).toContain('the member has failed');
  });
});
