import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { EtcdServer } from '../../../src/server/server.js';
import { TestAuthority } from '../../support/certificates.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import {
  Host,
  initialClusterOf,
  joinFlag,
  memberNames,
  threeHosts,
  threeMembers,
} from './support.js';

async function singleMember(...flags: string[]): Promise<[Host, EtcdServer]> {
  const host = await Host.create('a');
  const server = await host.start(...flags);
  await host.client().put('k', 'v');
  return [host, server];
}

const valueAt = async (host: Host) => (await host.client().get('k'))?.value.toString();

describe('serve --join', () => {
  it('replaces the leader although it is stopped at every step, and later removes nobody', async () => {
    const [a] = await singleMember();
    const b = await Host.create('b');
    const flags = [joinFlag(a), '--replace=a'];
    for (const step of [
      'added this member as a learner',
      'starting an etcd server',
      'published local member',
      'this member has been promoted',
      'leadership transfer starting',
      'removed the old member',
    ]) {
      b.log = '';
      b.stopsAt = step;
      void b.start(...flags);
      await b.untilLogged(step);
      await b.stop();
    }
    b.stopsAt = undefined;
    await b.join(...flags);
    expect(await memberNames(b.client())).toEqual(['b']);
    expect(await valueAt(b)).toBe('v');

    await a.loseDisk();
    await a.join(joinFlag(b));
    await b.stop();
    await (await b.start(...flags)).joined;
    expect(b.log).toContain('--replace is ignored');
    expect(await memberNames(b.client())).toEqual(['a', 'b']);
  });

  it('replaces a dead member, also if it is stopped after the removal', async () => {
    const [a, b, c] = await threeMembers();
    await c.stop();
    const d = await Host.create('d');
    const flags = [joinFlag(a, b, c), '--replace=c'];
    d.stopsAt = 'removed the old member';
    await expect(d.start(...flags)).rejects.toThrow('aborted');
    expect(await memberNames(a.client())).toEqual(['a', 'b']);
    d.stopsAt = undefined;
    await d.join(...flags);
    expect(await memberNames(d.client())).toEqual(['a', 'b', 'd']);
    expect(await valueAt(d)).toBe('v');
  });

  it('refuses bad input and a risk to the majority, and changes nothing', async () => {
    const [a, b, c] = await threeMembers();
    const [other] = await singleMember();
    const d = await Host.create('d');
    const refusal = (...flags: string[]) => expect(d.start(joinFlag(a), ...flags)).rejects;
    await refusal('--replace=x').toThrow('--replace x names no member; the cluster has');
    await refusal('--force-new-cluster').toThrow('needs a member with data');
    await refusal('--name=b').toThrow('already has the member b');
    await refusal(joinFlag(a, other)).toThrow('are different clusters');
    await refusal('--join-cacert=/no/such/file').toThrow('/no/such/file');
    await c.loseDisk();
    await refusal(joinFlag(c), '--join-timeout=1ms').toThrow('connection refused');
    await expect(c.start(joinFlag(a, b))).rejects.toThrow(
      'if it has lost its data, use --replace c',
    );
    await until('the remaining members have a leader', async () => (await valueAt(a)) === 'v');
    await refusal('--replace=b', '--join-timeout=1ms').toThrow(
      'the cluster could lose its majority: 2 of 3 voters answer, and 3 must',
    );
    expect(await memberNames(a.client())).toEqual(['a', 'b', 'c']);
  });

  it('is not promoted, by itself or on request, while it imports its snapshot', async () => {
    const [a, leader] = await singleMember('--snapshot-count=5', '--snapshot-catchup-entries=1');
    const client = a.client();
    for (let count = 0; count < 120; count++) await client.put(`key${count}`, 'v');
    await a.untilLogged('saved snapshot to disk');
    const b = await Host.create('b');
    let finishImport = (): void => {};
    const mayImport = new Promise<void>((resolve) => {
      finishImport = resolve;
    });
    const { openBackend } = b.platform;
    b.platform = {
      ...b.platform,
      async openBackend(request) {
        const backend = await openBackend(request);
        const replaceWith = backend.replaceWith.bind(backend);
        backend.replaceWith = (...all) => mayImport.then(() => replaceWith(...all));
        return backend;
      },
    };
    const joining = b.join(joinFlag(a));
    try {
      const learner = () => leader.member.cluster.members().find(({ isLearner }) => isLearner);
      await until('the learner has acknowledged the whole log', () => {
        const progress = leader.member.raftStatus().progress.get(learner()?.id ?? 0n);
        return progress?.match === leader.member.committedIndex;
      });
      await expect(client.cluster.memberPromote(learner()?.id ?? 0n)).rejects.toThrow('in sync');
    } finally {
      finishImport();
    }
    await joining;
    expect(await memberNames(client)).toEqual(['a', 'b']);
  });

  it('uses mutual TLS and a user with the role root', async () => {
    const authority = new TestAuthority(await tempDir());
    const { certFile, keyFile, certificate: cert, key } = authority.issue('member');
    const secure = ['', 'peer-'].flatMap((side) => [
      `--${side}cert-file=${certFile}`,
      `--${side}key-file=${keyFile}`,
      `--${side}trusted-ca-file=${authority.caFile}`,
      `--${side}client-cert-auth`,
    ]);
    const [a, b] = [await Host.create('a', 'https'), await Host.create('b', 'https')];
    await a.start(...secure);
    const tls = { ca: readFileSync(authority.caFile), cert, key };
    const { auth } = a.client({ tls });
    for (const name of ['root', 'guest']) await auth.userAdd({ name, password: 'pw' });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
    const access = [
      joinFlag(a),
      `--join-cacert=${authority.caFile}`,
      `--join-cert=${certFile}`,
      `--join-key=${keyFile}`,
    ];
    const refusal = (...flags: string[]) => expect(b.start(...access, ...flags)).rejects;
    await refusal(...secure).toThrow('must name a user with the role root');
    await refusal(...secure, '--join-user=root:wrong').toThrow('authentication failed');
    await refusal(...secure, '--join-user=guest:pw').toThrow('permission denied');
    await refusal(
      '--join-user=root:pw',
      '--peer-auto-tls',
      '--auto-tls',
      '--join-timeout=1ms',
    ).toThrow('0 of 1 voters answer');
    await b.join(...secure, ...access, '--join-user=root:pw');
    expect(await memberNames(b.client({ tls, user: 'root', password: 'pw' }))).toEqual(['a', 'b']);
  });

  it('holds the cluster version of a directory that already has data', async () => {
    const [a] = await singleMember('--max-cluster-version=3.4');
    await a.stop();
    const { member } = await a.start(joinFlag(a), '--replace=a');
    expect(member.cluster.version).toBe('3.4.0');
  });

  it('holds the cluster version, even without the flag, until all members raise it', async () => {
    const [a] = await singleMember('--max-cluster-version=3.5');
    const b = await Host.create('b');
    await b.join(joinFlag(a));
    await a.stop();
    const first = await a.start('--max-cluster-version=3.7');
    await b.stop();
    await b.start();
    const reported = async (url: string) => (await fetch(`${url}/version`)).json();
    expect(await reported(b.peerUrl)).toMatchObject({ etcdserver: '3.5.0', etcdcluster: '3.5.0' });
    expect(await reported(b.clientUrl)).toMatchObject({
      etcdserver: expect.stringMatching(/^3\.7/),
    });
    await b.stop();
    await b.start('--max-cluster-version=3.7');
    await until('the version has risen', () => first.member.cluster.version === '3.7.0');
  });
});

