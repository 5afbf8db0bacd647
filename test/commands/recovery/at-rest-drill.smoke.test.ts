import { copyFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { run, succeed } from '../../safety/support.js';
import { listed } from '../backup-scene.js';
import { controlPlane, encryptionConfig, Node, put } from './node.js';

describe.skipIf(IS_WINDOWS)('a drill of Kubernetes', () => {
  it.each([
    ['all keys', ['key2', 'key1'], 0],
    ['only the old key', ['key1'], 1],
    ['only the new key', ['key2'], 1],
    ['another secret under the name of a key', ['key1', 'key2/b'], 1],
  ])('with %s', async (_, keys, exitCode) => {
    const { store, node, secret, client, backUpNode, verify } = await controlPlane();
    for (const name of ['rewritten', 'deleted']) await secret(name, 'retired');
    await client.kv.deleteRange({ key: '/registry/secrets/shop/deleted' });
    await secret('rewritten', 'key1');
    await secret('new', 'key2');
    // Neither an earlier backup nor a copy that the API server does not read hides a stale key.
    node.setKeys('key1', 'key2');
    copyFileSync(node.config, node.path('etc/kubernetes/pki/enc.yaml.bak'));
    await backUpNode();
    node.setKeys(...keys);
    await backUpNode();
    expect(await verify('--drill')).toMatchObject({ exitCode, stderr: '' });
    const { verification, restorable } = (await listed(store)).at(-1);
    expect([restorable, verification.drillProblem, 'drill_failure' in verification]).toEqual([
      true,
      undefined,
      exitCode === 1,
    ]);
    node.setKeys('key1', 'key2');
    expect((await verify(`--drill --encryption-provider-config=${node.config}`)).exitCode).toBe(0);
    expect(await succeed(`backup list ${store}`)).not.toContain('drill failed');
  });

  it('checks each member, whoever has made the latest backup, but no retired node', async () => {
    const { root, secret, backUpNode, verify } = await controlPlane();
    await secret('db', 'key1');
    const exitCodes = [];
    for (const stale of [new Node(root, 'retired'), new Node(root, 'default')]) {
      stale.setKeys('key0');
      await backUpNode(stale);
      await backUpNode();
      exitCodes.push((await verify('--drill')).exitCode);
    }
    expect(exitCodes).toEqual([0, 1]);
  });

  it('stays failed after one that could not read the files', async () => {
    const { store, secret, backUp, backUpNode, verify } = await controlPlane();
    await secret('db', 'key2');
    await backUpNode();
    await backUp('--without-encryption');
    expect((await verify('--drill')).exitCode).toBe(1);
    expect((await run(`backup verify ${store} --drill`)).exitCode).toBe(3);
    expect(await succeed(`backup list ${store}`)).toContain('drill failed');
  });

  it('fails if a key was replaced under its name while old values remain', async () => {
    const { node, secret, backUpNode, verify } = await controlPlane();
    await secret('old', 'key1');
    await secret('new', 'key1/b');
    node.setKeys('key1/b');
    await backUpNode();
    expect((await verify('--drill')).stdout).toContain(
      'does not decrypt /registry/secrets/shop/old',
    );
  });

  it('says what the backup alone cannot restore, unless it is quiet', async () => {
    const { node, secret, client, backUp, backUpNode, verify } = await controlPlane();
    await backUp();
    expect((await verify('--drill')).stderr).toBe('');
    await secret('db', 'key1');
    await client.put('/registry/secrets/shop/kms', 'k8s:enc:kms:v2:vault:xyz');
    await backUp();
    expect(await verify('--drill')).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/aescbc key key1.*KMS plugin vault.*--include-control-plane/s),
    });
    expect(await verify('--drill --quiet')).toEqual({ exitCode: 0, stdout: '', stderr: '' });
    await backUpNode();
    expect((await verify('--drill')).stdout).toContain('lacks the KMS plugin vault');
    put(
      node.config,
      encryptionConfig('key1').replace(
        '{"aescbc"',
        '{"kms":{"apiVersion":"v2","name":"vault","endpoint":"unix:///run/kms/plugin"}},$&',
      ),
    );
    await backUpNode();
    expect(await verify('--drill')).toMatchObject({
      exitCode: 0,
      stderr: expect.stringMatching(/^Note: .*KMS plugin vault.*\nNote: .*serves the socket.*\n$/),
    });
    node.setKeys('key0');
    expect((await verify(`--drill --encryption-provider-config=${node.config}`)).exitCode).toBe(1);
  });

  it('fails for a value of KMS v1 among those of v2, until a provider of v1 reads it', async () => {
    const { node, client, backUpNode, verify } = await controlPlane();
    for (const [at, version] of ['v2', 'v1', 'v2'].entries())
      await client.put(`/registry/secrets/shop/s${at}`, `k8s:enc:kms:${version}:vault:\0`);
    node.addFlags('--feature-gates=KMSv1=true');
    const drill = async (...versions: string[]) => {
      const providers = versions.map((apiVersion) =>
        JSON.stringify({ kms: { apiVersion, name: 'vault', endpoint: 'unix:///run/kms/plugin' } }),
      );
      put(node.config, encryptionConfig('key1').replace('{"aescbc"', `${providers.join()},$&`));
      await backUpNode();
      return verify('--drill');
    };
    expect(await drill('v2')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('shop/s1: the configuration lacks the KMS v1 plugin vault'),
    });
    expect((await drill('v2', 'v1')).exitCode).toBe(0);
  });
});
