import { createCipheriv, hash, pbkdf2Sync, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { controlPlane, encryptionConfig, put } from './node.js';

describe.skipIf(IS_WINDOWS)('the token of k3s', () => {
  async function server() {
    const scene = await controlPlane();
    const { root, key, client, backUp, verify } = scene;
    const directory = `${root}/k3s/var/lib/rancher/k3s`;
    put(`${directory}/server/db/etcd/config`, 'listen-client-urls: http://127.0.0.1:1');
    const token = put(
      `${directory}/server/token`,
      `K10${hash('sha256', 'ca')}::server:first:word\n`,
    );
    const keyOf = (password: string) => `/bootstrap/${hash('sha256', password).slice(0, 12)}`;
    const seal = (password: string, name = keyOf(password)) => {
      const [salt, nonce] = [randomBytes(8).toString('hex'), randomBytes(12)];
      const cipher = createCipheriv(
        'aes-256-gcm',
        pbkdf2Sync(password, salt, 4096, 32, 'sha1'),
        nonce,
      );
      const sealed = Buffer.concat([
        nonce,
        cipher.update('{}'),
        cipher.final(),
        cipher.getAuthTag(),
      ]);
      return client.put(name, `${salt}:${sealed.toString('base64')}`);
    };
    const drill = async () => {
      await backUp(key.write, `--static-pod=${directory}`, '--include-control-plane');
      return verify('--drill');
    };
    await seal('first:word');
    return { ...scene, token, keyOf, seal, drill };
  }

  it('fails the drill and the restore after a rotation elsewhere, until it is replaced', async () => {
    const { root, client, token, keyOf, seal, drill, restore } = await server();
    await client.put('/registry/configmaps/shop/a', 'k8s\0');
    expect((await drill()).exitCode).toBe(0);
    await seal('second');
    await client.kv.deleteRange({ key: keyOf('first:word') });
    const failure = expect.stringContaining(`the token in ${token} does not decrypt`);
    const { stdout, stderr, exitCode } = await drill();
    expect([exitCode, stdout]).toEqual([1, failure]);
    expect(stdout + stderr).not.toMatch(/first:word|second/);
    expect(await restore(`--files-to=${root}/out`)).toMatchObject({ exitCode: 7, stderr: failure });
    put(token, 'second');
    expect((await drill()).exitCode).toBe(0);
  });

  it('must decrypt the data, and not only fit its name', async () => {
    const { keyOf, seal, drill } = await server();
    await seal('other', keyOf('first:word'));
    expect((await drill()).exitCode).toBe(1);
  });

  it.each([
    ['stale', 1],
    ['first:word', 0],
  ])('counts in config.yaml too: %s gives the exit code %d', async (token, exitCode) => {
    const { root, drill } = await server();
    put(`${root}/k3s/etc/rancher/k3s/config.yaml`, `token: "${token}"`);
    const result = await drill();
    expect([result.exitCode, result.stdout.includes('the settings of k3s')]).toEqual([
      exitCode,
      exitCode === 1,
    ]);
  });

  /** The places of a token, in rising precedence. Each returns a file and its text. */
  const PLACES: Record<string, (token: string, file: string) => [string, string]> = {
    variable: (token) => ['systemd/system/k3s.service.env', `K3S_TOKEN=${token}`],
    'config.yaml': (token) => ['rancher/k3s/config.yaml', `token: ${token}`],
    'drop-in': (token) => ['rancher/k3s/config.yaml.d/10.yaml', `token: ${token}`],
    'later drop-in': (token) => ['rancher/k3s/config.yaml.d/9.yaml', `token: ${token}`],
    flag: (token) => [
      'systemd/system/k3s.service.d/token.conf',
      `[Service]\nExecStart=\nExecStart=/bin/k3s server -t ${token}`,
    ],
    'token-file': (_, file) => ['rancher/k3s/config.yaml.d/1.yaml', `token-file: ${file}`],
  };

  it('is the one that k3s takes, if there are several', async () => {
    const { root, drill } = await server();
    const etc = `${root}/k3s/etc`;
    put(
      `${etc}/systemd/system/k3s.service`,
      `[Service]\nEnvironmentFile=-${etc}/systemd/system/k3s.service.env\nExecStart=/bin/k3s server`,
    );
    // Each place overrides a token that would give the opposite result.
    for (const [at, [name, fileOf]] of Object.entries(PLACES).entries()) {
      const token = at % 2 === 0 ? 'stale' : 'first:word';
      const [path, text] = fileOf(token, put(`${etc}/token-${at}`, `${token}\n`));
      put(`${etc}/${path}`, text);
      expect((await drill()).exitCode, name).toBe(token === 'stale' ? 1 : 0);
    }
  });

  it('may be stale in the file of the server, if config.yaml has the right one', async () => {
    const { root, token, drill } = await server();
    put(token, 'stale');
    put(`${root}/k3s/etc/rancher/k3s/config.yaml`, 'token: first:word');
    expect((await drill()).exitCode).toBe(0);
  });

  it('does not let unused at-rest keys stand in for those that k3s passes on', async () => {
    const { root, token, secret, drill } = await server();
    await secret('db', 'key1');
    put(token.replace(/token$/, 'cred/encryption-config.json'), encryptionConfig('key1'));
    const own = put(`${root}/k3s/etc/keys.json`, encryptionConfig('key2'));
    const flag = `kube-apiserver-arg: encryption-provider-config=${own}`;
    put(`${root}/k3s/etc/rancher/k3s/config.yaml`, flag);
    expect((await drill()).exitCode).toBe(1);
    put(own, encryptionConfig('key2', 'key1'));
    expect((await drill()).exitCode).toBe(0);
  });
});
