import { cp, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import type { Client } from '../../../src/client/client.js';
import Doctor from '../../../src/commands/doctor.js';
import Get from '../../../src/commands/get.js';
import SnapshotDiff from '../../../src/commands/snapshot/diff.js';
import Verify from '../../../src/commands/verify.js';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { FINGERPRINT_KEY } from '../../../src/storage/entry-fingerprint.js';
import { LogLines } from '../../member/bootstrap/take-over.js';
import { hasRealEtcd } from '../../support/real-programs.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { Machine, put, putInTxn, readKeys } from './machine.js';

const OWN = { program: 'etcdkit' } as const;
const sets =
  (value: string, write = put) =>
  (client: Client) =>
    write(client, 'k', value);
const get = ({ data }: Machine, ...flags: string[]) =>
  runCommand(Get, ['k', '--print-value-only', `--from=${data}`, ...flags], OWN);
const verify = ({ data }: Machine) => runCommand(Verify, [data], OWN);
const doctor = ({ data }: Machine) => runCommand(Doctor, [data], OWN);

/** Leaves the database as an earlier release would have written it. */
async function removeFingerprint({ snap }: Machine): Promise<void> {
  const backend = await LmdbBackend.open({ fs: nodeFs, clock: nodeClock, directory: snap });
  backend.delete('meta', FINGERPRINT_KEY);
  await backend.close();
}

/** Migrates, and goes back by copying etcd's saved directory over the present one. */
async function rolledBack(attempt: (client: Client) => Promise<unknown>): Promise<Machine> {
  const machine = new Machine(await tempDir());
  await machine.etcd(sets('before'));
  const saved = machine.save();
  await machine.etcdkit(attempt);
  machine.copyOver(saved);
  return machine;
}

describe.skipIf(!hasRealEtcd)('a directory with files of two runs', () => {
  it.each([
    ['a fingerprint', put],
    ['only puts', put],
    ['only transactions', putInTxn],
  ])('is read from the database of etcd if the abandoned one has %s', async (has, write) => {
    const machine = await rolledBack(sets('abandoned', write));
    if (has !== 'a fingerprint') await removeFingerprint(machine);
    await machine.etcd(sets('current', write));
    const before = await machine.hashes();

    expect(await get(machine)).toMatchObject({ stdout: 'current\n', exitCode: 0 });
    expect(await verify(machine)).toMatchObject({ exitCode: 0 });
    expect((await doctor(machine)).stdout).toMatch(/that\s+of\s+etcd\s+is\s+used/);
    expect((await machine.export()).stderr).toContain('needs no export');
    expect(await machine.etcdkit(readKeys)).toEqual({ k: 'current' });
    const kept = (await machine.hashes())['member/snap/unused-db.lmdb'];
    expect(kept).toBe(before['member/snap/db.lmdb']);
  });

  it('is decided by a WAL in a directory of its own', async () => {
    const machine = await rolledBack(sets('abandoned'));
    await machine.etcd(sets('current'));
    const wal = `${machine.data}.wal`;
    await rename(join(machine.data, 'member/wal'), wal);
    expect((await get(machine)).stderr).toContain('the WAL is missing');
    expect((await get(machine, `--wal-dir=${wal}`)).stdout).toBe('current\n');
  });

  it('is decided by a role, which makes no revision', async () => {
    const machine = await rolledBack(({ auth }) => auth.roleAdd('abandoned'));
    await removeFingerprint(machine);
    await machine.etcd(({ auth }) => auth.roleAdd('current'));
    expect((await machine.etcdkit(({ auth }) => auth.roleList())).roles).toEqual(['current']);
  });

  it('is refused if nothing decides, and served once the operator has chosen', async () => {
    // A member may raise a short TTL, so the WAL does not say which was stored.
    const machine = await rolledBack(({ lease }) => lease.grant({ ID: 1n, TTL: 70 }));
    await removeFingerprint(machine);
    await machine.etcd(({ lease }) => lease.grant({ ID: 1n, TTL: 60 }));
    const before = await machine.hashes();
    const [etcd, own] = [join(machine.snap, 'db'), join(machine.snap, 'db.lmdb')];

    await expect(machine.etcdkit(readKeys)).rejects.toThrow(`whether ${etcd} or ${own} belongs`);
    for (const run of [get, verify, doctor, () => machine.export()]) {
      const { stdout, stderr, exitCode } = await run(machine);
      expect(stdout + stderr).toMatch(/cannot\s+tell\s+whether/);
      expect(exitCode).not.toBe(0);
    }
    expect(await machine.hashes()).toEqual(before);

    expect((await doctor(machine)).stdout).toContain(`snapshot diff ${etcd} ${own}`);
    expect((await runCommand(SnapshotDiff, [etcd, own], OWN)).stdout).toContain('0 changed');
    await rm(own);
    expect((await machine.etcdkit(({ lease }) => lease.timeToLive({ ID: 1n }))).grantedTTL).toBe(
      60,
    );
  });

  it('is served from db.lmdb if an earlier release has left the imported database', async () => {
    const machine = new Machine(await tempDir());
    await machine.etcd(sets('before'));
    await machine.etcdkit(sets('current'));
    await removeFingerprint(machine);
    await rename(join(machine.snap, 'imported-db'), join(machine.snap, 'db'));
    expect((await get(machine)).stdout).toBe('current\n');
    expect(await machine.etcdkit(readKeys)).toEqual({ k: 'current' });
    expect(await readdir(machine.snap)).not.toContain('unused-db.lmdb');
  });

  it.each([1, 10_000])(
    'is refused if its only database is of another run (snapshot count %i)',
    async (count) => {
      const machine = new Machine(await tempDir());
      const run = { flags: [`--snapshot-count=${count}`] };
      await machine.etcdkit(sets('before'), run);
      const saved = machine.save();
      await machine.etcdkit(sets('abandoned'), run);
      const abandoned = machine.save();
      await machine.replaceWith(saved);
      await machine.etcdkit(sets('current'), run);
      await cp(join(abandoned, 'member/snap/db.lmdb'), join(machine.snap, 'db.lmdb'));
      const before = await machine.hashes();

      await expect(machine.etcdkit(readKeys)).rejects.toThrow('has applied a different entry');
      for (const tool of [get, verify, () => machine.export()]) {
        const { stdout, stderr, exitCode } = await tool(machine);
        expect(stdout + stderr).toContain('has applied a different entry');
        expect(exitCode).not.toBe(0);
      }
      expect(await machine.hashes()).toEqual(before);
    },
  );

  it('is served if its only database is an older one of the same run', async () => {
    const machine = new Machine(await tempDir());
    await machine.etcdkit(sets('before'));
    const saved = machine.save();
    await machine.etcdkit(sets('current'));
    machine.copyOver(saved, 'member/snap');
    expect(await machine.etcdkit(readKeys)).toEqual({ k: 'current' });
  });

  it('is reported at the import if etcd has left a database that lacks a write', async () => {
    const machine = new Machine(await tempDir());
    await machine.etcd(sets('before'));
    const saved = machine.save();
    await machine.etcd(sets('abandoned'));
    const abandoned = machine.save();
    await machine.replaceWith(saved);
    await machine.etcd(async (client) => {
      await put(client, 'k', 'current');
      // The WAL has this request too, although it fails.
      await expect(client.kv.put({ key: Buffer.from('k'), lease: 7n })).rejects.toThrow('lease');
    });
    const current = machine.save();
    const errorsOfStart = async () => {
      const log = new LogLines();
      await machine.etcdkit(readKeys, { logger: log.logger });
      return log.of('the database does not match the WAL');
    };
    expect(await errorsOfStart()).toEqual([]);
    await machine.replaceWith(current);
    machine.copyOver(abandoned, 'member/snap');
    expect(await errorsOfStart()).toHaveLength(1);
  });
});
