import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { beforeAll, describe, expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { Secret } from '../../../src/base/secret.js';
import { BackupDamage } from '../../../src/tools/archives/damage.js';
import { readManifest } from '../../../src/tools/backup/catalog.js';
import { type Manifest, ManifestError } from '../../../src/tools/backup/manifest.js';
import { verifyBackup } from '../../../src/tools/backup/restore/verify-backup.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
} from '../../../src/tools/encryption/encryption-keys.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { manifestFile } from '../../../src/tools/stores/file-names.js';
import { putFile } from '../../storage/wal/support.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { damage } from '../files/damage/damage.js';
import { snapshotImage, sourceOf, storeBackup } from './support.js';

/** Number of damaged backups in each test. */
const COUNT = scaled(60);
/** One in this many files is replaced by another backup's file instead of being damaged. */
const SWAPPED_ONE_IN = 5;
const NO_KEYS: DecryptionKeys = { identities: [], passphrase: undefined };

const random = seededRandom(SEED);
const fs = new MemoryFs();
const store = new DirectoryStore({ fs, clock: nodeClock, path: '/backups' });
const backups: Manifest[] = [];
const originals = new Map<string, Buffer>();
let keys: DecryptionKeys;
let wrongKeys: DecryptionKeys;

beforeAll(async () => {
  await store.prepare();
  const identity = await generateX25519Identity();
  keys = { identities: [new Secret(identity)], passphrase: new Secret('right') };
  wrongKeys = {
    identities: [new Secret(await generateX25519Identity())],
    passphrase: new Secret('wrong'),
  };
  const readers: readonly (EncryptionKeys | undefined)[] = [
    undefined,
    { recipients: [await identityToRecipient(identity)] },
    { passphrase: new Secret('right'), workFactor: 4 },
  ];
  for (const reader of readers) {
    // The second backup has the same data as the first, so both share one file.
    for (const count of [300, 300, 301]) backups.push(await backUp(count, reader));
  }
  for (const { name } of await store.list()) {
    originals.set(name, await contentOf(store.locate(name)));
  }
});

function backUp(count: number, reader: EncryptionKeys | undefined): Promise<Manifest> {
  const wallMillis = (): number => Date.UTC(2026, 0, 1 + backups.length);
  return storeBackup({
    fs,
    clock: { ...nodeClock, wallMillis },
    source: sourceOf(snapshotImage(count)),
    store,
    keys: reader,
    secret: Buffer.alloc(32),
    temporaryPath: newPartPath(store.locate('snapshot')),
  });
}

async function contentOf(path: string): Promise<Buffer> {
  const file = await fs.open(path, { read: true });
  return file.read(0, await file.size());
}

/**
 * Checks a backup and returns its snapshot, or the error. `backup restore` unpacks a backup with
 * the same function, so a backup that fails here is not restored either.
 */
async function check(
  backup: Manifest,
  decryption: DecryptionKeys,
  hasManifest = true,
): Promise<unknown> {
  const temporaryDirectory = '/temporary';
  await fs.removeTree(temporaryDirectory);
  await fs.makeDirectory(temporaryDirectory);
  try {
    const manifest = hasManifest ? await readManifest(store, backup.name) : undefined;
    const file = backup.file.name;
    await verifyBackup({ fs, store, file, manifest, keys: decryption, temporaryDirectory });
  } catch (error) {
    return error;
  }
  return contentOf(`${temporaryDirectory}/snapshot.db`);
}

function pick<T>(list: readonly T[]): T {
  return list[random.integer(list.length)] as T;
}

/** Damages a file of the store, or puts the file of another backup in its place. */
async function spoil(target: string): Promise<string> {
  const original = originals.get(target) ?? Buffer.alloc(0);
  const isSwapped = random.integer(SWAPPED_ONE_IN) === 0;
  const isManifest = target.endsWith('.json');
  const others = [...originals.keys()].filter((name) => name.endsWith('.json') === isManifest);
  const { kind, bytes } = isSwapped
    ? { kind: 'swapped', bytes: originals.get(pick(others)) ?? original }
    : damage(original, random);
  if (isHarmless(target, bytes, original)) return spoil(target);
  await putFile(fs, store.locate(target), bytes);
  return `${kind}: ${target}`;
}

/** Some damage changes nothing, or changes only spaces in the manifest. */
function isHarmless(target: string, damaged: Buffer, original: Buffer): boolean {
  if (damaged.equals(original)) return true;
  if (!target.endsWith('.json')) return false;
  try {
    return (
      JSON.stringify(JSON.parse(damaged.toString())) ===
      JSON.stringify(JSON.parse(original.toString()))
    );
  } catch {
    return false;
  }
}

async function repair(target: string): Promise<void> {
  await putFile(fs, store.locate(target), originals.get(target) ?? Buffer.alloc(0));
}

describe(`${COUNT} damaged backups`, () => {
  it('are reported as damaged, whether the decryption key is right, wrong or missing', async () => {
    const unnoticed: string[] = [];
    for (let count = 0; count < COUNT; count++) {
      const backup = pick(backups);
      const isManifest = random.integer(4) === 0;
      const target = isManifest ? manifestFile(backup.name) : backup.file.name;
      const what = await spoil(target);
      const { sha256 } = backup.file;
      const affected = isManifest ? [backup] : backups.filter(({ file }) => file.sha256 === sha256);
      for (const each of affected) {
        const result = await check(each, pick([keys, wrongKeys, NO_KEYS]));
        const isNamed = result instanceof BackupDamage || result instanceof ManifestError;
        if (!isNamed) unnoticed.push(`${what} in ${each.name}: ${result}`);
      }
      await repair(target);
    }
    expect(unnoticed).toEqual([]);
  });

  it('without a manifest are refused, or give the right snapshot', async () => {
    const snapshots = new Map<string, unknown>();
    for (const backup of backups) snapshots.set(backup.name, await check(backup, keys));
    const unnoticed: string[] = [];
    for (let count = 0; count < COUNT; count++) {
      const backup = pick(backups);
      const original = originals.get(backup.file.name) ?? Buffer.alloc(0);
      const { kind, bytes } = damage(original, random);
      await putFile(fs, store.locate(backup.file.name), bytes);
      const result = await check(backup, keys, false);
      const isRefused = result instanceof BackupDamage || result instanceof BackupKeyError;
      const isRight =
        Buffer.isBuffer(result) && result.equals(snapshots.get(backup.name) as Buffer);
      if (!isRefused && !isRight) unnoticed.push(`${kind} in ${backup.file.name}: ${result}`);
      await repair(backup.file.name);
    }
    expect(unnoticed).toEqual([]);
  });
});

it('distinguishes a wrong or missing key from damage', async () => {
  for (const backup of backups) {
    expect(await check(backup, keys)).toBeInstanceOf(Buffer);
    const isEncrypted = backup.file.encodings.includes('age');
    for (const others of [wrongKeys, NO_KEYS]) {
      const expected = isEncrypted ? BackupKeyError : Buffer;
      expect(await check(backup, others)).toBeInstanceOf(expected);
    }
  }
});
