import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import PickSurvivor from '../../src/commands/pick-survivor.js';
import Salvage from '../../src/commands/salvage.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import { withClient } from '../support/etcd-contents.js';
import { startEtcdProcess } from '../support/etcd-process.js';
import { hasRealEtcd } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { keysIn } from '../tools/salvage/support.js';
import { Machine, put, readKeys } from './copied-directories/machine.js';

const OWN = { program: 'etcdkit' } as const;
const FORCED = { flags: ['--force-new-cluster'] };

it.skipIf(!hasRealEtcd)(
  'every reader has the last write of a killed sole voter, or says that it lacks it',
  async () => {
    const root = await tempDir();
    const machine = new Machine(root);
    const { data } = machine;
    const server = await startEtcdProcess(data, ['--backend-batch-interval=1h']);
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    await withClient(server.endpoint, async (client) => {
      await put(client, 'k', 'stored');
      // This commits the database. Afterwards neither it nor the WAL calls the last write committed.
      await client.kv.compact({ revision: 2, physical: true });
      await put(client, 'k', 'last');
    });
    await server.kill('SIGKILL');
    expect((await keysIn(data)).get('k')).toBe('stored');

    const words = [
      join(machine.snap, 'db.lmdb'),
      `--data-dir=${root}/restored`,
      '--skip-hash-check',
    ];
    expect(await runCommand(SnapshotRestore, words, OWN)).toMatchObject({
      stderr: expect.stringContaining('lacks later changes'),
      exitCode: 7,
    });
    expect((await runCommand(Salvage, [data, `--to=${root}/salvaged`], OWN)).exitCode).toBe(0);
    expect((await keysIn(`${root}/salvaged`)).get('k')).toBe('last');
    const exported = await machine.export();

    const { stdout } = await runCommand(PickSurvivor, [data], OWN);
    expect(stdout).toContain('--force-new-cluster');
    expect(stdout).not.toContain('would be lost');
    expect(await machine.etcdkit(readKeys, FORCED)).toEqual({ k: 'last' });

    await machine.replaceWith(exported.path);
    expect(await machine.etcd(readKeys, FORCED)).toEqual({ k: 'last' });
  },
);
