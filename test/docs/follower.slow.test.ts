import { execFileSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { hasKubernetes, kubernetesProgram } from '../support/control-plane.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { readDocument } from './markdown.js';

const UNIT = readDocument('docs/examples/etcd-follow.service');

/** Runs a follower in `cwd` until it follows, stops it as a service manager does, and checks it. */
async function expectFollower(cwd: string, words: readonly string[], endpoint?: string) {
  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  await writeFile(join(cwd, 'key.txt'), identity);
  await writeFile(join(cwd, 'recipients.txt'), recipient);
  const argv = words.slice(1).map((word) =>
    word
      .replace(/\$.BACKUP_TO./, 'store')
      .replace('$(BACKUP_RECIPIENT)', recipient)
      .replace(/\/etc\/(etcdkit|kubernetes)|\/var\/lib\/node_exporter/, '.'),
  );
  const patience = { ETCDCTL_DIAL_TIMEOUT: '60s', ETCDCTL_COMMAND_TIMEOUT: '60s' };
  const env = { ...patience, HOME: cwd, ETCDCTL_ENDPOINTS: endpoint };
  const options = {
    cwd,
    env,
    extendEnv: false,
    reject: false,
    forceKillAfterDelay: false,
  } as const;
  const follower = execa(process.execPath, [binaryPath('etcdkit'), ...argv], options);
  onTestFinished(() => void follower.kill('SIGKILL'));
  follower.stdout?.on('data', (chunk) => chunk.includes('Storing all') && follower.kill('SIGTERM'));
  expect(await follower).toMatchObject({ stderr: '', exitCode: 0 });
  const metrics = join(cwd, 'etcd-backup.prom');
  expect(await readFile(metrics, 'utf8')).toMatch(/^etcdkit_backup_restorable_until\S+ [1-9]/m);
  const check = [join(cwd, 'store'), '--max-age=1h', '--drill', `--metrics-file=${metrics}`];
  expect((await runCommand(BackupVerify, check)).exitCode).toBe(3);
  expect((await runCommand(BackupVerify, [...check, `--identity=${cwd}/key.txt`])).exitCode).toBe(
    0,
  );
  for (const [name] of readDocument('docs/examples/backup-alerts.yaml').matchAll(/etcdkit_\w+/g)) {
    expect(await readFile(metrics, 'utf8')).toContain(`\n${name} `);
  }
}

it('the command of the systemd unit follows a cluster, with the metrics of the alerts', async () => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const words = /^ExecStart=(.*)$/m.exec(UNIT)?.[1]?.split(' ') ?? [];
  await expectFollower(await tempDir(), words, etcd.endpoint);
});

it.skipIf(!hasKubernetes)(
  "the manifest's command follows with kubeadm's certificates",
  async () => {
    const cwd = await tempDir();
    const apiVersion = 'kubeadm.k8s.io/v1beta4';
    const settings = [
      {
        kind: 'InitConfiguration',
        localAPIEndpoint: { advertiseAddress: '192.0.2.1' },
        nodeRegistration: { name: 'node', criSocket: `unix://${cwd}/none` },
      },
      {
        kind: 'ClusterConfiguration',
        kubernetesVersion: 'v1.34.0',
        certificatesDir: `${cwd}/pki`,
        encryptionAlgorithm: 'ECDSA-P256',
      },
    ];
    await writeFile(
      `${cwd}/kubeadm.yaml`,
      settings.map((each) => JSON.stringify({ apiVersion, ...each })).join('\n---\n'),
    );
    for (const name of ['ca', 'server', 'healthcheck-client']) {
      const argv = ['init', 'phase', 'certs', `etcd-${name}`, `--config=${cwd}/kubeadm.yaml`];
      execFileSync(kubernetesProgram('kubeadm'), argv, { stdio: 'pipe' });
    }
    const files = { 'trusted-ca': 'ca.crt', cert: 'server.crt', key: 'server.key' };
    const flags = Object.entries(files).map(
      ([flag, file]) => `--${flag}-file=${cwd}/pki/etcd/${file}`,
    );
    const etcd = await startEtcd({
      flags: [...flags, '--client-cert-auth', '--listen-client-urls=https://127.0.0.1:0'],
    });
    onTestFinished(() => etcd.stop());
    const { containers } = parse(readDocument('docs/examples/etcd-follow.yaml')).spec.template.spec;
    const words: string[] = containers[0].command;
    await expectFollower(
      cwd,
      words.map((word) => word.replace('https://127.0.0.1:2379', etcd.url)),
    );
  },
);
