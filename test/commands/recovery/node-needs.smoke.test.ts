import { execFileSync, spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import BackupVerify from '../../../src/commands/backup/verify.js';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { TestAuthority } from '../../support/certificates.js';
import { runCommand } from '../../support/run-command.js';
import { listed } from '../backup-scene.js';
import { controlPlane, encryptionConfig, put } from './node.js';

const hasOpenssl = !spawnSync('openssl', ['version']).error;
const DAY_MILLIS = 86_400_000;

async function withAdmission() {
  const scene = await controlPlane();
  const { node } = scene;
  const pss = put(node.path('etc/admission/pss.yaml'));
  const config = { kind: 'AdmissionConfiguration', plugins: [{ path: pss }] };
  node.addFlags(
    `--admission-control-config-file=${put(node.path('srv/admission.yaml'), JSON.stringify(config))}`,
  );
  await scene.secret('db', 'key1');
  return { ...scene, pss };
}

describe.skipIf(IS_WINDOWS)('a backup that lacks a file of the API server', () => {
  it('fails the drill until its advice is followed', async () => {
    const { root, store, key, node, pss, backUp, verify, restore } = await withAdmission();
    const include = ['etc/kubernetes', 'srv'].map((path) => `--include=${node.path(path)}`);
    await backUp(key.write, ...include);
    const { stdout, stderr, exitCode } = await verify('--drill --quiet');
    expect([exitCode, stdout]).toEqual([
      1,
      expect.stringContaining(`: failed: kube-apiserver needs ${pss}\n`),
    ]);
    expect((await verify('--drill -w=json')).stdout).toContain(`"missing":["${pss}"]`);
    expect((await listed(store)).at(-1)).toMatchObject({
      restorable: true,
      verification: { drill_failure: {} },
    });
    expect(await restore(`--files-to=${root}/out`)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining(pss),
    });

    await backUp(key.write, ...include, ...(/--include \S+/.exec(stderr)?.[0].split(' ') ?? []));
    expect(await verify('--drill')).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await verify('--drill --all')).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('would not start from'),
    });
  });

  it('says so itself, and gets one screen on a terminal', async () => {
    const { store, key, node, pss, backup, backUpNode } = await withAdmission();
    const screen = async () => {
      const options = {
        program: 'etcdkit',
        outIsTerminal: true,
        columns: 80,
        environment: { NO_COLOR: '1' },
      } as const;
      const { stdout } = await runCommand(BackupVerify, [store, key.read, '--drill'], options);
      return stdout
        .replaceAll(pss, 'PSS')
        .replace(/\w+ old/, 'AGE old')
        .replace(/\n {5,}/g, ' ');
    };
    rmSync(pss);
    const made = await run(`${backup} ${key.write} ${node.flag} --include-control-plane`);
    expect(made).toMatchObject({ exitCode: 6, stderr: expect.stringContaining(pss) });
    expect(await screen()).toBe(`The data restores (1 key, AGE old), but node cp1 would not start.
  FAILED  files          kube-apiserver needs PSS
  FAILED  files          some could not be read for any backup

Check that cp1 has it, and add to its backup:
  --include PSS
`);
    put(pss);
    await backUpNode();
    expect(await screen()).toMatch(
      /^The data restores .* and so do the files of node cp1\.\n( {2}ok .*\n){2}$/,
    );
  });
});

