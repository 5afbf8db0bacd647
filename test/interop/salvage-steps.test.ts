import { execFileSync } from 'node:child_process';
import { chown, cp, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import PickSurvivor from '../../src/commands/pick-survivor.js';
import Salvage from '../../src/commands/salvage.js';
import WalGrep from '../../src/commands/wal/grep.js';
import { AGED_SERVERS, agedDirectory, copyAged } from '../support/aged/aged-directory.js';
import { startAgedMember } from '../support/aged/aged-member.js';
import { keysAt } from '../support/aged/record.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { hasRealEtcd, realRelease } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { Followers } from '../tools/backup/window/followers.js';
import { writeMember } from '../tools/replay/written-member.js';
import { hashOfFiles, keysIn, servedKeys } from '../tools/salvage/support.js';

const NOBODY = 65534;
const isRoot = process.geteuid?.() === 0;
const sh = (command: string) => execFileSync('sh', ['-c', command], { stdio: 'pipe' }).toString();
const json = async (command: Parameters<typeof runCommand>[0], ...words: string[]) =>
  JSON.parse((await runCommand(command, [...words, '-w=json'])).stdout);

it.each(AGED_SERVERS.filter((server) => server !== 'etcdkit'))(
  'the printed step lets %s serve from its old directories, and keeps the original',
  async (server) => {
    const aged = await copyAged(await agedDirectory(server, 'wal-dir'), await tempDir());
    const { dataDirectory: data, walDirectory: wal } = aged.members[0];
    await writeFile(join(data, 'config'), '');
    if (isRoot) sh(`chown -R ${NOBODY} ${data} ${wal}`);
    const inodes = () => Promise.all([data, wal].map(async (path) => (await stat(path)).ino));
    const before = [await hashOfFiles(join(data, 'member', 'snap'), wal), await inodes()];
    const { install_command } = await json(Salvage, data, '--wal-dir', wal, '--to', `${data} new`);
    sh(install_command);
    expect(() => sh(install_command)).toThrow();
    const kept = ['snap', 'wal'].map((name) => join(data, 'before-repair', 'member', name));
    expect([await hashOfFiles(...kept), await inodes()]).toEqual(before);
    expect(sh(`find ${data}/config ${data}/member ${wal} ! -user ${(await stat(data)).uid}`)).toBe(
      '',
    );
    const member = await startAgedMember(aged);
    onTestFinished(() => member.stop());
    expect(await servedKeys(member.endpoint, aged.root)).toEqual(keysAt(aged.record));
  },
);

it.each(['../etcd.wal', 'member/wal'])('the printed step works with a log in %s', async (place) => {
  const { path } = await writeMember(['put /a a']);
  const wal = join(path, place);
  await rename(join(path, 'member', 'wal'), wal);
  const before = await hashOfFiles(wal);
  sh((await json(Salvage, path, '--wal-dir', wal, '--to', `${path}.new`)).install_command);
  expect(await hashOfFiles(join(path, 'before-repair', 'member', 'wal'))).toBe(before);
  expect(await json(Doctor, path, '--wal-dir', wal)).toMatchObject({ healthy: true });
});

it('the printed step syncs after its last move, which may have been a copy', async () => {
  const { path } = await writeMember(['put /a a']);
  const wal = `${path}-log`;
  await rename(join(path, 'member', 'wal'), wal);
  const { install_command } = await json(Salvage, path, '--wal-dir', wal, '--to', `${path}.new`);
  const atSync = sh(`sync() { ls ${path}/member/snap ${wal}; }; ${install_command}`);
  expect(atSync).toContain('.snap\n');
  expect(atSync).toBe(sh(`ls ${path}/member/snap ${wal}`));
});

it('the printed step stops if the old log cannot be moved', async () => {
  const { path, log } = await writeMember(['put /a a', 'put /b b'], { logFrom: 11 });
  const wal = `${path}-log`;
  // A directory takes the place to which the file would move.
  sh(`mv ${path}/member/wal ${wal} && mkdir -p ${log}`);
  const before = await hashOfFiles(wal);
  const { install_command } = await json(Salvage, path, '--wal-dir', wal, '--to', `${path}.new`);
  expect(() => sh(install_command)).toThrow();
  expect(await hashOfFiles(wal)).toBe(before);
});

it.skipIf(!hasRealEtcd)('the store of a follower serves as a backup', async () => {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  const put = (key: string) => etcd.ctl(['put', key, 'v', ...PATIENT_FLAGS]);
  const root = await tempDir();
  const [store, copy] = [join(root, 'store'), join(root, 'copy')];
  const followers = new Followers(store);
  put('/full');
  const running = await followers.start(etcd.endpoint);
  await followers.wait();
  await cp(join(etcd.dataDir, 'member', 'wal'), join(copy, 'member', 'wal'), {
    recursive: true,
    filter: (path) => !path.endsWith('.tmp'),
  });
  put('/stored');
  await followers.stored(3);
  await running.stop();
  put('/logged');
  await etcd.terminate();
  await rm(join(etcd.dataDir, 'member', 'snap', 'db'));
  const salvage = async (from: string) =>
    json(Salvage, from, '--backup', store, '--to', join(await tempDir(), 'new'));
  expect(await salvage(etcd.dataDir)).toMatchObject({ verdict: 'proved', revision: 4, keys: 3 });
  expect(await salvage(copy)).toMatchObject({
    revision: 3,
    keys: 2,
    losses: expect.arrayContaining([
      { id: 'later-writes', text: expect.stringContaining('changes that the log lacks') },
    ]),
  });
  await rm(join(copy, 'member', 'wal'), { recursive: true });
  expect(await salvage(copy)).toMatchObject({ verdict: 'incomplete', revision: 3, keys: 2 });
});

it.skipIf(!hasRealEtcd)('a damaged password comes back from the log', async () => {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  etcd.ctl(['user', 'add', 'root:pw', ...PATIENT_FLAGS]);
  etcd.ctl(['user', 'add', 'certified', '--no-password', ...PATIENT_FLAGS]);
  await etcd.terminate();
  expect(await json(Doctor, etcd.dataDir)).toMatchObject({ healthy: true });
  const database = (directory: string) => join(directory, 'member', 'snap', 'db');
  const bytes = await readFile(database(etcd.dataDir), 'latin1');
  const [hash = ''] = /(?<=\$2a\$04\$).{53}/.exec(bytes) ?? [];
  await writeFile(database(etcd.dataDir), bytes.replaceAll(hash, 'x'.repeat(53)), 'latin1');
  const to = join(await tempDir(), 'new');
  expect(await json(Salvage, etcd.dataDir, '--to', to)).toMatchObject({
    verdict: 'proved',
    faults: [expect.stringContaining('passwords')],
  });
  expect((await readFile(database(to))).includes(hash)).toBe(true);
});

it.skipIf(!isRoot)('the doctor finds a database that belongs to another user', async () => {
  const { path, database } = await writeMember(['put /a a']);
  sh(`chown -R ${NOBODY}:${NOBODY} ${path}`);
  await chown(database, 0, 0);
  const { verdicts } = await json(Doctor, path);
  expect(verdicts).toMatchObject([{ id: 'wrong-owner' }]);
  sh(verdicts[0].next[0].command);
  expect(await json(Doctor, path)).toMatchObject({ healthy: true });
});

it.skipIf(!hasRealEtcd)('the advice of pick-survivor leaves a directory for etcd', async () => {
  const { path } = await writeMember(['put /a a', 'put /b b'], { voters: 3, commit: 11 });
  const { command } = await json(PickSurvivor, path);
  expect(command).toBe(`etcdkit salvage ${path} --to ${path}.new`);
  sh((await json(Salvage, ...command.split(' ').slice(2))).install_command);
  const etcd = await startRealEtcd({ dataDir: path });
  onTestFinished(() => etcd.kill());
  expect([...(await servedKeys(etcd.endpoint, undefined)).keys()]).toEqual(['/a', '/b']);
});

it('a single survivor is not said to lack writes, which only its peers could show', async () => {
  const { path } = await writeMember(['put /a a'], { voters: 3 });
  const { stdout, exitCode } = await runCommand(Salvage, [path, '--to', `${path}.new`]);
  expect(stdout).toContain('Data is or may be lost.');
  expect(stdout).toContain('Losses: other members of the cluster may have writes');
  expect(exitCode).toBe(7);
});

it.skipIf(realRelease(4) === undefined)(
  'a transaction that only old releases permit, and v2 keys, are named',
  async () => {
    const etcd = await startRealEtcd({
      release: realRelease(4),
      flags: ['--enable-v2'],
    });
    onTestFinished(() => etcd.stop());
    const ctl = (line: string, input?: string) =>
      etcd.ctl([...line.split(' '), ...PATIENT_FLAGS], input).toString();
    await fetch(`http://${etcd.endpoint}/v2/keys/network?value=overlay`, { method: 'PUT' });
    const [, lease] = ctl('lease grant 3600').split(' ');
    ctl(`put /jobs/owner x --lease=${lease}`);
    for (const name of ['app', 'root']) {
      for (const line of [
        `role add ${name}`,
        `user add ${name}:pw`,
        `user grant-role ${name} ${name}`,
      ])
        ctl(line);
    }
    ctl('role grant-permission app readwrite /app/ --prefix');
    ctl('auth enable');
    ctl('--user app:pw txn', `\nput /app/worker busy --lease=${lease}\n\n\n`);
    await etcd.terminate();
    const outcome = async () =>
      (await runCommand(WalGrep, [etcd.dataDir, '--key=/app/worker'])).stdout;
    expect(await json(Doctor, etcd.dataDir)).toMatchObject({ healthy: true });
    expect(await outcome()).toContain('applied');
    await rm(join(etcd.dataDir, 'member', 'snap', 'db'));
    expect(await outcome()).toContain('unknown');
    const to = join(await tempDir(), 'new');
    expect(await json(Salvage, etcd.dataDir, '--to', to)).toMatchObject({
      losses: [{ id: 'entries' }, { id: 'v2-store' }],
      uncertain_keys: [btoa('/app/worker')],
    });
    expect((await keysIn(to)).get('/app/worker')).toBe('busy');
  },
);
