import { existsSync, rmSync, truncateSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { run } from '../../safety/support.js';
import { controlPlane, put } from './node.js';

/* Settings with which a node does not start, or does not have its data, although all usual files are there. */

/** A node with a service. `stored` backs it up, and says which of some files a restore brings back. */
async function withServices() {
  const scene = await controlPlane();
  const { root, node, key, backup, restore } = scene;
  const service = (name: string, flags: string) =>
    put(
      node.path(`etc/systemd/system/${name}.service`),
      `[Service]\nWorkingDirectory=${node.path('srv')}\nExecStart=/usr/bin/${name} ${flags}`,
    );
  const kubelet = (fields: object) => {
    const text = JSON.stringify({ kind: 'KubeletConfiguration', ...fields });
    service('kubelet', `--config=${put(node.path('var/lib/kubelet/config.yaml'), text)}`);
  };
  const attempt = () => run(`${backup} ${key.write} ${node.flag} --include-control-plane`);
  const stored = async (...paths: string[]) => {
    expect(await attempt()).toMatchObject({ exitCode: 0, stderr: '' });
    await restore(`--files-to=${root}/out`);
    return paths.map((path) => existsSync(`${root}/out${path}`));
  };
  return { ...scene, service, kubelet, attempt, stored };
}

describe.skipIf(IS_WINDOWS)('a backup of the control plane', () => {
  it("has the keys that sign etcd's tokens, and fails without one", async () => {
    const { node, service, stored, attempt } = await withServices();
    const [publicKey, privateKey] = [
      put(node.path('etc/etcd/public')),
      put(node.path('srv/private')),
    ];
    rmSync(join(node.manifests, 'etcd.yaml'));
    node.addFlags('--etcd-servers=http://127.0.0.1:1');
    service('etcd', `--auth-token=jwt,pub-key=${publicKey},priv-key=private,sign-method=RS256`);
    expect(await stored(publicKey, privateKey)).toEqual([true, true]);
    rmSync(privateKey);
    expect(await attempt()).toMatchObject({
      exitCode: 6,
      stderr: expect.stringContaining(privateKey),
    });
  });

  it.each([
    ['etc/kubernetes/resolv.conf', true],
    ['etc/resolv.conf', false],
    ['run/systemd/resolve/resolv.conf', false],
  ])("has the kubelet's resolver file %s: %s", async (name, isStored) => {
    const { node, kubelet, stored, attempt } = await withServices();
    const resolvConf = put(node.path(name));
    kubelet({ resolvConf });
    expect(await stored(resolvConf)).toEqual([isStored]);
    rmSync(resolvConf);
    expect((await attempt()).exitCode).toBe(isStored ? 6 : 0);
  });

  it("has what the kubelet's drop-ins name, and says that it lacks the kubelet's plugins", async () => {
    const { node, service, stored, verify } = await withServices();
    const resolver = put(node.path('srv/resolver'));
    const dropIn = put(node.path('etc/kubelet/more/10.conf'), `resolvConf: ${resolver}`);
    const plugins = dirname(put(node.path('opt/plugins/ecr')));
    service(
      'kubelet',
      `--config-dir=${dirname(dropIn)} --image-credential-provider-bin-dir=${plugins}`,
    );
    expect(await stored(resolver, plugins)).toEqual([true, false]);
    expect((await verify('--drill')).stderr).toContain(`kubelet runs what is at ${plugins}`);
  });

  it('has each existing file that an unknown setting names, and never shows another value', async () => {
    const { node, kubelet, stored, verify } = await withServices();
    const file = (name: string) => put(node.path(name));
    const [flag, option, state, field, relative] = [
      file('opt/a'),
      file('etc/ssl/certs/b.pem'),
      file('opt/c'),
      file('opt/d'),
      file('var/lib/kubelet/e.json'),
    ] as const;
    const [log, data] = [file('etc/kubernetes/audit/trail'), file('opt/data/f')];
    node.addFlags(`--future=${flag}`, `--plugin=x,seed=${option}`, `--boot-state-file=${state}`);
    node.addFlags(`--audit-log-path=${log}`, `--scratch=${dirname(data)}`);
    kubelet({ future: { seeds: [field, 'e.json'], password: '/hunter2' } });
    expect(await stored(flag, option, state, field, relative, log, data)).toEqual([
      ...[true, true, true, true, true],
      ...[false, false],
    ]);
    const { stdout, ...drill } = await verify('--drill -w=json');
    expect(drill).toMatchObject({ exitCode: 0, stderr: '' });
    expect(stdout).not.toContain('hunter2');
  });

  it('names such a file if it is large enough to be data', async () => {
    const { node, attempt } = await withServices();
    const path = put(node.path('opt/large'));
    truncateSync(path, 5 << 20);
    node.addFlags(`--future=${path}`);
    expect(await attempt()).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining(`add --include ${path}\n`),
    });
  });

  it.each([
    [
      '/pods#http://b:1;http://c:1,apps/deployments#http://b:1;http://c:1',
      'pods and deployments.apps',
      true,
    ],
    ['/events#http://b:1;http://c:1', 'events', false],
    ['/pods#http://a:1', undefined, false],
  ])('says what --etcd-servers-overrides=%s keeps elsewhere', async (overrides, kept, warns) => {
    const { node, attempt, verify } = await withServices();
    node.addFlags('--etcd-servers=http://a:1', `--etcd-servers-overrides=${overrides}`);
    const note = expect.stringContaining(
      `keeps ${kept} in a second etcd, at http://b:1,http://c:1 `,
    );
    expect(await attempt()).toMatchObject({ exitCode: 0, stderr: warns ? note : '' });
    expect(await verify('--drill')).toMatchObject({ exitCode: 0, stderr: kept ? note : '' });
  });
});
