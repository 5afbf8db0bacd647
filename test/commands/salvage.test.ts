import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { errnoError } from '../../src/base/platform/errno.js';
import type { Fs } from '../../src/base/platform/files/fs.js';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { Client } from '../../src/client/client.js';
import DbVerify from '../../src/commands/db/verify.js';
import Doctor from '../../src/commands/doctor.js';
import History from '../../src/commands/history.js';
import PickSurvivor from '../../src/commands/pick-survivor.js';
import Salvage from '../../src/commands/salvage.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import Verify from '../../src/commands/verify.js';
import WalVerify from '../../src/commands/wal/verify.js';
import { keptDirectoryName } from '../../src/member/repair/kept-files.js';
import { Compare, PutRequest, RequestOp } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { startEtcd } from '../../src/testing.js';
import { salvageMember } from '../../src/tools/salvage/salvage-member.js';
import {
  AGED_SERVERS,
  type AgedServer,
  type AgedShape,
  agedDirectory,
  copyAged,
  keysAt,
} from '../support/aged/aged-directory.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { hashOfFiles, keysIn, type SalvageJson, servedKeys } from '../tools/salvage/support.js';

const ETCD = AGED_SERVERS.findLast((server) => server !== 'etcdkit');

async function member(server: AgedServer, shape: AgedShape = 'purged') {
  const root = await tempDir();
  const aged = await copyAged(await agedDirectory(server, shape), root);
  const { dataDirectory: data, walDirectory: wal } = aged.members[0];
  const name = server === 'etcdkit' ? 'db.lmdb' : 'db';
  const databaseIn = (directory: string) => join(directory, 'member', 'snap', name);
  const [, older = ''] = aged.record.olderCopies.map((copy) => databaseIn(copy.directory));
  const segments = (await readdir(wal)).filter((each) => each.endsWith('.wal')).sort();
  const log = segments.map((each) => join(wal, each));
  const truth = keysAt(aged.record);
  return { aged, root, data, log, database: databaseIn(data), older, truth, to: join(root, 'new') };
}

async function salvage(...words: string[]): Promise<SalvageJson & { exitCode: number }> {
  const { stdout, stderr, exitCode } = await runCommand(Salvage, [...words, '-w=json']);
  if (stdout === '') throw new Error(stderr);
  return { ...JSON.parse(stdout), exitCode };
}

async function replaceIn(path: string, from: string, to: string): Promise<void> {
  const text = await readFile(path, 'latin1');
  expect(text).toContain(from);
  await writeFile(path, text.replaceAll(from, to), 'latin1');
}

async function exitCodes(data: string): Promise<number[]> {
  const codes: number[] = [];
  for (const command of [Doctor, Verify, PickSurvivor, WalVerify, DbVerify]) {
    codes.push((await runCommand(command, [data])).exitCode);
  }
  return codes;
}

describe.each(AGED_SERVERS)('a member of %s', (server) => {
  it('whose database is outdated is reported, and salvaged exactly', async () => {
    const { aged, root, data, database, older, truth, to } = await member(server);
    await cp(older, database);
    expect(await exitCodes(data)).toEqual([1, 1, 1, 1, 1]);
    expect((await runCommand(WalVerify, [join(data, 'member', 'wal')])).exitCode).toBe(0);
    for (const source of [data, join(data, 'member', 'wal')]) {
      const { stdout, stderr } = await runCommand(History, ['/app/config', source]);
      if (server === 'etcdkit' && source === data)
        expect(stderr).toContain(`etcdkit salvage ${data} --to`);
      else expect(stdout).toContain(truth.get('/app/config'));
    }
    // etcd's database is brought up to date. That of etcdkit counts as damaged.
    const restore = [data, `--data-dir=${join(root, 'restored')}`];
    const restored = await runCommand(SnapshotRestore, restore, { program: 'etcdkit' });
    if (server !== 'etcdkit') expect(await keysIn(join(root, 'restored'))).toEqual(truth);
    else expect(restored.stderr).toContain(`etcdkit salvage ${data}`);
    expect(restored.exitCode).toBe(server === 'etcdkit' ? 7 : 0);
    const { revision } = aged.record;
    const exact = { exitCode: 0, losses: [], exact_revision: revision, start_revision: revision };
    expect(await salvage(data, '--to', to)).toMatchObject(exact);
    const etcd = await startEtcd({ storage: { directory: to } });
    onTestFinished(() => etcd.stop());
    expect(await servedKeys(etcd.endpoint, aged.root)).toEqual(truth);
  });

  it('whose database is gone needs an older backup for the keys before its log', async () => {
    const { data, database, older, truth, to } = await member(server);
    await rm(database);
    const alone = await salvage(data, '--to', to);
    expect(alone).toMatchObject({ exitCode: 7, exact_revision: 0 });
    expect(alone.losses.map(({ id }) => id)).toEqual(['revisions', 'leases', 'authentication']);
    expect(await salvage(data, '--backup', older, '--to', `${to}.db`)).toMatchObject({
      exitCode: 0,
    });
    const restored = await runCommand(SnapshotRestore, [`${to}.db`, `--data-dir=${to}2`]);
    expect(restored).toMatchObject({ exitCode: 0, stderr: expect.not.stringContaining('salvage') });
    expect(await keysIn(`${to}2`)).toEqual(truth);
  });

  it('needs no old .snap file', async () => {
    const { data } = await member(server);
    const snap = join(data, 'member', 'snap');
    const [oldest = ''] = (await readdir(snap)).filter((name) => name.endsWith('.snap')).sort();
    await writeFile(join(snap, oldest), '');
    expect(await exitCodes(data)).toEqual([0, 0, 0, 0, 0]);
    expect((await runCommand(Doctor, [data])).stdout).toContain('does not need it to start');
  });

  it.each(['whole', 'purged'] as const)(
    'gets a changed value back from its %s log',
    async (shape) => {
      const { aged, data, database, truth, to } = await member(server, shape);
      const { key = '', value = '' } = aged.record.changes.at(-1) ?? {};
      await replaceIn(database, value, `${value.slice(0, -1)}!`);
      expect(await exitCodes(data)).toEqual([1, 1, 1, 0, 1]);
      const report = await salvage(data, '--to', to);
      expect(await keysIn(to)).toEqual(truth);
      if (shape === 'whole') expect(report.exact).toBe(true);
      if (!report.exact) expect(report.uncertain_keys).toContain(btoa(key));
    },
  );
});

