/** The doctor's checks, against real members. */

import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { open, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import Doctor from '../../src/commands/doctor.js';
import { pemText } from '../../src/protocol/tls/x509/pem.js';
import type { Check, Verdict } from '../../src/tools/doctor/verdict.js';
import { succeed } from '../safety/support.js';
import { TestAuthority } from '../support/certificates.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { freePort } from '../support/loopback.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { startRealCluster } from '../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ENVIRONMENT } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

interface Report {
  checks: Check[];
  verdicts: Verdict[];
  omissions: string[];
}

async function reportOf(...flags: string[]): Promise<Report> {
  const argv = [...flags, PATIENT_COMMAND, '-w=json'];
  return JSON.parse((await runCommand(Doctor, argv, { program: 'etcdkit' })).stdout);
}

async function dataCheck(endpoints: string, ...flags: string[]) {
  const { checks, verdicts } = await reportOf(`--endpoints=${endpoints}`, ...flags);
  return { ...checks[1], members: verdicts.find(({ id }) => id === 'keys-differ')?.members };
}

/** The member reads its file through a shared mapping, and so sees the change at once. */
async function changeValue(dataDir: string): Promise<void> {
  const path = join(dataDir, 'member/snap/db');
  const copies = (await readFile(path, 'latin1')).matchAll(/GOODVALUE/g);
  const file = await open(path, 'r+');
  for (const { index } of copies) await file.write('EVIL', index);
  await file.close();
}

describeReleases("doctor's checks", ALL_RELEASES, (release) => {
  const flags = ['--unsafe-no-fsync'];

  it('pass members that are idle after a compaction, or busy', async () => {
    const { members, endpoints, stop } = await startRealCluster(3, { release, flags });
    onTestFinished(stop);
    await succeed(`put a 1 --endpoints=${endpoints}`);
    members[0]?.ctl(['compact', '--physical', '2']);
    expect(await dataCheck(endpoints)).toMatchObject({ state: 'ok' });

    let isBusy = true;
    const load = (async () => {
      while (isBusy) await succeed(`put a 2 --endpoints=${endpoints}`);
    })();
    await succeed(`put a 3 --endpoints=${endpoints}`);
    const check = await dataCheck(endpoints);
    isBusy = false;
    await load;
    expect(check.state, check.detail).toBe('ok');
  });

  it('find a value that has changed since a compaction, also beside a proxy', async () => {
    const { members, endpoints, stop } = await startRealCluster(3, { release });
    onTestFinished(stop);
    await succeed(`put k GOODVALUE --endpoints=${endpoints}`);
    const { ctl, dataDir } = members[0] as RealEtcd;
    ctl(['compact', '--physical', '2']);
    await changeValue(dataDir);
    expect(await dataCheck(endpoints)).toMatchObject({ state: 'failed', members: ['m0'] });

    const proxy = await startTestProxy(endpoints);
    onTestFinished(() => proxy.close());
    for (const list of [`${endpoints},${proxy.address}`, `${proxy.address},${endpoints}`])
      expect(await dataCheck(list)).toMatchObject({ state: 'failed', members: ['m0'] });
  });

  it('warn of an authority that expires, until it is renewed as advised', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const { certFile, keyFile } = authority.issue('member', { endsInMillis: 100 * 86_400_000 });
    const ports = { client: await freePort(), peer: await freePort() };
    const url = `https://127.0.0.1:${await freePort()}`;
    const tls = [
      `--listen-client-urls=http://127.0.0.1:${ports.client},${url}`,
      `--advertise-client-urls=${url}`,
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
    ];
    const etcd = await startRealEtcd({ release, ports, flags: [...flags, ...tls] });
    onTestFinished(() => etcd.stop());
    const { checks, verdicts } = await reportOf(
      `--endpoints=${url}`,
      `--cacert=${authority.caFile}`,
    );
    expect(checks[4]).toMatchObject({
      state: 'failed',
      detail: expect.stringMatching(/authority/),
    });

    // Another authority with a damaged key must not stop the examination.
    const own = await readFile(authority.caFile, 'utf8');
    const other = await readFile(new TestAuthority(directory, 'other').caFile);
    const { raw, publicKey } = new X509Certificate(other);
    const key = publicKey.export({ type: 'spki', format: 'der' });
    const end = raw.indexOf(key) + key.length;
    const damaged = Buffer.from(raw).fill(0, end - 8, end);
    await writeFile(join(directory, 'bundle.pem'), own + pemText('CERTIFICATE', damaged));
    expect(await reportOf(`--endpoints=${url}`, `--cacert=${directory}/bundle.pem`)).toMatchObject({
      verdicts: [{ id: 'certificate-expires' }],
      omissions: [expect.stringContaining('certificate 2 of --cacert')],
    });

    await writeFile(join(directory, 'ca.key'), authority.keyText);
    const { command = '' } = verdicts.find(({ id }) => id === 'certificate-expires')?.next[0] ?? {};
    const renewal = command.replace('CA_CERT', 'ca.pem').replace('CA_KEY', 'ca.key');
    execFileSync('sh', ['-c', renewal], { cwd: directory, stdio: 'pipe' });
    const cacert = `--cacert=${directory}/renewed.crt`;
    expect((await reportOf(`--endpoints=${url}`, cacert)).checks[4]?.state).toBe('ok');
    const health = [`--endpoints=${url}`, cacert, 'endpoint', 'health'];
    execFileSync(release.etcdctl, health, { env: REAL_ENVIRONMENT, stdio: 'pipe' });
  });

  it('see a quorum for a user who may not read the probed key', async () => {
    const etcd = await startRealEtcd({ release, flags });
    onTestFinished(() => etcd.stop());
    for (const command of ['user add root:r', 'user grant-role root root', 'user add app:a'])
      etcd.ctl(command.split(' '));
    etcd.ctl(['auth', 'enable']);
    const { checks } = await reportOf(`--endpoints=${etcd.endpoint}`, '--user=app:a');
    expect(checks[0]).toMatchObject({ name: 'quorum', state: 'ok' });
  });

  it('fail a member that was restored with another bump', async () => {
    const directory = await tempDir();
    const old = await startRealCluster(3, { release, flags });
    onTestFinished(old.stop);
    const snapshot = join(directory, 'snapshot.db');
    await succeed(`put a 1 --endpoints=${old.endpoints}`);
    await succeed(`snapshot save ${snapshot} --endpoints=${old.members[0]?.endpoint}`);
    await old.stop();
    const peer = ({ ports }: RealEtcd) => `http://127.0.0.1:${ports.peer}`;
    const list = old.members.map((member, at) => `m${at}=${peer(member)}`).join();
    for (const [at, member] of old.members.entries()) {
      const bump = `--bump-revision=${at === 2 ? 2000 : 1000} --mark-compacted`;
      await succeed(
        `snapshot restore ${snapshot} --data-dir=${directory}/m${at} --name=m${at} --initial-cluster=${list} --initial-advertise-peer-urls=${peer(member)} ${bump}`,
      );
    }
    await Promise.all(
      old.members.map(async ({ ports }, at) => {
        const dataDir = join(directory, `m${at}`);
        const member = await startRealEtcd({ release, ports, dataDir, flags: [`--name=m${at}`] });
        onTestFinished(() => member.kill());
      }),
    );
    expect(await dataCheck(old.endpoints)).toMatchObject({ state: 'failed', members: ['m2'] });
  });
});

describeReleases("doctor's check of a large database", ['main'], (release) => {
  it('compares the hashes, and finds a changed value', async () => {
    const flags = ['--unsafe-no-fsync'];
    const { members, endpoints, stop } = await startRealCluster(2, { release, flags });
    const client = new Client({ endpoints: endpoints.split(',') });
    onTestFinished(() => {
      client.close();
      return stop();
    });
    await client.kv.put({ key: 'k', value: 'GOODVALUE' });
    const value = Buffer.alloc(1 << 20);
    for (let at = 0; at < 280; at++) await client.kv.put({ key: `/large/${at}`, value });

    expect(await dataCheck(endpoints)).toMatchObject({
      state: 'ok',
      detail: 'equal hashes at revision 282',
    });
    await changeValue(members[0]?.dataDir ?? '');
    expect(await dataCheck(endpoints)).toMatchObject({ state: 'failed' });
  });
});
