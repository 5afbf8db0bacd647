import { execFileSync, spawnSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { copyFileSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import CertRenew from '../../../../src/commands/cert/renew.js';
import ClusterInit from '../../../../src/commands/cluster/init.js';
import { startBinary } from '../../../support/run-binary.js';
import { runCommand } from '../../../support/run-command.js';
import { tempDir } from '../../../support/temp-dir.js';
import { certificateAt, daysLeft, filesIn, initCluster } from './written-files.js';

const hasSystemd = spawnSync('systemd-analyze', ['--version']).error === undefined;
const EC = ['ec', '-pkeyopt', 'ec_paramgen_curve:P-384'];
const openssl = (...argv: string[]): string =>
  execFileSync('openssl', argv, { stdio: 'pipe' }).toString();

/** Makes `PATH.crt` and `PATH.key` with OpenSSL. Returns the flags that name them. */
function authority(path: string, key: readonly string[], ...more: string[]): string[] {
  const subject = `/C=DE/O=Ünternehmen+OU=IT/DC=example/CN=${path.slice(-12).replace(/\W/g, '')}`;
  const files = ['-keyout', `${path}.key`, '-out', `${path}.crt`];
  const naming = ['-utf8', '-multivalue-rdn', '-subj', subject];
  openssl(
    'req',
    '-x509',
    '-nodes',
    '-days',
    '900',
    '-newkey',
    ...key,
    ...naming,
    ...files,
    ...more,
  );
  return [`--authority-cert=${path}.crt`, `--authority-key=${path}.key`];
}

function verify(root: string, leaf: string): void {
  const checks = ['-x509_strict', '-purpose', 'sslserver', '-verify_hostname', 'h.test'];
  expect(openssl('verify', ...checks, '-CAfile', root, '-untrusted', leaf, leaf)).toContain('OK');
}

const SIGNS = ['-addext', 'keyUsage=critical,keyCertSign'];

describe('OpenSSL accepts new and renewed certificates', () => {
  it('of a new authority', async () => {
    const directory = await initCluster('a=h.test');
    const check = () => verify(`${directory}/admin/ca.crt`, `${directory}/members/a/server.crt`);
    check();
    expect((await runCommand(CertRenew, [directory, '--authority-days=999'])).exitCode).toBe(0);
    check();
  });

  it.each([[['rsa:2048']], [EC], [['ed25519']]])('of its own authority with %j', async (key) => {
    const ca = join(await tempDir(), 'ca');
    const flags = authority(ca, key, ...SIGNS);
    const directory = await initCluster('a=h.test', ...flags);
    verify(`${ca}.crt`, `${directory}/members/a/server.crt`);
    expect((await runCommand(CertRenew, [directory, ...flags])).exitCode).toBe(0);
    verify(`${ca}.crt`, `${directory}/members/a/server.crt`);
  });

  it('of an intermediate authority, given only the root', async () => {
    const parent = await tempDir();
    const [root, middle] = [join(parent, 'root'), join(parent, 'middle')];
    authority(root, EC, ...SIGNS);
    const flags = authority(middle, EC, ...SIGNS, '-CA', `${root}.crt`, '-CAkey', `${root}.key`);
    const directory = await initCluster('a=h.test', ...flags);
    expect((await runCommand(CertRenew, [directory, ...flags])).exitCode).toBe(0);
    verify(`${root}.crt`, `${directory}/members/a/server.crt`);
    const { stderr } = await runCommand(CertRenew, [directory, ...flags, '--authority-days=9']);
    expect(stderr).toContain('another authority has signed it');
  });
});

it.each([
  ['nameConstraints=critical,permitted;DNS:example.com', 'not authorized to sign for this name'],
  ['extendedKeyUsage=serverAuth', 'incompatible key usage'],
])('cluster init refuses an authority with %s', async (extension, message) => {
  const parent = await tempDir();
  const flags = authority(join(parent, 'ca'), EC, '-addext', extension);
  const argv = ['a=h.test', `--to=${parent}/cluster`, ...flags];
  const { exitCode, stderr } = await runCommand(ClusterInit, argv);
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining(message)]);
});

it('a killed cert renew leaves every certificate usable, and a second one finishes', async () => {
  const members = Array.from({ length: 15 }, (_, at) => `m${at}=h${at}`);
  const directory = await initCluster(...members, '--days=5');
  const days = (): number[] =>
    Object.keys(filesIn(directory))
      .filter((path) => /(server|peer|admin)\.crt$/.test(path))
      .map((path) => {
        const key = createPrivateKey(readFileSync(join(directory, path.replace('.crt', '.key'))));
        const certificate = certificateAt(directory, path);
        expect(certificate.checkPrivateKey(key)).toBe(true);
        return daysLeft(certificate);
      });
  const running = startBinary('etcdkit', ['cert', 'renew', directory]);
  await running.until('renewed');
  running.child.kill('SIGKILL');
  await running.done;
  expect(days()).toHaveLength(31);
  expect((await runCommand(CertRenew, [directory, '--within-days=30'])).exitCode).toBe(0);
  expect(new Set(days())).toEqual(new Set([365]));
});

it('a shell reads the variables, whatever the name of the directory', async () => {
  const to = join(await tempDir(), "it's $(a) b");
  await runCommand(ClusterInit, ['a=h.test', '--to', to]);
  const script = '. "$0" && sh -c \'printf %s "$ETCDCTL_KEY"\'';
  const printed = execFileSync('sh', ['-c', script, join(to, 'admin/etcdctl.env')]).toString();
  expect(printed).toBe(join(to, 'admin/admin.key'));
});

it.skipIf(!hasSystemd).each([
  ['etcd', [], 'StateDirectory=etcd/a\n'],
  [
    'my 100%/etcdkit',
    ['--config-dir=/a b/%n', '--data-dir=/c d'],
    ' serve --config-file "/a b/%%n/a/',
  ],
])('systemd accepts the unit that starts %s', async (name, flags, line) => {
  const parent = await tempDir();
  symlinkSync('.', join(parent, 'my 100%'));
  symlinkSync(process.execPath, join(parent, name));
  const directory = await initCluster('a=h.test', `--program=${parent}/${name}`, ...flags);
  const unit = join(parent, 'etcd.service');
  copyFileSync(join(directory, 'members/a/etcd.service'), unit);
  expect(readFileSync(unit, 'utf8')).toContain(line);
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', unit], { encoding: 'utf8' });
  // It also reports on the other units of this machine.
  const lines = stderr.split('\n').filter((each) => each.includes('etcd.service'));
  expect([status, lines]).toEqual([0, []]);
});