describe.skipIf(IS_WINDOWS)('the files of another pod', () => {
  it('are named if they are too large or may be data, and fail nothing', async () => {
    const { root, node, secret, backUpNode, verify, restore } = await controlPlane();
    const [large, state] = [put(node.path('etc/proxy/list')), put(node.path('srv/cache/state'))];
    truncateSync(large, 5 << 20);
    node.setPod('proxy', [], dirname(large));
    node.setPod('cache', [], dirname(state));
    await secret('db', 'key1');
    expect((await backUpNode()).stderr).toContain(`add --include ${dirname(large)}\n`);
    const { exitCode, stderr } = await verify('--drill');
    expect([exitCode, stderr]).toEqual([
      0,
      expect.stringMatching(/proxy may need .*\n.*cache can write to/),
    ]);

    const advice = /--include .*/.exec(stderr)?.[0].split(' ') ?? [];
    expect((await backUpNode(node, ...advice)).stderr).toBe('');
    expect(await verify('--drill')).toMatchObject({ exitCode: 0, stderr: '' });
    await restore(`--files-to=${root}/out`);
    expect([large, state].map((path) => existsSync(`${root}/out${path}`))).toEqual([true, true]);
  });

  it("leave out OpenShift's programs, whatever their size", async () => {
    const { node, backUpNode } = await controlPlane();
    truncateSync(put(node.path('etc/kubernetes/static-pod-resources/bin/etcdctl')), 2 ** 30);
    expect((await backUpNode()).stderr).toBe('');
  });

  it.each(['File', 'Directory'])(
    'return empty if a log is a volume of the type %s',
    async (type) => {
      const { node, backUpNode, restore } = await controlPlane();
      const log = put(node.path('var/log/proxy/access'), 'line');
      const path = type === 'File' ? log : dirname(log);
      node.setPod('proxy', [], path, path, type);
      await backUpNode();
      node.lose();
      expect(await restore(`${node.flag} --with-files`)).toMatchObject({ exitCode: 0, stderr: '' });
      expect([statSync(path).isFile(), existsSync(log) && readFileSync(log, 'utf8')]).toEqual(
        type === 'File' ? [true, ''] : [false, false],
      );
    },
  );

  it('are named if the kubelet may run a stale copy of a manifest', async () => {
    const { root, node, backUpNode, restore } = await controlPlane();
    copyFileSync(join(node.manifests, 'etcd.yaml'), join(node.manifests, 'etcd.yaml.bak'));
    await backUpNode();
    expect(await restore(`--files-to=${root}/out`)).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/may run \S+\.bak/),
    });
  });
});

describe.skipIf(IS_WINDOWS)('the at-rest keys', () => {
  it.each([
    [['secrets'], 0],
    [['*.'], 0],
    [['*.*'], 0],
    [['configmaps'], 1],
    [['*.apps'], 1],
    [['secrets', '*.', 'pods'], 1],
  ])('count for Secrets if they are listed for %j: exit code %d', async (resources, exitCode) => {
    const { endpoint, node, secret, backUpNode, verify } = await controlPlane();
    put(node.config, encryptionConfig('key1').replace('["secrets"]', JSON.stringify(resources)));
    await secret('db', 'key1');
    await backUpNode();
    expect((await verify('--drill')).exitCode).toBe(exitCode);
    const { stdout } = await run(`doctor ${node.flag} --endpoints=${endpoint} -w=json`);
    expect(stdout.includes('at-rest-key-wrong'), stdout).toBe(exitCode === 1);
    expect(stdout).not.toContain('shop/db');
  });

  it('need the provider identity while an object is not encrypted', async () => {
    const { node, client, secret, backUpNode, verify } = await controlPlane();
    await client.put('/registry/configmaps/shop/plain', 'k8s\0');
    await secret('db', 'key1');
    await backUpNode();
    expect((await verify('--drill')).exitCode).toBe(0);
    await client.put('/registry/secrets/shop/plain', 'k8s\0');
    await backUpNode();
    expect((await verify('--drill')).stdout).toContain('the providers of secrets lack identity');
    put(node.config, encryptionConfig('key1').replace(']}}]', ']}},{"identity":{}}]'));
    await backUpNode();
    expect((await verify('--drill')).exitCode).toBe(0);
  });

  it('are of no use to an API server that has lost its flag', async () => {
    const { node, secret, backUpNode, verify } = await controlPlane();
    node.setPod('kube-apiserver', ['--etcd-servers=http://127.0.0.1:1'], dirname(node.config));
    await secret('db', 'key1');
    await backUpNode(node, `--include=${node.config}`);
    expect((await verify('--drill')).stdout).toContain('has no --encryption-provider-config');
  });

  it.each([
    ['/kubernetes.io', 0],
    ['registry/', 1],
  ])('are not tried outside the prefix %s: exit code %d', async (prefix, exitCode) => {
    const { node, secret, backUpNode, verify } = await controlPlane();
    node.addFlags(`--etcd-prefix=${prefix}`);
    await secret('db', 'key1/b');
    await backUpNode();
    const { stderr, ...result } = await verify('--drill');
    expect([result.exitCode, stderr.includes('in /registry/ are not checked')]).toEqual([
      exitCode,
      exitCode === 0,
    ]);
  });
});

