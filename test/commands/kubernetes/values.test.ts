import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import Get from '../../../src/commands/get.js';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { tempDir } from '../../support/temp-dir.js';
import { configFlag, encrypted, type Registry, SECRET, startRegistry, stored } from './support.js';

const KEY = 'secrets/shop/db';
const PLAIN = stored('Secret', 'shop/db', { data: { a: 'c2VjcmV0' } });

let registry: Registry;

beforeAll(async () => {
  registry = await startRegistry();
});

afterAll(() => registry.stop());

async function shown(path: string, value: string | Buffer, ...flags: string[]) {
  const revision = await registry.put(path, value);
  return { revision, ...(await registry.run(Get, `/registry/${path}`, '-w=k8s', ...flags)) };
}

const field = (number: number, ...parts: (string | Uint8Array)[]): Uint8Array =>
  new BinaryWriter()
    .uint32(8 * number + 2)
    .bytes(Buffer.concat(parts.map((part) => Buffer.from(part))))
    .finish();

it('an object of an older release has only named fields, and its resourceVersion', async () => {
  const metadata = field(1, field(1, 'a'), field(15));
  const envelope = [field(1, field(1, 'v1'), field(2, 'ConfigMap')), field(2, metadata)];
  const { stdout, revision } = await shown(
    'configmaps/shop/a',
    Buffer.concat([Buffer.from('k8s\0'), ...envelope]),
  );
  expect(stdout).toBe(
    `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n  resourceVersion: "${revision}"\n`,
  );
});

it('CBOR is decoded, with byte strings as text and tagged bytes in base64', async () => {
  const cbor =
    '\xd9\xd9\xf7\xa4\x44kind\x46Widget\x4aapiVersion\x42v1\x41b\xd6\x42\xff\x00\x41n\x82\x20\x1b\x7f\xff\xff\xff\xff\xff\xff\xff';
  const path = 'example.com/widgets/shop/a';
  expect((await shown(path, Buffer.from(cbor, 'latin1'))).stdout).toBe(
    'apiVersion: v1\nb: /wA=\nkind: Widget\n"n":\n- -1\n- 9223372036854775807\n',
  );
  for (const bad of [cbor.slice(0, 20), `\xd9\xd9\xf7${'\x81'.repeat(100_000)}\x00`]) {
    expect(await shown(path, Buffer.from(bad, 'latin1'))).toMatchObject({
      stdout: expect.stringContaining('has no Kubernetes object'),
      exitCode: 0,
    });
  }
});

it('a KMS value is named, which is no failure of the configuration', async () => {
  const value = Buffer.concat([
    Buffer.from('k8s:enc:kms:v2:vault:'),
    field(1, 'data'),
    field(2, 'key-17'),
  ]);
  expect(await shown(KEY, value, await configFlag(await tempDir()))).toMatchObject({
    stdout:
      '# not decrypted: only the KMS plugin vault can decrypt it\nencrypted:\n  key: vault\n  keyID: key-17\n  provider: kms\n  version: v2\n',
    exitCode: 0,
  });
});

it.each([
  [
    Buffer.alloc(32, 9),
    'aescbc',
    'the aescbc key one of the configuration is wrong, or the value is damaged',
  ],
  [SECRET, 'aesgcm', 'the configuration lacks the aescbc key one'],
])('a key that does not fit is an error: %#', async (secret, provider, reason) => {
  const config = await configFlag(await tempDir(), secret, provider);
  expect(await shown(KEY, encrypted(PLAIN), config)).toMatchObject({
    stdout: expect.stringContaining(`# not decrypted: ${reason}\n`),
    stderr: `Error: /registry/${KEY} was not decrypted: ${reason}\n`,
    exitCode: 1,
  });
});

it('the configuration applies to the default format, and is refused where bytes are printed', async () => {
  const config = await configFlag(await tempDir());
  expect((await shown(KEY, encrypted(PLAIN), config, '-w=simple')).stdout).toContain(
    'a: <hidden, 6 bytes>',
  );
  expect(await shown(KEY, encrypted(PLAIN), config, '-w=json')).toMatchObject({
    stderr: expect.stringContaining('cannot be used with -w json'),
    exitCode: 128,
  });
});

const BASE64 = SECRET.toString('base64');
const withProvider = (text: string) =>
  `kind: EncryptionConfiguration\nresources:\n- providers:\n  - ${text}\n`;

it('a key whose name looks like a number keeps its spelling', async () => {
  const path = join(await tempDir(), 'config.yaml');
  await writeFile(path, withProvider(`aescbc: {keys: [{name: 010, secret: ${BASE64}}]}`));
  const result = await shown(KEY, encrypted(PLAIN, '010'), `--encryption-provider-config=${path}`);
  expect(result).toMatchObject({ stdout: expect.stringContaining('kind: Secret'), exitCode: 0 });
});

it.each([
  [`secret: [${BASE64}`, /line \d is not YAML/],
  ['kind: Pod', /its kind is not EncryptionConfiguration/],
  ['kind: EncryptionConfiguration', /resources must be a list/],
  [withProvider('rot13: {}'), /providers\[0\] must have one of aescbc/],
  [withProvider(`aescbc: {keys: [{secret: ${BASE64}}]}`), /keys\[0\] needs a name and a secret/],
  [withProvider(`secretbox: {keys: [{name: a, secret: ${BASE64.slice(8)}}]}`), /must be 32 bytes/],
  ['#'.repeat(2 ** 20 + 1), /must not exceed 1 MiB/],
])('a bad configuration is refused without its secrets: %#', async (text, message) => {
  const path = join(await tempDir(), 'config.yaml');
  await writeFile(path, text);
  const { stdout, stderr, exitCode } = await shown(
    KEY,
    PLAIN,
    `--encryption-provider-config=${path}`,
  );
  expect(stderr).toMatch(message);
  expect(stderr).not.toContain(BASE64.slice(8));
  expect([stdout, exitCode]).toEqual(['', 1]);
});