it('a log that has lost its end is reported, and the result says so', async () => {
  const { aged, data, database, log, truth, to } = await member('etcdkit');
  await rm(log.at(-1) ?? '');
  expect((await runCommand(DbVerify, [database])).exitCode).toBe(0);
  expect(await exitCodes(data)).toEqual([1, 1, 1, 1, 1]);
  const { stdout, exitCode } = await runCommand(Salvage, [data, '--to', to]);
  expect(stdout).toContain(`writes after revision ${aged.record.revision} may be lost`);
  expect([exitCode, await keysIn(to)]).toEqual([7, truth]);
  const etcd = await startEtcd({ storage: { directory: to } });
  onTestFinished(() => etcd.stop());
  const { name: user, password } = aged.root;
  const client = new Client({ endpoints: [etcd.endpoint], user, password });
  onTestFinished(() => client.close());
  const past = client.kv.range({ key: '/app/config', revision: aged.record.revision });
  await expect(past).rejects.toThrow('compacted');
});

it('updates that depend on a revision go on behind lost entries', async () => {
  const root = await tempDir();
  const [data, to] = [join(root, 'data'), join(root, 'new')];
  const etcd = await startEtcd({ storage: { directory: data } });
  const client = new Client({ endpoints: [etcd.endpoint] });
  const update = async (key: string, value: string, read: number) => {
    const { header } = await client.kv.txn({
      compare: [
        Compare.create({
          key: Buffer.from(key),
          target: 2,
          targetUnion: { $case: 'modRevision', value: read },
        }),
      ],
      success: [
        RequestOp.create({
          request: {
            $case: 'requestPut',
            value: PutRequest.create({ key: Buffer.from(key), value: Buffer.from(value) }),
          },
        }),
      ],
    });
    return header?.revision ?? 0;
  };
  const first = await update('/a', 'first', 0);
  const second = await update('/a', 'in-the-hole', first);
  const created = await update('/b', 'created', 0);
  const third = await update('/a', 'third', second);
  await update('/a', 'stale', second);
  await update('/b', 'updated', created);
  await update('/a', 'fourth', third);
  await update('/a', 'stale', third);
  await update('/b', 'stale', 0);
  client.close();
  await etcd.stop();
  await rm(join(data, 'member', 'snap', 'db.lmdb'));
  await replaceIn(
    join(data, 'member/wal/0000000000000000-0000000000000000.wal'),
    'in-the-hole',
    'IN-THE-HOLE',
  );
  const report = await salvage(data, '--to', to);
  expect(report).toMatchObject({ exitCode: 7, exact_revision: first });
  expect(report.uncertain_keys.map(atob)).toEqual(['/a', '/b']);
  expect(Object.fromEntries(await keysIn(to))).toEqual({ '/a': 'fourth', '/b': 'updated' });
});

it('a member of a cluster is first pointed to its peers', async () => {
  const { data, truth, to } = await member(ETCD ?? 'etcdkit', 'cluster');
  const { stdout, exitCode } = await runCommand(Salvage, [data, '--to', to]);
  expect(stdout).toMatch(
    /^This member is in a cluster with m[12] and m[12]\. .*replace this member/,
  );
  expect([exitCode, await keysIn(to)]).toEqual([7, truth]);
  const { stdout: verdict } = await runCommand(Doctor, [to]);
  expect(verdict).toMatch(/^No problem found in .* such as those for TLS\.\n/);
});