describe.skipIf(IS_WINDOWS || !hasOpenssl)('certificates', () => {
  async function withCertificate(endsInMillis: number) {
    const scene = await controlPlane();
    const pki = scene.node.path('etc/kubernetes/pki');
    const authority = new TestAuthority(pki, 'own');
    put(`${pki}/own.key`, authority.keyText);
    // Like the kubelet's: with its key, behind a link, and beside one that was replaced.
    authority.issue('replaced', { endsInMillis: -DAY_MILLIS });
    const leaf = authority.issue('dated', { endsInMillis });
    rmSync(leaf.keyFile);
    symlinkSync(put(leaf.certFile, leaf.certificate + leaf.key), `${pki}/current.pem`);
    scene.node.addFlags(`--tls-cert-file=${pki}/current.pem`);
    await scene.backUpNode();
    return { ...scene, path: `${pki}/current.pem`, leaf, ca: authority.caFile };
  }

  it('that have expired fail the drill, and the restore prints their renewal', async () => {
    const { node, path, leaf, ca, verify, restore } = await withCertificate(-DAY_MILLIS);
    const drill = await verify('--drill');
    expect(drill).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining(`${path} expired`),
    });
    node.lose();
    const { exitCode, stdout, stderr } = await restore(`${node.flag} --with-files`);
    expect([exitCode, stderr]).toEqual([0, expect.stringContaining(`${path} expired`)]);
    const [renewal = ''] = /pem=.*/.exec(stdout) ?? [];
    expect(drill.stderr).toContain(renewal);
    execFileSync('sh', ['-c', renewal], { stdio: 'pipe' });
    const renewed = new X509Certificate(readFileSync(path));
    expect(Date.parse(renewed.validTo)).toBeGreaterThan(Date.now() + 300 * DAY_MILLIS);
    expect(renewed.verify(new X509Certificate(readFileSync(ca)).publicKey)).toBe(true);
    expect(renewed.publicKey.equals(new X509Certificate(leaf.certificate).publicKey)).toBe(true);
    expect(renewed.subjectAltName).toContain('127.0.0.1');
    expect(readFileSync(path, 'utf8')).toContain('PRIVATE KEY');
  });

  it('that only carry the key of service accounts may have expired', async () => {
    const { node, backUpNode, verify, secret } = await controlPlane();
    const authority = new TestAuthority(node.path('srv'), 'own');
    const { certFile } = authority.issue('accounts', { endsInMillis: -DAY_MILLIS });
    node.addFlags(`--service-account-key-file=${certFile}`);
    await secret('db', 'key1');
    await backUpNode();
    expect((await verify('--drill')).exitCode).toBe(0);
  });

  it('that are valid for another hour, or unused, cause no warning', async () => {
    const { verify } = await withCertificate(3_600_000);
    expect(await verify('--drill -w=json')).toMatchObject({
      exitCode: 0,
      stderr: '',
      stdout: expect.stringContaining('"valid_until"'),
    });
  });
});

describe.skipIf(IS_WINDOWS)('a file that a full disk has emptied', () => {
  it.each(['pki/ca.key', 'pki/sa.key', 'manifests/kube-apiserver.yaml'])(
    'does not replace the good %s, while an empty list of tokens is no fault',
    async (name) => {
      const { root, node, key, backup, backUpNode, restore, secret } = await controlPlane();
      node.addFlags(
        `--service-account-signing-key-file=${put(node.path('etc/kubernetes/pki/sa.key'))}`,
        `--token-auth-file=${put(node.path('srv/tokens.csv'), '')}`,
      );
      await backUpNode();
      const path = node.path(`etc/kubernetes/${name}`);
      const content = readFileSync(path, 'utf8');
      truncateSync(path);
      await secret('db', 'key1');
      expect(
        await run(`${backup} ${key.write} ${node.flag} --include-control-plane`),
      ).toMatchObject({
        exitCode: 6,
        stderr: expect.stringContaining(`${path} is empty`),
      });
      expect((await restore(`--files-to=${root}/out`)).exitCode).toBe(0);
      expect(readFileSync(`${root}/out${path}`, 'utf8')).toBe(content);
    },
  );
});

