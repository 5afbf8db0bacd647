import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import SnapshotSave from '../../../src/commands/snapshot/save.js';
import Verify from '../../../src/commands/verify.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import { startEtcd } from '../../../src/testing.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { ONLY_ORIGIN } from '../time/support.js';

const KEY = '/registry/configmaps/shop/account';
const object = (data: string) =>
  JSON.stringify({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'account', namespace: 'shop', uid: 'u' },
    data: { data },
  });

let temporary: TempDir;
let target: Awaited<ReturnType<typeof startEtcd>>;
let client: Client;
const at = (...names: string[]) => join(temporary.path, ...names);
const databaseOf = (name: string) => at(name, 'member', 'snap', 'db.lmdb');

/** Calls `damage` for each place of the newest value. */
async function damaged(from: string, to: string, damage: (bytes: Buffer, offset: number) => void) {
  const bytes = await readFile(from);
  const next = (start: number) => bytes.indexOf('NEWVALUE', start);
  expect(next(0)).toBeGreaterThan(0);
  for (let offset = next(0); offset >= 0; offset = next(offset + 1)) damage(bytes, offset);
  await writeFile(to, bytes);
}
const flip = (bytes: Buffer, offset: number) => bytes.write('M', offset);
const zero = (bytes: Buffer, offset: number) => bytes.fill(0, offset & ~4095, (offset | 4095) + 1);

beforeAll(async () => {
  temporary = await makeTempDir();
  const etcd = await startEtcd({ storage: { directory: at('sound') } });
  const writer = new Client({ endpoints: [etcd.endpoint] });
  await writer.put(KEY, object('OLDVALUE'));
  for (let index = 0; index < 200; index++) {
    await writer.put(`/k/${index}`, 'x'.repeat(300));
    if (index === 100) await writer.put(KEY, object('NEWVALUE'));
  }
  writer.close();
  await runCommand(SnapshotSave, [`--endpoints=${etcd.endpoint}`, at('sound.db')]);
  await etcd.stop();
  await damaged(at('sound.db'), at('flipped.db'), flip);
  const whole = await readFile(at('sound.db'));
  await writeFile(at('cut.db'), whole.subarray(0, whole.length >> 1));
  for (const [name, damage] of Object.entries({ flipped: flip, zeroed: zero })) {
    await cp(at('sound'), at(name), { recursive: true });
    await damaged(databaseOf(name), databaseOf(name), damage);
  }
  target = await startEtcd();
  client = new Client({ endpoints: [target.endpoint] });
  await client.put('/k/healthy', '1');
});

afterAll(async () => {
  client.close();
  await target.stop();
  await temporary.remove();
});

describe.each([
  [['--all-keys', '--overwrite', '--delete-created']],
  [['--prefix=/k/', '--dry-run']],
  [['--namespace=shop', '--settle=0s']],
])('backup restore --to %j', (flags) => {
  it.each(['flipped.db', 'cut.db', 'flipped', 'zeroed'])('refuses %s', async (name) => {
    const file = name.endsWith('.db') ? at(name) : databaseOf(name);
    const before = await client.kv.range({ key: Buffer.from('/k/healthy') });
    const result = await runCommand(BackupRestore, [file, `--to=${target.endpoint}`, ...flags]);
    expect(result).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(`${file} is damaged`),
    });
    const after = await client.kv.range({ key: Buffer.from('/k/healthy') });
    expect(after.header?.revision).toBe(before.header?.revision);
  });
});

it('backup restore --to accepts sound files, also without a hash', async () => {
  await writeFile(at('hashless.db'), (await readFile(at('sound.db'))).subarray(0, -32));
  for (const file of [at('sound.db'), at('hashless.db'), databaseOf('sound')]) {
    await client.delete('/k/199');
    const argv = [file, `--to=${target.endpoint}`, '--prefix=/k/199'];
    expect(await runCommand(BackupRestore, argv)).toMatchObject({
      exitCode: 0,
      stderr: ONLY_ORIGIN,
    });
    expect((await client.get('/k/199'))?.value.toString()).toBe('x'.repeat(300));
  }
});

describe.each(['flipped', 'zeroed'])('a data directory with a %s database', (name) => {
  it('is not the best survivor', async () => {
    const pick = async (directory: string) =>
      JSON.parse((await runCommand(PickSurvivor, [at(directory), '-w=json'])).stdout);
    const { best, members } = await pick(name);
    expect([best, members]).toMatchObject([
      undefined,
      [{ problem: expect.stringContaining('its database is damaged') }],
    ]);
    expect((await pick('sound')).best).toBe(at('sound'));
  });

  it('maps revisions to log entries as the sound one does, because its log is whole', async () => {
    const grep = (directory: string) => runCommand(WalGrep, [at(directory), '--start-rev=100']);
    const { exitCode, stdout } = await grep(name);
    expect(stdout).toContain('revision 100\n');
    expect([exitCode, stdout]).toEqual([0, (await grep('sound')).stdout]);
  });

  it('does not pass verify', async () => {
    const { exitCode, stdout, stderr } = await runCommand(Verify, [at(name)]);
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining('the database is damaged')]);
    expect(stdout).not.toContain('are consistent');
  });
});
