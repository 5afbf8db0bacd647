import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import ClusterInit from '../../../../src/commands/cluster/init.js';
import { writeNewDirectory } from '../../../../src/tools/cluster/setup/new-directory.js';
import { runCommand } from '../../../support/run-command.js';
import { tempDir } from '../../../support/temp-dir.js';
import { certificateAt, daysLeft, filesIn, initCluster, THREE } from './written-files.js';

const init = (...argv: string[]) => runCommand(ClusterInit, argv);
const authorityIn = (directory: string, name: string, flag = 'authority'): string[] => [
  `--${flag}-cert=${directory}/authority/${name}.crt`,
  `--${flag}-key=${directory}/authority/${name}.key`,
];

describe('cluster init', () => {
  it('writes a configuration for each kind of host', async () => {
    const files = filesIn(await initCluster(...THREE));
    const [a, b, c] = ['a', 'b', 'c'].map((name) =>
      parse(files[`members/${name}/etcd.yaml`] ?? ''),
    );
    expect(a).toMatchObject({
      'data-dir': '/var/lib/etcd/a',
      'listen-client-urls': 'https://192.0.2.1:2379',
      'initial-cluster':
        'a=https://192.0.2.1:2380,b=https://b.example.com:2380,c=https://[2001:db8::3]:3380',
      'peer-transport-security': { 'trusted-ca-file': '/etc/etcd/a/peer-ca.crt' },
    });
    expect(b).toMatchObject({
      'listen-peer-urls': 'https://0.0.0.0:2380',
      'advertise-client-urls': 'https://b.example.com:2379',
      'initial-cluster-token': a['initial-cluster-token'],
    });
    expect(c['listen-client-urls']).toBe('https://[2001:db8::3]:3379');
  });

  it('keeps a name that looks like a number or a boolean as text', async () => {
    const files = filesIn(await initCluster('010=192.0.2.1', 'no=192.0.2.2', '1e3=192.0.2.3'));
    for (const name of ['010', 'no', '1e3']) {
      expect(parse(files[`members/${name}/etcd.yaml`] ?? '', { version: '1.1' }).name).toBe(name);
    }
  });

  it('makes keys private, and gives no member the key of an authority', async () => {
    const directory = await initCluster(...THREE);
    const keys = Object.entries(filesIn(directory)).filter(([, text]) => /PRIVATE KEY/.test(text));
    expect(keys.map(([path]) => path)).toEqual([
      'admin/admin.key',
      'authority/ca.key',
      'authority/peer-ca.key',
      ...['a', 'b', 'c'].flatMap((name) => [
        `members/${name}/peer.key`,
        `members/${name}/server.key`,
      ]),
    ]);
    expect(new Set(keys.map(([, text]) => text)).size).toBe(keys.length);
    for (const [path] of keys) expect(statSync(join(directory, path)).mode & 0o777).toBe(0o600);
  });

  it('issues certificates for the hosts, the extra names and the days', async () => {
    const directory = await initCluster(...THREE, '--extra-names=lb.test,192.0.2.9', '--days=30');
    const server = certificateAt(directory, 'members/b/server.crt');
    expect(server.subjectAltName).toBe('DNS:b.example.com, DNS:lb.test, IP Address:192.0.2.9');
    expect(certificateAt(directory, 'members/b/peer.crt').subjectAltName).toBe('DNS:b.example.com');
    expect(daysLeft(server)).toBe(30);
    expect(Date.parse(server.validFrom)).toBeLessThan(Date.now() - 1_800_000);
    expect(certificateAt(directory, 'admin/admin.crt').subject).toBe('CN=root');
  });

  it('uses given authorities, and does not copy their keys', async () => {
    const first = await initCluster('a=192.0.2.1');
    const given = [...authorityIn(first, 'ca'), ...authorityIn(first, 'peer-ca', 'peer-authority')];
    const second = await initCluster('a=192.0.2.1', ...given);
    expect(readdirSync(second)).toEqual(['admin', 'members']);
    for (const [leaf, authority] of [
      ['server', 'ca'],
      ['peer', 'peer-ca'],
    ]) {
      const { publicKey } = certificateAt(first, `authority/${authority}.crt`);
      expect(certificateAt(second, `members/a/${leaf}.crt`).verify(publicKey)).toBe(true);
    }
  });

  it('warns of a short-lived authority and of an even number of members', async () => {
    const first = await initCluster('a=192.0.2.1', '--authority-days=10');
    const to = await tempDir();
    const argv = ['a=192.0.2.1', 'b=192.0.2.2', ...authorityIn(first, 'ca'), '--to', to];
    const { stdout, stderr, exitCode } = await init(...argv, '-w=json');
    expect(exitCode).toBe(0);
    expect(stderr).toMatch(/less than 365 days\n.*2 members tolerate/);
    const { validTo } = certificateAt(first, 'authority/ca.crt');
    expect(JSON.parse(stdout)).toMatchObject({
      members: [{ name: 'a', directory: join(to, 'members/a') }, { name: 'b' }],
      environment_file: join(to, 'admin/etcdctl.env'),
      not_after: new Date(validTo).toISOString(),
    });
  });

  it.each([
    [[], 'needs the members'],
    [['a'], 'is not NAME=HOST'],
    [['a=https://h:2380'], 'is not NAME=HOST'],
    [['a=h:2379'], 'is not NAME=HOST'],
    [['a=2001:db8::1'], 'is not NAME=HOST'],
    [['../a=h'], 'invalid name'],
    [['a,b=h'], 'invalid name'],
    [['a\n=h'], 'invalid name "a\\n"'],
    [['a='], 'neither a host name'],
    [['a=10.0.0.256'], 'neither a host name'],
    [['a=h,i'], 'neither a host name'],
    [['a=[fe80::1%eth0]'], 'neither a host name'],
    [['a=0.0.0.0'], 'not an address that others can connect to'],
    [['a=h:0:1'], 'invalid port 0'],
    [['a=h:1:65536'], 'invalid port 65536'],
    [['a=h', 'A=i'], 'two members have the name a'],
    [['a=h', 'b=H'], 'h:2379 is used twice'],
    [['a=h:1:1'], 'h:1 is used twice'],
    [['a=localhost', 'b=127.0.0.1'], 'used twice'],
    [['a=127.0.0.1', 'b=h'], 'b could not reach a'],
    [Array.from({ length: 33 }, (_, at) => `m${at}=h${at}`), 'more than 32 members'],
    [['a=h', '--days=0'], '--days must be from 1'],
    [['a=h', '--authority-days=99999'], '--authority-days must be from 1'],
    [['a=h', '--extra-names=a b'], 'neither a host name'],
    [['a=h', '--authority-cert=x'], 'must be given together'],
    [
      [
        'a=h',
        '--authority-cert=x',
        '--authority-key=y',
        '--peer-authority-cert=v',
        '--peer-authority-key=w',
        '--authority-days=1',
      ],
      'a new authority',
    ],
    [['a=h', '--cacert=x'], '--authority-cert'],
    [['a=h', '--user=x'], '--service-user'],
    [['a=h', '--service-user=a\nExecStartPre=b'], 'invalid --service-user'],
    [['a=h', '--config-dir=/a\nb'], 'unprintable'],
    [['a=h', '--data-dir=/$HOME'], '"$"'],
    [['a=h', '--program=etcd'], 'must be a path'],
  ])('refuses %j, and writes nothing', async (argv, message) => {
    const parent = await tempDir();
    const { stderr, exitCode } = await init(...argv, '--to', join(parent, 'cluster'));
    expect([exitCode, stderr]).toEqual([128, expect.stringContaining(message)]);
    expect(readdirSync(parent)).toEqual([]);
  });

  it.each([
    ['authority/ca.crt', 'authority/peer-ca.key', 'private key does not match public key'],
    ['authority/ca.key', 'authority/ca.crt', 'may have been switched'],
    ['admin/admin.crt', 'admin/admin.key', 'is not the certificate of an authority'],
    ['authority/ca.crt', 'missing.key', 'missing.key: no such file or directory'],
    ['authority', 'authority/ca.key', 'not a regular file'],
  ])('refuses the authority %s with the key %s', async (cert, key, message) => {
    const first = await initCluster('a=h');
    const to = await tempDir();
    const given = [`--authority-cert=${first}/${cert}`, `--authority-key=${first}/${key}`];
    const { stderr, exitCode } = await init('a=h', '--to', to, ...given);
    expect([exitCode, stderr]).toEqual([
      message.includes('no such file') ? 6 : 1,
      expect.stringContaining(message),
    ]);
    expect(readdirSync(to)).toEqual([]);
  });

  it('overwrites nothing', async () => {
    const directory = await initCluster('a=h');
    const before = filesIn(directory);
    const { stderr, exitCode } = await init('b=i', '--to', directory);
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining('is not empty')]);
    expect(filesIn(directory)).toEqual(before);
  });

  it('lets only one of two commands write to a directory', async () => {
    const to = await tempDir();
    const results = await Promise.all([init('a=h', '--to', to), init('b=i', '--to', to)]);
    expect(results.map(({ exitCode }) => exitCode).sort()).toEqual([0, 1]);
    expect(readdirSync(to)).toEqual(['admin', 'authority', 'members']);
    expect(readdirSync(join(to, 'members'))).toHaveLength(1);
  });

  it('says what to do with the remains of a killed run', async () => {
    const to = await tempDir();
    mkdirSync(join(to, 'incomplete'));
    writeFileSync(join(to, 'incomplete/ca.key'), '');
    expect((await init('a=h', '--to', to)).stderr).toContain('An earlier run did not finish');
  });

  it('leaves no file after a failed write', async () => {
    const to = await tempDir();
    const files = ['a/b', 'a/b/c'].map((path) => ({ path, text: 'x', isPrivate: true }));
    await expect(writeNewDirectory(to, files)).rejects.toThrow(`write ${to}: `);
    expect(readdirSync(to)).toEqual([]);
  });
});
