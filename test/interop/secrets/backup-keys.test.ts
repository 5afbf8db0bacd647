import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { decryptionKeys } from '../../../src/tools/encryption/encryption-keys.js';
import { makeBackup, verifyBackup } from '../../../src/tools/library/backups.js';
import { openStore } from '../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../support/aws-isolation.js';
import { serveHttp } from '../../support/http-server.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';

const logged = (value: unknown) => inspect(value, { depth: null, showHidden: true });
const failureOf = (work: Promise<unknown>) => work.then(() => 'no failure', logged);

describe.skipIf(!hasRealEtcd)('a private key', () => {
  let etcd: RealEtcd;
  let store: TempDir;
  let identity: string;
  const pem = String(
    generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
  );
  const isSecret = (text: string) =>
    text.toUpperCase().includes(identity.slice(20, 50)) || text.includes(pem.slice(55, 85));
  beforeAll(async () => {
    [etcd, store, identity] = [
      await startRealEtcd(),
      await makeTempDir(),
      await generateX25519Identity(),
    ];
    const recipients = [await identityToRecipient(identity)];
    await makeBackup({ endpoints: [etcd.endpoint] }, store.path, { recipients });
  });
  afterAll(() => Promise.all([etcd.stop(), store.remove()]));

  async function expectSilentFailure(...argv: string[]): Promise<string> {
    const { stdout, stderr, exitCode } = await runLine('etcdkit', [...argv, '--debug']);
    expect([exitCode === 0, isSecret(`${stdout}${stderr}`)], `${stderr}`).toEqual([false, false]);
    return String(stderr);
  }

  it('is not repeated if it is given as a recipient or as a path', async () => {
    const run = ['backup', 'run', `--to=${store.path}`, `--endpoints=${etcd.endpoint}`];
    const recipient = await identityToRecipient(identity);
    for (const key of [identity, `# a "key"\n${identity}`, `${recipient} ${identity}`, pem]) {
      for (const flag of ['recipient', 'recipients-file', 'passphrase-file'])
        await expectSilentFailure(...run, `--${flag}=${key}`);
      for (const flag of ['identity', 'passphrase-file'])
        await expectSilentFailure('get', 'key', `--from=${store.path}`, `--${flag}=${key}`);
    }
  });

  it('is not stored in a context in place of a path', async () => {
    const path = join(await tempDir(), 'contexts.yaml');
    const argv = ['context', 'set', 'a', `--endpoints=${etcd.endpoint}`, `--contexts-file=${path}`];
    expect(await expectSilentFailure(...argv, `--identity=${identity}`)).toContain('private key');
    expect(existsSync(path)).toBe(false);
  });

  it('is not confused with the path of a missing file', async () => {
    const path = join(await tempDir(), 'AGE-SECRET-KEY.txt');
    const argv = ['backup', 'verify', store.path, `--identity=${path}`];
    expect(await expectSilentFailure(...argv)).toContain(path);
  });

  it('is not quoted if it is malformed, and does not count as damage', async () => {
    const path = join(await tempDir(), 'key');
    for (const key of [identity.slice(0, -1), pem.slice(0, 86)]) {
      await writeFile(path, key);
      await expectSilentFailure('backup', 'verify', store.path, `--identity=${path}`);
      const failure = await failureOf(verifyBackup(store.path, { identities: [key] }));
      expect([isSecret(failure), failure]).toEqual([false, expect.stringMatching(/neither/)]);
    }
    const cluster = { endpoints: [etcd.endpoint] };
    const failure = await failureOf(makeBackup(cluster, store.path, { recipients: [identity] }));
    expect([isSecret(failure), failure]).toEqual([false, expect.stringMatching(/a private key/)]);
    await verifyBackup(store.path, { identities: [identity] });
  });

  it('does not print once it is read, nor does a passphrase', async () => {
    const identityFile = join(await tempDir(), 'key');
    await writeFile(identityFile, identity);
    const settings = { identityFile, passphraseFile: '', passphrase: identity };
    const keys = await decryptionKeys(nodeFs, settings);
    expect(isSecret(logged(keys) + JSON.stringify(keys))).toBe(false);
  });

  it('of an API server is not quoted from its configuration', async () => {
    const secret = randomBytes(32).toString('base64');
    const path = join(await tempDir(), 'config.yaml');
    const config = (key: string) =>
      `kind: EncryptionConfiguration\nresources:\n- providers:\n  - aescbc:\n      keys:\n      - name: a\n        ${key}\n`;
    const argv = ['get', 'key', `--endpoints=${etcd.endpoint}`, '-w=k8s'];
    const failure = (value: string) =>
      expectSilentFailure(...argv, `--encryption-provider-config=${value}`);
    for (const key of [`secret: "${secret}`, `secret: ${secret}!`, `secret: *${secret}`]) {
      await writeFile(path, config(key));
      expect(await failure(path)).not.toContain(secret);
    }
    expect(await failure(config(`secret: ${secret}`))).not.toContain(secret);
  });
});

describe('the credentials of a bucket', () => {
  isolateFromAws();
  const SECRET = 'planted0secret0value';

  it.each([
    ['s3', { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: SECRET, AWS_SESSION_TOKEN: SECRET }],
    ['az', { AZURE_STORAGE_SAS_TOKEN: `sv=2024-01-01&sig=${SECRET}%3D` }],
    ['gs', { GOOGLE_OAUTH_ACCESS_TOKEN: SECRET }],
  ])('are not in a store, nor in an error that repeats the request: %s', async (kind, keys) => {
    const service = await serveHttp(({ url, headers }, response) => {
      const echo = `${url} ${headers.authorization} ${headers['x-amz-security-token']}`;
      response.writeHead(400).end(`<Error><Code>Odd</Code><Message>got ${echo}</Message></Error>`);
      return true;
    });
    onTestFinished(() => service.close());
    setVariables(keys);
    const store = await openStore(`${kind}://backups/etcd?endpoint=${service.url}`);
    const failure = await failureOf(store.list());
    expect(failure).toMatch(/got .*\*\*\*/);
    expect(failure + logged(store)).not.toContain(SECRET);
  });
});
