import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PACKAGE_VERSION } from '../../../src/base/version.js';
import { DROP_IN_NAMES } from '../../../src/cli/drop-in-names.js';
import CertRenew from '../../../src/commands/cert/renew.js';
import { canRunContainers } from '../../support/container-tools.js';
import { hasKubernetes } from '../../support/kubernetes-programs.js';
import { runCommand } from '../../support/run-command.js';
import { stablePort } from '../../support/stable-port.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { ImageStore } from './image-store.js';
import { kubeadmPod } from './kubeadm.js';
import { materials, npmUrl, script } from './scripts.js';

const hasContainers = canRunContainers();
const hasMicromamba = spawnSync('micromamba', ['--version']).error === undefined;
/** Node.js, and a package of each kind: installed, bundled into dist, and bundled into an SDK. */
const CONTENTS = [
  `pkg:generic/node@${process.versions.node}`,
  ...['msgpackr', 'yaml', '@azure/core-auth'].map(npmUrl),
];

const archive = (...argv: string[]) => script('archive', '--no-build', ...argv);

/** Returns the flags of a member on free ports, and its client URL. */
async function loopbackMember(): Promise<{ flags: string[]; url: string }> {
  const url = `http://127.0.0.1:${await stablePort()}`;
  const peer = `--listen-peer-urls=http://127.0.0.1:${await stablePort()}`;
  return { flags: [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`, peer], url };
}

it('the archive script overwrites nothing, and writes only what the name says', async () => {
  const directory = await tempDir();
  writeFileSync(join(directory, 'a.tar'), '');
  await expect(archive(`--to=${directory}/a.tar`)).rejects.toThrow('a.tar exists');
  await expect(archive(`--to=${directory}/a.zip`)).rejects.toThrow('must end with');
  expect(readdirSync(directory)).toEqual(['a.tar']);
});

it.skipIf(!hasContainers)('the archive serves and makes a backup without Node.js', async () => {
  const directory = await tempDir();
  const store = new ImageStore(directory);
  const unpacked = join(directory, 'opt');
  mkdirSync(unpacked);
  const { stderr } = await archive(`--to=${directory}/etcdkit.tar`);
  await execa('tar', ['-xf', `${directory}/etcdkit.tar`, '-C', unpacked]);
  const name = `etcdkit-${PACKAGE_VERSION}-linux-${process.arch}`;
  expect(readdirSync(unpacked)).toEqual([name]);
  const home = `/opt/a b/${name}`;
  expect(readdirSync(join(unpacked, name))).toEqual(expect.arrayContaining([...DROP_IN_NAMES]));
  expect(existsSync(join(unpacked, name, 'node_modules/vitest'))).toBe(false);
  expect(await materials('archive', `${directory}/etcdkit.tar`)).toEqual(
    expect.arrayContaining(CONTENTS),
  );
  if (hasMicromamba) {
    expect(stderr).not.toContain('warning');
    const modules = readdirSync(unpacked, { recursive: true, encoding: 'utf8' }).filter((path) =>
      path.endsWith('.node'),
    );
    const { stdout } = await execa('readelf', ['-VW', ...modules], { cwd: unpacked });
    const needed = [...stdout.matchAll(/GLIBC_2\.(\d+)/g)].map(([, minor]) => Number(minor));
    expect(needed).not.toEqual([]);
    expect(Math.max(...needed)).toBeLessThanOrEqual(28);
  }

  await store.makeBase('machine', ['/bin/sh', '/usr/bin/readlink']);
  const container = await store.from('machine');
  const inside = [`--volume=${unpacked}:/opt/a b:ro`, '--user=1234:1234', container, '--'];
  const { flags, url } = await loopbackMember();
  const server = [`${home}/etcd`, '--data-dir=/tmp/data', ...flags];
  const withPid = ['/bin/sh', '-c', 'echo $$ >/tmp/pid; exec "$0" "$@"', ...server];
  const finalLog = await store.serve([...inside, ...withPid], `${url}/readyz`);
  const script = `
    if command -v node; then exit 1; fi
    "$0/etcdkit" link --dir /tmp
    export ETCDCTL_ENDPOINTS=$1
    /tmp/etcdctl put key 'a value'
    /tmp/etcdctl user add somebody:password
    "$0/etcdkit" backup run --to /tmp/backups
    "$0/etcdkit" backup verify /tmp/backups
    read pid </tmp/pid
    kill "$pid"`;
  const printed = await store.buildah('run', ...inside, '/bin/sh', '-ec', script, home, url);
  expect(printed).toMatch(/^OK\nUser somebody created\n.*sound/ms);
  expect(await finalLog()).toContain('closed etcd server');
});

describe.skipIf(!hasContainers)('the image', () => {
  let directory: TempDir;
  let store: ImageStore;
  let container: string;
  let file: string;
  /** What a kubelet makes of the name in the chart. */
  const image = `docker.io/library/etcdkit:${PACKAGE_VERSION}`;
  beforeAll(async () => {
    directory = await makeTempDir();
    store = new ImageStore(directory.path);
    file = join(directory.path, 'image.tar');
    await script('image', '--no-build', `--to=${file}`);
    await store.buildah('pull', `docker-archive:${file}`);
    container = await store.from(image);
  });
  afterAll(() => directory.remove());

  it("has the command, ports and programs of etcd's image", async () => {
    const { config } = JSON.parse(await store.buildah('inspect', '--type=image', image)).OCIv1;
    expect(config).toMatchObject({
      Cmd: ['/usr/local/bin/etcd'],
      ExposedPorts: { '2379/tcp': {}, '2380/tcp': {} },
      WorkingDir: '/var/lib/etcd',
    });
    expect([config.Entrypoint, config.User]).toEqual([undefined, undefined]);
    const root = await store.buildah('mount', container);
    expect(readdirSync(join(root, 'usr/local/bin'))).toEqual([...DROP_IN_NAMES, 'etcdkit'].sort());
    expect(existsSync(join(root, 'bin/sh'))).toBe(false);
  });

  it("has its base's libraries in its bill of materials", async () => {
    const { stdout } = await execa('getconf', ['GNU_LIBC_VERSION']);
    const libc = expect.stringMatching(`^pkg:deb/\\w+/libc6@${stdout.split(' ')[1]}-`);
    expect(await materials('image', file)).toEqual(expect.arrayContaining([...CONTENTS, libc]));
  });

  it('serves and makes a backup without root', async () => {
    const inside = ['--user=65532:65532', '--cap-drop=all', container, '--'];
    const { flags, url } = await loopbackMember();
    await store.serve([...inside, '/usr/local/bin/etcd', ...flags], `${url}/readyz`);
    const backup = ['etcdkit', `--endpoints=${url}`, 'backup', 'run', '--to=/var/etcd/backups'];
    expect(await store.buildah('run', ...inside, ...backup)).toContain('/var/etcd/backups');
  });

  it.skipIf(!hasKubernetes)("runs kubeadm's command line", async () => {
    const root = await tempDir();
    const pod = await kubeadmPod(root);
    const inside = [...pod.volumes, container, '--'];
    await store.serve([...inside, ...pod.command], pod.readinessUrl);
    expect((await fetch(pod.livenessUrl)).status).toBe(200);
    const pki = '/etc/kubernetes/pki/etcd';
    const renewed = await runCommand(CertRenew, [join(root, pki)]);
    expect([renewed.exitCode, renewed.stdout.match(/: renewed/g)?.length]).toEqual([0, 3]);
    const client = `${pki}/healthcheck-client`;
    const tls = [`--cacert=${pki}/ca.crt`, `--cert=${client}.crt`, `--key=${client}.key`];
    const put = ['etcdctl', `--endpoints=${pod.clientUrl}`, ...tls, 'put', 'key', 'value'];
    expect(await store.buildah('run', ...inside, ...put)).toBe('OK');
    expect(readdirSync(join(root, 'var/lib/etcd'))).toContain('member');
  });
});
