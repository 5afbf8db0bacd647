/** Exit code 0 of `doctor` means that all checks were made, and that nothing is known to be wrong. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { run, succeed } from '../../safety/support.js';
import { type RealCluster, startRealCluster } from '../../support/real-cluster.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { realRelease } from '../../support/real-programs.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { line, repeated } from '../../tools/doctor/slow-logs.js';

/** Returns the arguments of the last command that a message prints. */
function advised(stderr: string): string {
  return [...stderr.matchAll(/^ {2}etcdkit (.*)$/gm)].at(-1)?.[1] ?? '';
}

async function hashCount({ members }: RealCluster): Promise<number> {
  let count = 0;
  for (const { endpoint } of members) {
    const metrics = await (await fetch(`http://${endpoint}/metrics`)).text();
    count += Number(/^etcd_mvcc_hash_rev_duration_seconds_count (\d+)/m.exec(metrics)?.[1]);
  }
  return count;
}

describe.skipIf(!hasRealEtcd)('doctor', () => {
  let cluster: RealCluster;
  let member: RealEtcd;
  let at: string;

  beforeAll(async () => {
    cluster = await startRealCluster(3);
    member = cluster.members[0] as RealEtcd;
    at = `--endpoints=${member.endpoint}`;
    await succeed(`put /app/a 1 ${at}`);
  });
  afterAll(() => cluster.stop());

  it('hashes each member of a healthy cluster once, and none if the check is skipped', async () => {
    const before = await hashCount(cluster);
    expect(JSON.parse(await succeed(`doctor ${at} -w json`)).healthy).toBe(true);
    expect(await hashCount(cluster)).toBe(before + 3);
    expect(await succeed(`doctor ${at} --skip data`)).toContain('Not checked: data.');
    expect(await hashCount(cluster)).toBe(before + 3);
  });

  it('fails for a log that ends in slow fsyncs, unless something shows their end', async () => {
    const log = join(await tempDir(), 'etcd.log');
    const stalls = repeated(60, (nth) => line(5 * nth, 'slow fdatasync', { took: '4s' }));
    await writeFile(log, stalls);
    const { exitCode, stdout } = await run(`doctor --log ${log} -w json`);
    expect(exitCode).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({
      healthy: false,
      checks: { 2: { name: 'latency', state: 'failed' } },
    });
    await succeed(`doctor --log ${log} ${at}`);

    await writeFile(log, stalls + line(900, 'saved snapshot', { level: 'info' }));
    expect(JSON.parse(await succeed(`doctor --log ${log} -w json`)).healthy).toBe(true);
  });

  it('replaces only a bundle of its own', async () => {
    const directory = await tempDir();
    const [archive, bundle] = [join(directory, 'support.gz'), join(directory, 'doctor.json')];
    const content = gzipSync(line(0, 'saved snapshot', { level: 'info' }));
    await writeFile(archive, content);
    const refused = await run(`doctor ${at} --bundle ${archive}`);
    expect(refused.exitCode).toBe(128);
    expect(await readFile(archive)).toEqual(content);
    expect(await succeed(advised(refused.stderr))).toContain('No problem found');

    await writeFile(bundle, '');
    for (const _ of ['an empty file', 'an earlier bundle'])
      await succeed(`doctor ${archive} --bundle ${bundle}`);
    expect(JSON.parse(await readFile(bundle, 'utf8')).doctor).toBe(1);
  });

  it('lets a user who may read only a prefix pass once the other checks are skipped', async () => {
    for (const command of [
      'user add root:r',
      'user grant-role root root',
      'user add app:hunter2',
      'role add app',
      'role grant-permission app read /app/ --prefix',
      'user grant-role app app',
      'auth enable',
    ])
      member.ctl(command.split(' '));
    const { exitCode, stdout, stderr } = await run(`doctor ${at} --user app:hunter2 -w json`);
    expect(exitCode, stdout).toBe(7);
    expect(JSON.parse(stdout)).toMatchObject({ healthy: false, verdicts: [] });
    expect(stderr).toContain('"unchecked"');
    expect(stderr).not.toContain('hunter2');
    expect(advised(stderr)).toMatch(/--skip=data$/);

    const environment = { ETCDCTL_PASSWORD: 'hunter2' };
    const pasted = await runLine('etcdkit', advised(stderr).split(' '), { environment });
    expect([pasted.exitCode, JSON.parse(String(pasted.stdout)).healthy]).toEqual([0, true]);
  });

  it.skipIf(!realRelease(5))('passes a single member, and names its v2 keys', async () => {
    const flags = ['--enable-v2', '--unsafe-no-fsync'];
    const etcd = await startRealEtcd({ release: realRelease(5), flags });
    onTestFinished(() => etcd.stop());
    const doctor = `doctor --endpoints=${etcd.endpoint}`;
    expect(await succeed(doctor)).not.toContain('v2');
    await fetch(`http://${etcd.endpoint}/v2/keys/service/db?value=1`, { method: 'PUT' });
    expect(await succeed(doctor)).toContain('keys of the v2 API');
  });
});
