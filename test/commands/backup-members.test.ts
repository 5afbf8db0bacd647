import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MINUTE } from '../../src/base/period.js';
import { Client } from '../../src/client/client.js';
import BackupFollow from '../../src/commands/backup/follow.js';
import BackupRun from '../../src/commands/backup/run.js';
import { startCluster } from '../../src/testing.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { stopCommands } from '../support/stop-commands.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { Followers } from '../tools/backup/window/followers.js';
import { backedUpMember, listed, restored } from './backup-scene.js';

const PEER = 'http://127.0.0.2:2380';

async function membersIn(directory: string, ...flags: string[]) {
  const { client } = await backedUpMember('', { storage: { directory }, flags });
  return (await client.cluster.memberList()).members;
}

it('a restore keeps the name and peer URL of the one member', async () => {
  const store = join(await tempDir(), 'store');
  const flags = ['--name=a', `--initial-advertise-peer-urls=${PEER}`];
  await (await backedUpMember(store, { flags })).backUp();
  for (const [name, ...argv] of [['a'], ['b', '--name=b']]) {
    const { directory, ...result } = await restored(store, ...argv);
    expect(result).toMatchObject({
      stderr: '',
      stdout: expect.stringContaining(`member ${name}:`),
    });
    expect(await membersIn(directory, `--name=${name}`)).toMatchObject([{ peerURLs: [PEER] }]);
  }
});

it('a follower stores changed members, and a restore from before that backup asks for them', async () => {
  const store = join(await tempDir(), 'store');
  const { endpoint, client, fill } = await backedUpMember(store);
  const followers = new Followers(store);
  await followers.start(endpoint);
  await followers.wait();
  const before = await fill(1);
  await followers.stored(await fill(1));
  // A learner is not restored, so it changes nothing.
  await client.cluster.memberAdd({ peerURLs: ['http://127.0.0.1:1'], isLearner: true });
  await followers.wait(2 * MINUTE);
  expect(await listed(store)).toHaveLength(1);
  const { members } = await client.cluster.memberList();
  const { ID } = members.find(({ isLearner }) => !isLearner) ?? { ID: 0n };
  await client.cluster.memberUpdate({ ID, peerURLs: [PEER] });
  await followers.wait(2 * MINUTE);
  const [old] = await listed(store);
  const named = [join(store, old.file.name), `--rev=${before + 1}`, '--all-members'];
  const refusal = await restored(...named);
  expect([
    (await restored(store, `--rev=${before}`, '--all-members')).exitCode,
    refusal.exitCode,
    (await restored(...named, /--initial-cluster=\S+/.exec(refusal.stderr)?.[0] ?? '')).exitCode,
  ]).toEqual([0, 7, 0]);
  const { directory } = await restored(store, '--all-members');
  const [name = ''] = await readdir(directory);
  expect(await membersIn(join(directory, name))).toMatchObject([{ peerURLs: [PEER] }]);
});

it('a follower leaves whichever member is cut off, and each member is restored by its name', async () => {
  const store = join(await tempDir(), 'store');
  const cluster = await startCluster();
  const argv = [`--endpoints=${cluster.members.map(({ endpoint }) => endpoint)}`, `--to=${store}`];
  const result = runCommand(BackupFollow, [...argv, '--interval=50ms', PATIENT_COMMAND]);
  onTestFinished(async () => {
    stopCommands();
    const { exitCode, stderr } = await result;
    await cluster.stop();
    expect(exitCode, stderr).toBe(0);
  });
  await until('there is a backup', async () => (await listed(store)).length > 0);
  // A follower that fails before it has stored a change ends at once.
  for (const cut of [undefined, ...cluster.members]) {
    cluster.heal();
    if (cut !== undefined) cluster.isolate(cut.name);
    const others = cluster.members.filter((member) => member !== cut);
    const client = new Client({ endpoints: others.map(({ endpoint }) => endpoint) });
    onTestFinished(() => client.close());
    let revision = 0;
    await until('the majority takes a write', async () => {
      const { header } = await client.kv.put({ key: 'k' }, { timeoutMillis: 1000 });
      revision = header?.revision ?? 0;
      return true;
    });
    await until('it is stored', async () =>
      (await listed(store, '--spans')).some((span) => span.to_revision >= revision),
    );
  }
  cluster.heal();
  await runCommand(BackupRun, [...argv, PATIENT_COMMAND]);
  const [first, ...others] = cluster.members.map(({ name }) => name);
  expect((await restored(store)).stderr).toContain('--name must say which one');
  const { stderr, exitCode } = await restored(store, `--name=${first}`);
  expect([exitCode, others.every((name) => stderr.includes(name))], stderr).toEqual([0, true]);
});
