import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { ClusterProcesses } from '../../support/cluster-processes.js';
import { describeReleases } from '../../support/describe-releases.js';
import { type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

/* What a user does who tries etcdkit in the place of etcd must leave the way back open. */

const KIT = [process.execPath, binaryPath('etcdkit'), 'serve'] as const;
const QUICK = ['--heartbeat-interval=20', '--election-timeout=200'];

async function start(options: RealEtcdOptions) {
  const member = await startRealEtcd({ ...options, flags: [...QUICK, ...(options.flags ?? [])] });
  onTestFinished(() => member.kill());
  return member;
}

async function clusterVersion(endpoint: string): Promise<string> {
  const response = await fetch(`http://${endpoint}/version`);
  return ((await response.json()) as { etcdcluster: string }).etcdcluster;
}

describeReleases('a directory that etcdkit has imported', [6, 5, 4], (release) => {
  it('lets that etcd join again, until the user raises the version', async () => {
    const version = `3.${release.minor}.0`;
    const real = await start({ release, dataDir: await tempDir() });
    real.ctl(['put', '/app/key', 'kept']);
    await until('it has a version', async () => (await clusterVersion(real.endpoint)) === version);
    await real.terminate();
    const own = { release, program: KIT, dataDir: real.dataDir, ports: real.ports };
    await (await start({ ...own, flags: ['--force-new-cluster'] })).terminate();
    const kit = await start(own);

    const cluster = await ClusterProcesses.plan(await tempDir(), { kinds: '', release });
    onTestFinished(() => cluster.stop());
    const newcomer = await cluster.prepare('real', 'new');
    const added = kit.ctl(['member', 'add', 'new', '--learner', `--peer-urls=${newcomer.peerUrl}`]);
    const peers = `real=http://127.0.0.1:${real.ports.peer},new=${newcomer.peerUrl}`;
    newcomer.start([`--initial-cluster=${peers}`, '--initial-cluster-state=existing']);
    await newcomer.until('has the key', async () => {
      const { client } = newcomer;
      const bounds = { deadlineMillis: client.deadlineIn(500) };
      return (await client.kv.range({ key: '/app/key', serializable: true }, bounds)).count === 1;
    });
    expect(await clusterVersion(kit.endpoint)).toBe(version);

    await newcomer.end();
    kit.ctl(['member', 'remove', /Member +(\w+) added/.exec(String(added))?.[1] ?? '']);
    await kit.terminate();
    const raised = await start({ ...own, flags: ['--max-cluster-version=3.7'] });
    await until('it rises', async () => (await clusterVersion(raised.endpoint)) === '3.7.0');
  });
});

describeReleases('export', ['main'], (release) => {
  it.each([
    ['refuses a database that does not match its WAL, and names salvage', 'valve', 1],
    ['converts a database that does', 'value', 0],
  ])('%s', async (_, stored, code) => {
    const root = await tempDir();
    const [dataDir, out] = [join(root, 'member.etcd'), join(root, 'out')];
    const real = await start({ release, dataDir });
    real.ctl(['put', '/app/key', 'the-value']);
    await real.terminate();
    const file = join(dataDir, 'member/snap/db');
    const changed = readFileSync(file, 'latin1').replaceAll('the-value', `the-${stored}`);
    writeFileSync(file, changed, 'latin1');
    await (await start({ program: KIT, dataDir, ports: real.ports })).terminate();

    const { exitCode, stderr } = await runLine('etcdkit', ['export', dataDir, out]);
    expect([exitCode, existsSync(out)]).toEqual([code, code === 0]);
    const advice = /^ {2}etcdkit (salvage .*) NEW_DATA_DIR$/m.exec(String(stderr))?.[1];
    if (advice !== undefined) await runLine('etcdkit', [...advice.split(' '), out]);
    const back = await start({ release, dataDir: out, ports: real.ports });
    expect(String(back.ctl(['get', '/app/key', '--print-value-only']))).toBe('the-value\n');
  });
});

describeReleases('link, with a real etcd later on the PATH', ['main'], (release) => {
  async function installation() {
    const root = await tempDir();
    const [bin, later] = [join(root, 'bin'), join(root, 'later')];
    for (const directory of [bin, later]) mkdirSync(directory);
    symlinkSync(binaryPath('etcdkit'), join(bin, 'etcdkit'));
    symlinkSync(release.etcd, join(later, 'etcd'));
    symlinkSync(process.execPath, join(later, 'node'));
    const options = { env: { PATH: [bin, later].join(delimiter) }, reject: false };
    return { bin, run: (...argv: string[]) => execa('etcdkit', argv, options) };
  }

  it('links that name only if it is given', async () => {
    const { bin, run } = await installation();
    const { exitCode, stdout } = await run('link');
    const linked = ['etcd', 'etcdctl'].map((name) => existsSync(join(bin, name)));
    expect([exitCode, linked]).toEqual([1, [false, true]]);
    const advice = /anyway: etcdkit (.*)/.exec(stdout)?.[1] ?? '';
    expect((await run(...advice.split(' '))).exitCode).toBe(0);
    expect(existsSync(join(bin, 'etcd'))).toBe(true);
    expect((await run('link')).exitCode).toBe(0);
  });

  it('links all names into a directory that is not on the PATH', async () => {
    const { bin, run } = await installation();
    const tools = join(dirname(bin), 'tools');
    expect((await run('link', '--dir', tools)).exitCode).toBe(0);
    expect(existsSync(join(tools, 'etcd'))).toBe(true);
  });
});