describe('serve --join-or-create', () => {
  it('forms a cluster only if all members say that they have no data', async () => {
    const hosts = await threeHosts();
    const [a, b, c] = hosts;
    const start = (host: Host) =>
      host.start(
        joinFlag(...hosts),
        initialClusterOf(hosts),
        '--join-or-create',
        `--replace=${host.name}`,
      );
    const starting = [start(a), start(b)];
    await a.untilLogged('no new cluster is formed: c does not answer');
    await Promise.all([...starting, start(c)]);
    await a.client().put('k', 'v');
    expect(await valueAt(c)).toBe('v');

    // A majority has lost its disks, and the only member with data is down, and then comes back.
    await c.stop();
    for (const host of [a, b]) await host.loseDisk();
    for (const host of [a, b]) void start(host);
    for (const host of [a, b])
      await host.untilLogged('no new cluster is formed: c does not answer');
    void start(c);
    for (const host of [a, b]) await host.untilLogged('no new cluster is formed: c has data');
    expect(a.log + b.log).not.toContain('starting an etcd server');

    await c.stop();
    await c.start('--force-new-cluster');
    for (const host of [a, b]) await host.untilLogged('joined the cluster');
    expect(await memberNames(a.client())).toEqual(['a', 'b', 'c']);
    expect(await valueAt(a)).toBe('v');
  });
});
