import { cpSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import {
  type ClusterMember,
  ClusterProcesses,
  STEADY_LEADER,
} from '../../support/cluster-processes.js';
import { describeReleases } from '../../support/describe-releases.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const LAST = { key: '/app/last', serializable: true };

async function pick(...directories: string[]) {
  const { stdout, exitCode } = await runLine('etcdkit', [
    'pick-survivor',
    ...directories,
    '-w=json',
  ]);
  const { command, force_new_cluster_command: forced } = JSON.parse(String(stdout) || '{}');
  return { exitCode, command: String(command), forced };
}

describeReleases('pick-survivor', ['main'], (release) => {
  it('recommends what keeps a write that was acknowledged just before a power cut', async () => {
    const root = await tempDir();
    const plan = { kinds: 'rrr', release, flags: [STEADY_LEADER, '--backend-batch-interval=1h'] };
    const cluster = await ClusterProcesses.start(root, plan);
    onTestFinished(() => cluster.stop());
    const survivors = cluster.members.slice(0, 2);
    const directories = survivors.map(({ dataDir }) => dataDir);
    expect((await pick(...directories)).exitCode).toBe(7);
    // A WAL gets the commit index only together with an entry. So the write must be the last entry,
    // and need both survivors: one that got it late would learn of its commit with it.
    await cluster.until('the version of the cluster is set', async () => {
      const answers = survivors.map(({ endpoint }) => fetch(`http://${endpoint}/version`));
      const texts = await Promise.all(answers.map(async (answer) => (await answer).text()));
      return texts.every((text) => /"etcdcluster":"3\.[1-9]/.test(text));
    });
    await cluster.moveLeader(cluster.members[0] as ClusterMember);
    await cluster.members[2]?.end('SIGKILL');
    await cluster.client(survivors).kv.put({ key: LAST.key, value: 'acknowledged' });
    for (const member of survivors)
      await member.until('has it', async () => (await member.client.kv.range(LAST)).count === 1);
    await Promise.all(survivors.map((member) => member.end('SIGKILL')));

    const [first = '', second = ''] = directories;
    cpSync(first, join(root, 'copy'), { recursive: true });
    expect((await pick(first, join(root, 'copy'))).exitCode).toBe(128);
    const alone = await runLine('etcdkit', ['pick-survivor', first]);
    expect([alone.exitCode, String(alone.stderr)]).toEqual([
      7,
      expect.stringContaining('other members of the cluster may have'),
    ]);
    // The result is for the member that is named first, whichever has more.
    expect((await pick(second, first)).command).toContain(`--to ${second}.new`);

    const { exitCode, command, forced } = await pick(...directories);
    expect([exitCode, forced]).toEqual([0, undefined]);
    expect(command).toBe(`etcdkit salvage ${first} ${second} --to ${first}.new`);
    const words = command.split(' ').slice(1);
    expect((await runLine('etcdkit', words)).exitCode).toBe(0);
    const best = survivors.find(({ dataDir }) => words.at(-1) === `${dataDir}.new`);
    if (best === undefined) throw new Error(command);
    renameSync(best.dataDir, join(root, 'old'));
    renameSync(`${best.dataDir}.new`, best.dataDir);
    best.start();
    await best.untilServing();
    expect((await best.client.kv.range(LAST)).count).toBe(1);
  });

  it('also offers --force-new-cluster if that drops nothing', async () => {
    const cluster = await ClusterProcesses.start(await tempDir(), { kinds: 'ooo' });
    onTestFinished(() => cluster.stop());
    await cluster.client().kv.put({ key: LAST.key, value: 'acknowledged' });
    await cluster.requireEqualHashes();
    await Promise.all(cluster.members.map((member) => member.end('SIGTERM')));
    expect(await pick(...cluster.members.map(({ dataDir }) => dataDir))).toEqual({
      exitCode: 0,
      command: expect.stringMatching(/^etcdkit salvage /),
      forced: expect.stringMatching(/--force-new-cluster$/),
    });
  });
});
