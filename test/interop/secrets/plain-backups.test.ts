import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { amendManifest } from '../../../src/tools/backup/catalog.js';
import { makeBackup } from '../../../src/tools/library/backups.js';
import { openStoreForWriting } from '../../../src/tools/stores/open-store.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

async function kit(argv: readonly string[], environment: Record<string, string> = {}) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv, { environment });
  return { stdout: stdout.toString('latin1'), stderr: String(stderr), exitCode };
}

const plainFiles = async (store: string) =>
  (await readdir(store)).filter((name) => /\.(gz|zst)$/.test(name));

describe.skipIf(!hasRealEtcd)('a store of encrypted backups', () => {
  let etcd: RealEtcd;
  let identity: string;
  let recipient: string;
  beforeAll(async () => {
    etcd = await startRealEtcd();
    etcd.ctl(['put', '/registry/secrets/shop/db', 'hunter2']);
    identity = await generateX25519Identity();
    recipient = await identityToRecipient(identity);
  });
  afterAll(() => etcd.stop());

  const access = () => [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
  const backUp = (store: string, ...flags: string[]) =>
    kit(['backup', 'run', `--to=${store}`, ...access(), ...flags]);

  async function encryptedStore(): Promise<string> {
    const store = await tempDir();
    expect((await backUp(store, `--recipient=${recipient}`)).exitCode).toBe(0);
    return store;
  }

  it('refuses each command that has no key', async () => {
    const store = await encryptedStore();
    const snapshot = join(await tempDir(), 'snapshot.db');
    etcd.ctl(['snapshot', 'save', snapshot]);
    const before = await readdir(store);
    for (const argv of [
      ['run', ...access()],
      ['run', '--compression=zstd', '--tag=upgrade', ...access()],
      ['run', '--schedule=0 3 * * *', ...access()],
      ['run', `--from=${snapshot}`],
      ['follow', ...access()],
    ]) {
      expect(await kit(['backup', ...argv, `--to=${store}`]), argv.join(' ')).toMatchObject({
        exitCode: 128,
        stderr: expect.stringMatching(/the store is encrypted.*--without-encryption/s),
      });
    }
    expect(await readdir(store)).toEqual(before);
  });

  it('refuses although the manifests are damaged', async () => {
    const store = await encryptedStore();
    for (const name of await readdir(store))
      if (name.endsWith('.json')) await writeFile(join(store, name), '{');
    expect([(await backUp(store)).exitCode, await plainFiles(store)]).toEqual([128, []]);
  });

  it("is also one that has only a script's encrypted snapshots", async () => {
    const store = await tempDir();
    await writeFile(join(store, 'monday.db.gz.age'), '');
    expect([(await backUp(store)).exitCode, await plainFiles(store)]).toEqual([128, []]);
  });

  it('goes back to plain text with the flag, and then needs it no more', async () => {
    const store = await encryptedStore();
    const argv = ['backup', 'run', `--to=${store}`, ...access(), '--without-encryption'];
    expect((await kit([...argv, `--recipient=${recipient}`])).exitCode).toBe(128);
    const environment = { ETCDKIT_BACKUP_PASSPHRASE: 'unused' };
    expect(await kit(argv, environment)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await backUp(store)).toMatchObject({ exitCode: 0, stderr: '' });
    expect(await plainFiles(store)).toHaveLength(2);
  });

  it('stays one after a plain backup of 0.2.0, which nobody may have asked for', async () => {
    const store = await encryptedStore();
    await backUp(store, '--without-encryption');
    const name = `${(await plainFiles(store))[0]}`.replace('.db.zst', '');
    await amendManifest(await openStoreForWriting(store), name, { createdBy: 'etcdkit 0.2.0' });
    expect((await backUp(store)).exitCode).toBe(128);
    expect((await backUp(store, '--without-encryption')).exitCode).toBe(0);
    expect((await backUp(store)).exitCode).toBe(0);
  });

  it('is not begun in plain text by a key under a wrong name', async () => {
    const store = await tempDir();
    const argv = ['backup', 'run', `--to=${store}`, ...access()];
    for (const name of ['ETCD_BACKUP_PASSPHRASE', 'ETCDKIT_BACKUP_PASSPHRAZE']) {
      const { exitCode, stderr } = await kit(argv, { [name]: 'hunter2' });
      expect([exitCode, stderr.includes(name), stderr.includes('hunter2')]).toEqual([
        128,
        true,
        false,
      ]);
    }
    const misnamed = { recipient } as never;
    await expect(makeBackup({ endpoints: [etcd.endpoint] }, store, misnamed)).rejects.toThrow(
      'makeBackup has no option "recipient"; did you mean "recipients"?',
    );
    expect(await readdir(store)).toEqual([]);
    const ofScript = { ETCD_BACKUP_DIR: store, ETCD_BACKUP_PASSWORD: 'of a login' };
    expect((await kit(argv, ofScript)).exitCode).toBe(0);
    const shared = { recipients: [recipient], identities: [identity] };
    await makeBackup({ endpoints: [etcd.endpoint] }, await tempDir(), shared);
    const withKey = [...argv, `--recipient=${recipient}`];
    expect((await kit(withKey, { ETCD_BACKUP_PASSPHRASE: 'other' })).exitCode).toBe(0);
  });

  it('is not one in which only another file is encrypted', async () => {
    const store = await tempDir();
    await writeFile(join(store, 'notes.txt.age'), '');
    expect(await backUp(store)).toMatchObject({ exitCode: 0, stderr: '' });
  });

  it('refuses the library too, which takes no undefined option for a wish', async () => {
    const [store, empty] = [await encryptedStore(), await tempDir()];
    const cluster = { endpoints: [etcd.endpoint] };
    const refusal = { kind: 'invalid-argument', message: expect.stringMatching(/withoutEncryp/) };
    await expect(makeBackup(cluster, store)).rejects.toMatchObject(refusal);
    for (const options of [{ passphrase: undefined }, { recipients: undefined }])
      await expect(makeBackup(cluster, empty, options)).rejects.toMatchObject(refusal);
    expect([await plainFiles(store), await readdir(empty)]).toEqual([[], []]);
    await makeBackup(cluster, store, { recipients: [recipient], passphrase: undefined });
    await makeBackup(cluster, store, { passphrase: undefined, withoutEncryption: true });
    expect(await plainFiles(store)).toHaveLength(1);
  });

  it("is made by a context's key, wherever the backup goes", async () => {
    const home = await tempDir();
    const [key, other, plain] = [join(home, 'key'), join(home, 'other'), join(home, 'plain')];
    await writeFile(key, identity);
    await mkdir(join(home, 'own'));
    const run = (...argv: string[]) => kit(argv, { HOME: home });
    const settings = [`--endpoints=${etcd.endpoint}`, `--backups=${join(home, 'own')}`];
    await run('context', 'set', 'prod', ...settings, `--identity=${key}`);
    const line = ['backup', 'run', '--context=prod', PATIENT_COMMAND];
    expect((await run(...line, `--to=${other}`)).exitCode).toBe(0);
    expect(await plainFiles(other)).toEqual([]);
    expect((await run('backup', 'verify', other, `--identity=${key}`)).exitCode).toBe(0);
    expect((await run(...line, '--to=-')).stdout).toMatch(/^age-encryption.org/);
    expect((await run(...line, '--to=-', '--without-encryption')).stdout).toMatch(/^\(\xb5\/\xfd/);
    await run(...line, `--to=${plain}`, '--without-encryption');
    expect(await plainFiles(plain)).toHaveLength(1);
  });
});
