import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../src/testing.js';
import { type Figure, plainFigure } from '../figures/results.js';
import { ClusterProcesses } from '../harness/cluster-processes.js';
import type { ServerKind } from '../harness/options.js';
import type { BenchParts } from '../harness/parts.js';
import { runTool } from '../harness/tool-process.js';

/** Many, because etcd waits for a random time before its first election. */
const ROUNDS_PER_RUN = 7;
/** With this variable every start of Node.js loads certificates. */
const ENVIRONMENT = { NODE_EXTRA_CA_CERTS: undefined };

/** Runs under `exec`. Times a fault that removes 20 keys with a lease of an hour. */
const FAULT_TIMER = `
  const [fault, rounds, file] = process.argv.slice(1);
  const post = async (url, body) => {
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  const call = (path, body) => post(process.env.URL + '/v3/' + path, body);
  const millis = [];
  while (millis.length < rounds) {
    const { ID } = await call('lease/grant', { TTL: 3600 });
    for (let key = 0; key < 20; key++) await call('kv/put', { key: btoa(key), lease: ID });
    const started = performance.now();
    await post(process.env.ETCDKIT_FAULT_URL + '/' + fault);
    millis.push(performance.now() - started);
    if ((await call('kv/range', { key: btoa(0) })).kvs) throw new Error('a key is left');
  }
  (await import('node:fs')).writeFileSync(file, JSON.stringify(millis));`;

/** Measures `exec` and its faults, beside the time that a new etcd needs to answer a read. */
export async function execFigures(parts: BenchParts): Promise<Figure[]> {
  const { options, attempt, tool, directory } = parts;
  const rounds = options.runs * ROUNDS_PER_RUN;
  const figures: Figure[] = [];
  for (const members of [1, 3]) {
    const exec = (...argv: string[]) =>
      runTool(tool('ours', 'etcdkit'), ['exec', `--members=${members}`, ...argv], ENVIRONMENT);
    const etcd: number[] = [];
    const add = (title: string, most: number, ours: readonly number[]): void => {
      const samples = new Map<ServerKind, readonly number[]>([
        ['ours', ours],
        ['etcd', etcd],
      ]);
      figures.push(plainFigure({ workload: 'exec', title, unit: 'ms', target: { most } }, samples));
    };
    await attempt(`exec --members ${members}`, async () => {
      // The first process fills the compile cache.
      await exec('true');
      const ours: number[] = [];
      const real: number[] = [];
      const library: number[] = [];
      for (let round = 0; round < rounds; round++) {
        ours.push((await exec('true')).seconds * 1000);
        if (!options.servers.includes('etcd')) continue;
        etcd.push(await etcdStartMillis(parts, members, round));
        real.push((await exec(`--etcd=${options.etcd}`, 'true')).seconds * 1000);
        library.push(await libraryStartMillis(options.etcd, members));
      }
      add(`exec --members ${members} -- true, beside the start of etcd`, 1, ours);
      if (real.length > 0) {
        add('  the same with --etcd', 0.5, real);
        add('  startCluster with that etcd', 0.5, library);
      }
      for (const fault of ['reset', 'expire-leases']) {
        const file = join(directory, 'fault-millis.json');
        const timer = [process.execPath, '--input-type=module', '-e', FAULT_TIMER];
        await exec('--env=URL={url}', ...timer, fault, String(rounds), file);
        add(`  ${fault} by HTTP`, 0.1, JSON.parse(readFileSync(file, 'utf8')));
      }
    });
  }
  return figures;
}

async function libraryStartMillis(etcd: string, members: number): Promise<number> {
  const started = performance.now();
  const cluster = await startCluster({ etcd, members });
  const millis = performance.now() - started;
  await cluster.stop();
  return millis;
}

async function etcdStartMillis(parts: BenchParts, members: number, round: number): Promise<number> {
  const timed = async (servers: { start(): Promise<unknown> }): Promise<number> => {
    const started = performance.now();
    await servers.start();
    return performance.now() - started;
  };
  if (members === 1) {
    const server = await parts.create('etcd', `exec-${round}`);
    return timed(server).finally(() => parts.end(server));
  }
  const directory = mkdtempSync(join(parts.directory, 'exec-'));
  const cluster = await ClusterProcesses.create(directory, () => ({
    command: parts.options.etcd,
    args: [],
  }));
  return timed(cluster).finally(() => {
    cluster.killNow();
    rmSync(directory, { recursive: true, maxRetries: 3 });
  });
}
