import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import BackupRun from '../../src/commands/backup/run.js';
import Top from '../../src/commands/top.js';
import { makeBackup } from '../../src/tools/library/backups.js';
import { ClusterProcesses, STEADY_LEADER } from '../support/cluster-processes.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { hasRealEtcd } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { stablePort } from '../support/stable-port.js';
import { makeTempDir, type TempDir, tempDir } from '../support/temp-dir.js';

describe.skipIf(!hasRealEtcd).each([
  ['has lost its files and begun a cluster of its own', 'emptied'],
  ['was started with --force-new-cluster', 'forced'],
])('the first of three members %s', (_title, fault) => {
  let directory: TempDir;
  let cluster: ClusterProcesses;
  const endpoints = (count = 3) => `--endpoints=${cluster.endpoints.slice(0, count)}`;

  beforeAll(async () => {
    directory = await makeTempDir();
    cluster = await ClusterProcesses.start(directory.path, {
      kinds: 'rrr',
      flags: [STEADY_LEADER],
    });
    const [stray, ...others] = cluster.members;
    if (stray === undefined) throw new Error('there are no members');
    await stray.end('SIGTERM');
    await cluster.leader(others);
    await cluster.client(others).kv.put({ key: Buffer.from('later'), value: Buffer.from('1') });
    if (fault === 'emptied') await rm(stray.dataDir, { recursive: true });
    const own = `--initial-cluster=${stray.name}=${stray.peerUrl}`;
    // The others would stop if they reached a forced member, which tells them that they are removed.
    const apart = `--listen-peer-urls=http://127.0.0.1:${await stablePort()}`;
    stray.start(fault === 'emptied' ? [own] : ['--force-new-cluster', apart]);
    await stray.untilServing();
  });

  afterAll(async () => {
    await cluster.stop();
    await directory.remove();
  });

  it('backup run saves the other two, with one warning', async () => {
    const argv = [endpoints(), `--to=${await tempDir()}`, '-w=json', ...PATIENT_FLAGS];
    const { stdout, stderr } = await runCommand(BackupRun, argv);
    expect(JSON.parse(stdout).keys).toBe(1);
    expect(stderr).toMatch(new RegExp(`^Warning: .*leaving out .* at ${cluster.endpoints[0]}\n$`));
  });

  it('makeBackup saves the other two', async () => {
    const backup = await makeBackup({ endpoints: cluster.endpoints }, await tempDir());
    expect(backup.keys).toBe(1);
  });

  it('backup run refuses a tie, and stores nothing', async () => {
    const parent = await tempDir();
    const argv = [endpoints(2), `--to=${join(parent, 'backups')}`, ...PATIENT_FLAGS];
    const { stderr, exitCode } = await runCommand(BackupRun, argv);
    expect(stderr).toContain('Error: the endpoints serve 2 different clusters');
    expect(exitCode).toBe(1);
    expect(await readdir(parent)).toEqual([]);
  });

  it('top shows the other two, and what is wrong with the first', async () => {
    const argv = [endpoints(), '--interval=500ms', '-w=json', ...PATIENT_FLAGS];
    const { stdout, stderr } = await runCommand(Top, argv);
    expect(stderr).toContain('Warning: the endpoints serve 2 different clusters');
    expect(JSON.parse(stdout).members).toMatchObject([
      { failure: 'its address serves another cluster' },
      { revision: 2 },
      { revision: 2 },
    ]);
  });
});