describe.skipIf(IS_WINDOWS)('the services of a node', () => {
  it("return, except over a package's unit and newer settings of the backup", async () => {
    const { root, key, node, backUpNode, restore } = await controlPlane();
    const [packaged, own, variables] = [
      'usr/lib/systemd/system/kubelet.service',
      'etc/systemd/system/kubelet.service.d/own.conf',
      'etc/backup.env',
    ].map((path) => put(node.path(path), '[Service]\nExecStart=/usr/bin/kubelet')) as [
      string,
      string,
      string,
    ];
    const unit = (name: string, command: string) =>
      put(
        node.path(`etc/systemd/system/${name}`),
        `[Service]\nEnvironmentFile=${variables}\nExecStart=/usr/local/bin/etcdkit backup ${command}`,
      );
    unit('hourly.service', `run --metrics-file ${put(`${root}/metrics`)}`);
    put(node.path('etc/systemd/system/hourly.timer'));
    const drill = unit('etcd-drill.service', `verify --identity ${key.path}`);
    await backUpNode();
    node.lose();
    for (const path of [packaged, own, variables]) put(path, 'other');
    expectRefusal(
      await restore(`${node.flag} --with-files`),
      `1 path differs from the backup:\n  ${own}`,
    );
    rmSync(own);
    const { exitCode, stdout, stderr } = await restore(`${node.flag} --with-files`);
    expect([exitCode, stderr.match(/stays as it is/g)?.length]).toEqual([0, 2]);
    expect([readFileSync(variables, 'utf8'), existsSync(drill)]).toEqual(['other', false]);
    expect(stdout).toMatch(
      /daemon-reload\n.*restart kubelet\n.* rm \S+key\.txt\n[^\n]*\n +systemctl enable --now hourly\.timer\n$/s,
    );
  });

  // Only root can give files away.
  it.skipIf(process.getuid?.() !== 0)("can write etcd's data after the printed steps", async () => {
    const { root, node, backUpNode, restore } = await controlPlane();
    const data = `${node.data}/default`;
    rmSync(join(node.manifests, 'etcd.yaml'));
    node.addFlags('--etcd-servers=http://127.0.0.1:1');
    put(
      node.path('etc/systemd/system/etcd.service'),
      `[Service]\nUser=nobody\nExecStart=/usr/bin/etcd --data-dir=${data} --listen-client-urls=http://127.0.0.1:1`,
    );
    await backUpNode();
    node.lose();
    chmodSync(root, 0o755);
    const { stdout, stderr } = await restore(`${node.flag} --with-files`);
    const steps = stdout.match(/(?<=^ +)ch(own|mod) .*/gm) ?? [];
    const canWrite = steps.map((command) => {
      execFileSync('sh', ['-c', command]);
      return spawnSync('test', ['-w', `${data}/member/snap/db`], { uid: 65_534 }).status === 0;
    });
    expect(canWrite, stdout + stderr).toEqual([false, true]);
  });

  it('lack a backup, so the last step makes one for the same key', async () => {
    const { endpoint, store, node, backUpNode, restore, verify } = await controlPlane();
    await backUpNode();
    node.lose();
    const [, command] =
      /etcdkit (backup run .*)\n$/.exec((await restore(`${node.flag} --with-files`)).stdout) ?? [];
    await succeed(`${command} --endpoints=${endpoint}`);
    expect(await listed(store)).toHaveLength(2);
    expect((await verify()).stdout).toContain('files of cp1: sound');
  });
});
