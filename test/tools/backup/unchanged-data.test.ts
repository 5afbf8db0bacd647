import { createHash } from 'node:crypto';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { beforeEach, describe, expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeRandom } from '../../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { machineSecret } from '../../../src/tools/backup/encryption/machine-secret.js';
import type { Manifest } from '../../../src/tools/backup/manifest.js';
import { verifyBackup } from '../../../src/tools/backup/restore/verify-backup.js';
import type { EncryptionKeys } from '../../../src/tools/encryption/encryption-keys.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { putFile } from '../../storage/wal/support.js';
import { bboltImage, keyRow } from '../files/support.js';
import { sourceOf, storeBackup } from './support.js';

type Buckets = Parameters<typeof bboltImage>[0];

const KEYS = [keyRow({ main: 2, key: 'a', value: '1' }), keyRow({ main: 3, key: 'b', value: '2' })];

let fs: MemoryFs;
let store: DirectoryStore;
let wallMillis = Date.UTC(2026, 0, 31);

beforeEach(async () => {
  fs = new MemoryFs();
  store = new DirectoryStore({ fs, clock: nodeClock, path: '/backups' });
  await store.prepare();
});

function logPosition(index: number): Buckets[string] {
  const value = Buffer.alloc(8);
  value.writeBigUInt64BE(BigInt(index));
  return [[Buffer.from('consistent_index'), value]];
}

function backUp(
  buckets: Buckets,
  options: { readonly keys?: EncryptionKeys; readonly secret?: Uint8Array } = {},
): Promise<Manifest> {
  const image = bboltImage({ meta: [], ...buckets });
  const snapshot = Buffer.concat([image, createHash('sha256').update(image).digest()]);
  const clock = { ...nodeClock, wallMillis: () => wallMillis++ };
  const temporaryPath = newPartPath(store.locate('snapshot'));
  return storeBackup({ fs, clock, source: sourceOf(snapshot), store, temporaryPath, ...options });
}

async function check(manifest: Manifest): Promise<void> {
  const temporaryDirectory = `/check-${manifest.name}`;
  await fs.makeDirectory(temporaryDirectory);
  await verifyBackup({ fs, store, file: manifest.file.name, manifest, temporaryDirectory });
}

describe('the file of a backup', () => {
  it('is shared with the latest backup if the data is unchanged, and survives the removal of that backup', async () => {
    const first = await backUp({ key: KEYS, meta: logPosition(10) });
    const second = await backUp({ key: KEYS, meta: logPosition(20) });
    // The file has the log position of the first backup.
    expect(second.file.sha256).toBe(first.file.sha256);
    expect(second.raftIndex).toBe(10);
    await store.removeBackup(first.name);
    await check(second);
  });

  it.each<[string, Buckets]>([
    ['value', { key: [...KEYS, keyRow({ main: 4, key: 'b', value: '3' })] }],
    ['lease', { key: KEYS, lease: [[Buffer.alloc(8, 1), Buffer.of(8, 1, 16, 60)]] }],
    ['user', { key: KEYS, authUsers: [[Buffer.from('root'), Buffer.from('x')]] }],
    ['member', { key: KEYS, members: [[Buffer.from('a'), Buffer.from('{}')]] }],
  ])('is not shared if a %s changed', async (_what, changed) => {
    const first = await backUp({ key: KEYS });
    const second = await backUp(changed);
    expect(second.content).not.toBe(first.content);
    expect(second.file.sha256).not.toBe(first.file.sha256);
  });

  it('is not shared if the file of the latest backup is damaged', async () => {
    const first = await backUp({ key: KEYS });
    await putFile(fs, store.locate(first.file.name), Buffer.alloc(first.file.bytes));
    await check(await backUp({ key: KEYS }));
  });
});

describe('an encrypted backup of unchanged data', () => {
  it('is recognized as unchanged only with the same machine secret', async () => {
    const recipients = [await identityToRecipient(await generateX25519Identity())];
    const secret = await machineSecret(fs, nodeRandom, '/home/state/secret');
    expect(await machineSecret(fs, nodeRandom, '/home/state/secret')).toEqual(secret);
    const other = await machineSecret(fs, nodeRandom, '/other/secret');
    if (secret === undefined || other === undefined) throw new Error('there is no secret');
    const plain = await backUp({ key: KEYS });
    const first = await backUp({ key: KEYS }, { keys: { recipients }, secret });
    const same = await backUp({ key: KEYS }, { keys: { recipients }, secret });
    expect(same.file.sha256).toBe(first.file.sha256);
    const differing = [
      plain,
      same,
      await backUp({ key: KEYS }, { keys: { recipients }, secret: other }),
      await backUp({ key: KEYS }, { keys: { recipients } }),
      await backUp({ key: KEYS }, { keys: { recipients: [...recipients, ...recipients] }, secret }),
    ];
    expect(new Set(differing.map(({ file }) => file.sha256)).size).toBe(differing.length);
    expect(new Set(differing.map(({ content }) => content)).size).toBe(differing.length);
  });
});
