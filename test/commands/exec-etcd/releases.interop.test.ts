import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import { shellBlocks } from '../../docs/shell-blocks.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { MAIN_RELEASE, realRelease } from '../../support/real-programs.js';
import { clientOf, started } from '../../testing/support.js';
import { workplace } from './workplace.js';

const LEASE = 0x1234n;

/** Saves a snapshot at revision 4, in which `/a` has three versions and a lease. */
async function saveSeed(
  etcd: string,
  run: (...argv: string[]) => Promise<{ stderr: string; exitCode?: number }>,
  name: string,
) {
  const source = await started(startEtcd({ etcd }));
  const client = clientOf(source);
  await client.lease.grant({ ID: LEASE, TTL: 900 });
  for (const value of ['first', 'second', 'seeded'])
    await client.put('/a', value, { lease: LEASE });
  const saved = await run('--endpoints', source.endpoint, 'snapshot', 'save', name);
  expect(saved.exitCode, saved.stderr).toBe(0);
}

describeReleases("the manual's example", ['main'], ({ etcd }) => {
  it('runs a suite on the latest backup of a store', async () => {
    const { run, write } = await workplace();
    await saveSeed(etcd, run, 'seed.db');
    await run('backup', 'run', '--from=seed.db', '--to=backups');
    write('go', '#!/bin/sh\netcdkit get /a --print-value-only', 0o755);
    const [block] = shellBlocks('docs/testing.md', 'On a real etcd');
    const words = block?.text.trim().replace('/usr/bin/etcd', etcd).split(' ') ?? [];
    expect(await run(...words.slice(1))).toMatchObject({ stdout: 'seeded', exitCode: 0 });
  });
});

describeReleases('exec --etcd', ALL_RELEASES, ({ etcd, version }) => {
  it('gives a script that release with its seed, and the faults', async () => {
    const { run, under } = await workplace();
    await saveSeed(MAIN_RELEASE.etcd, run, 'seed.db');
    const { stdout, stderr, exitCode } = await under(
      [`--etcd=${etcd}`, '--members=3', '--tls', '--auth', '--seed=seed.db'],
      `etcdkit endpoint status -w json | jq -r '.[].Status.version'
      etcdkit get /a -w json | jq -c '.kvs[0] | [.mod_revision, .version, .lease]'
      etcdkit get /a --rev 2 --print-value-only
      env -u ETCDCTL_USER -u ETCDCTL_PASSWORD etcdkit get /a 2>/dev/null || echo no login
      etcdkit fault kill leader >/dev/null
      etcdkit fault checkpoint
      etcdkit put /b after-kill
      etcdkit fault recover
      etcdkit fault isolate m1
      etcdkit fault isolate m2
      ETCDCTL_DIAL_TIMEOUT=2s ETCDCTL_COMMAND_TIMEOUT=2s etcdkit put /b isolated 2>/dev/null || echo no write
      etcdkit fault heal
      etcdkit put /b healed
      etcdkit fault compact
      etcdkit get /a --rev 2 2>&1 | grep -o 'has been compacted' | head -1
      etcdkit get /b --print-value-only`,
    );
    expect(stdout.split('\n'), stderr).toEqual([
      ...[version, version, version],
      ...[`[4,3,${LEASE}]`, 'first', 'no login'],
      ...['OK', 'no write', 'OK', 'has been compacted', 'healed'],
    ]);
    expect(exitCode).toBe(0);
  });

  it('starts from the snapshots of the oldest etcd and of our server', async () => {
    const { cwd, run } = await workplace();
    for (const [at, source] of [realRelease(4)?.etcd ?? etcd, ''].entries()) {
      await saveSeed(source, run, `${at}.db`);
      const seeded = await started(startEtcd({ etcd, snapshot: join(cwd, `${at}.db`) }));
      const client = clientOf(seeded);
      expect(await client.get('/a')).toMatchObject({ modRevision: 4, version: 3, lease: LEASE });
      expect((await client.lease.timeToLive({ ID: LEASE })).grantedTTL).toBe(900);
      await seeded.kill();
      await seeded.restart();
      expect((await client.put('/b', '')).header?.revision).toBe(5);
    }
  });

  it('keeps the data and the log of a failed run, and its election timeout is the default', async () => {
    const { cwd, run, under } = await workplace();
    const failed = await under(
      [`--etcd=${etcd}`, '--members=3', '--keep-failed=run', '--env=URL={url}'],
      'curl -s --noproxy "*" $URL/version; etcdkit put a last >/dev/null; exit 3',
    );
    expect(failed.exitCode, failed.stderr).toBe(3);
    const series = version.replace(/\d+$/, '0');
    expect(JSON.parse(failed.stdout)).toMatchObject({ etcdserver: version, etcdcluster: series });
    const log = readFileSync(join(cwd, 'run/etcd.log'), 'utf8').trim().split('\n');
    const starts = log
      .map((line) => JSON.parse(line))
      .filter(({ msg }) => msg === 'starting an etcd server');
    expect(starts.map((line) => `${line.logger} ${line['election-timeout']}`).sort()).toEqual([
      'm1 1s',
      'm2 1s',
      'm3 1s',
    ]);
    for (const member of ['m1', 'm2', 'm3'])
      expect((await run('get', 'a', `--from=run/${member}`)).stdout).toBe('a\nlast');
  });

  it('says why a member has not started', async () => {
    const start = (flag: string) => startEtcd({ etcd, flags: [flag] });
    const prefix = `etcd ${version} did not start as default: exit status`;
    await expect(start('--no-such-flag')).rejects.toThrow(
      `${prefix} 2: flag provided but not defined: -no-such-flag`,
    );
    await expect(start('--election-timeout=1')).rejects.toThrow(
      /exit status 1: .*--election-timeout\[1ms\] should be at least/,
    );
    await expect(start('--auth-token=none')).rejects.toThrow(
      /exit status 1: .*invalid auth options/,
    );
  });
});