describe.skipIf(ETCD === undefined)("etcd's database", () => {
  it.each([
    ['authUsers', 'authUsesr'],
    ['consistent_index', 'consistent_indey'],
  ])('is not called sound if the name %s is damaged', async (name, wrong) => {
    const { data, database, truth, to } = await member(ETCD ?? 'etcdkit');
    await replaceIn(database, name, wrong);
    expect((await runCommand(Doctor, [data])).stdout).toContain('is damaged');
    expect(await salvage(data, '--to', to)).toMatchObject({ exitCode: 7 });
    expect(await keysIn(to)).toEqual(truth);
  });
});

it('the files that a recovered member has kept get no advice', async () => {
  const { root, data, log } = await member('etcdkit');
  await rm(log.at(-1) ?? '');
  const kept = join(root, keptDirectoryName(Date.now()));
  await cp(data, kept, { recursive: true });
  const { stdout, exitCode } = await runCommand(Doctor, [kept]);
  expect([exitCode, stdout]).toEqual([0, expect.stringMatching(/^Note: .* is the copy of .*\n$/)]);
});

it('wal verify takes a single file', async () => {
  const { log } = await member('etcdkit');
  const { stdout, exitCode } = await runCommand(WalVerify, [log.at(-1) ?? '']);
  expect([exitCode, stdout]).toEqual([
    0,
    expect.stringContaining(`${basename(log.at(-1) ?? '')}: sound`),
  ]);
});

describe('bad input gets one clear line, and changes nothing', () => {
  async function expectRefusal(root: string, words: string[], exitCode: number, text: string) {
    const before = await hashOfFiles(root);
    const result = await runCommand(Salvage, words);
    expect(result).toMatchObject({ exitCode, stdout: '', stderr: expect.stringContaining(text) });
    expect(await hashOfFiles(root)).toBe(before);
  }

  it('for wrong paths', async () => {
    const { root, data, to } = await member('etcdkit');
    await expectRefusal(root, [data], 128, 'requires --to');
    await expectRefusal(root, [root, '--to', to], 128, 'is not the data directory of a member');
    await expectRefusal(root, [data, '--to', join(data, 'new')], 128, 'never changed');
    await expectRefusal(root, [data, '--to', to, '--wal-dir', to], 128, 'no such directory');
    await expectRefusal(root, [data, '--to', root], 1, 'not empty');
  });

  it('for a directory in use', async () => {
    const { data, to } = await member('etcdkit');
    const etcd = await startEtcd({ storage: { directory: data } });
    onTestFinished(() => etcd.stop());
    const { stderr, exitCode } = await runCommand(Salvage, [data, '--to', to]);
    expect([exitCode, stderr, existsSync(to)]).toEqual([
      1,
      expect.stringContaining('is using'),
      false,
    ]);
  });

  it.each([
    ['empty files', Buffer.alloc(0)],
    ['foreign files', Buffer.from('no database and no log\n'.repeat(1000))],
    [
      'a length of gigabytes',
      Buffer.concat([Buffer.from('000000c000000000', 'hex'), Buffer.alloc(9000, 1)]),
    ],
  ])('for %s', async (_, bytes) => {
    const root = await tempDir();
    const data = join(root, 'data');
    for (const part of ['wal', 'snap'])
      await mkdir(join(data, 'member', part), { recursive: true });
    const files = [
      'wal/0000000000000000-0000000000000000.wal',
      'snap/db',
      'snap/0000000000000002-0000000000000009.snap',
    ];
    for (const file of files) await writeFile(join(data, 'member', file), bytes);
    expect(await exitCodes(data)).toEqual([1, 1, 1, 1, 1]);
    await expectRefusal(root, [data, '--to', join(root, 'new')], 1, 'nothing can be salvaged');
  });

  it('for the database or backup of another cluster', async () => {
    const { root, data, database, truth, to } = await member('etcdkit', 'whole');
    const other = await member('etcdkit');
    await expectRefusal(root, [data, '--to', to, '--backup', other.database], 3, 'another cluster');
    await cp(other.database, database);
    expect((await runCommand(Doctor, [data])).stdout).toContain('belongs to another cluster');
    expect(await salvage(data, '--to', to)).toMatchObject({ exitCode: 0 });
    expect(await keysIn(to)).toEqual(truth);
  });

  it('for a full disk', async () => {
    const { root, data, to } = await member('etcdkit');
    const before = await hashOfFiles(root);
    const open: Fs['open'] = (path, options) =>
      options.write && basename(path) === 'db'
        ? Promise.reject(errnoError('ENOSPC', 'open', path))
        : nodeFs.open(path, options);
    const fs: Fs = Object.assign(Object.create(nodeFs), { open });
    const salvaging = salvageMember({ fs, dataDirectory: data, to, format: 'etcd' });
    await expect(salvaging).rejects.toThrow('no space left on device');
    const small: Fs = Object.assign(Object.create(nodeFs), { availableBytes: async () => 1000 });
    const refused = salvageMember({ fs: small, dataDirectory: data, to, format: 'etcd' });
    await expect(refused).rejects.toThrow('is too full');
    expect(await hashOfFiles(root)).toBe(before);
  });
});
