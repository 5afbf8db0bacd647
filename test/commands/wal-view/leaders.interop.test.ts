import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import DumpLogs from '../../../src/commands/dump-logs.js';
import { recutLog } from '../../support/aged/recut-log.js';
import { describeReleases } from '../../support/describe-releases.js';
import { withClient } from '../../support/etcd-contents.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { piped, screen } from './support.js';

const walOf = ({ dataDir }: RealEtcd) => join(dataDir, 'member', 'wal');
const walFiles = async (member: RealEtcd) =>
  (await readdir(walOf(member))).filter((name) => name.endsWith('.wal')).sort();

function fill({ endpoint }: RealEtcd, count: number): Promise<void> {
  return withClient(endpoint, async (client) => {
    for (let at = 0; at < count; at++) await client.put(`/k/${at}`, 'x'.repeat(4000));
  });
}

/** Returns the leaders that are stated as facts, in the words of Raft's log. */
async function statedLeaders(members: readonly RealEtcd[]): Promise<string[]> {
  const paths = members.map(({ dataDir }) => dataDir);
  const { stdout, stderr, exitCode } = await piped(DumpLogs, ...paths, '--events', '-w=json');
  expect(exitCode, stderr).toBe(0);
  const terms: { term: number; leader?: string }[] = JSON.parse(stdout).terms;
  return terms.flatMap(({ term, leader }) =>
    leader ? `${leader} became leader at term ${term}` : [],
  );
}

describeReleases('dump-logs', ['main', 5], (release) => {
  it("names the leaders that the servers' logs name", async () => {
    const random = seededRandom(SEED);
    const log = join(await tempDir(), 'log');
    const flags = [
      `--log-outputs=${log}`,
      '--snapshot-count=10',
      '--strict-reconfig-check=false',
      '--election-timeout=3000',
    ];
    const { members, stop } = await startRealCluster(5, { release, flags });
    onTestFinished(stop);
    let running = [...members];
    for (let round = 0; round < 6; round++) {
      const statuses = await Promise.all(
        running.map(({ endpoint }) =>
          withClient(endpoint, (client) => client.maintenance.status()),
        ),
      );
      const all = running.map((member, at) => ({
        member,
        id: statuses[at]?.header?.memberId ?? 0n,
      }));
      const leader = all.find(({ id }) => id === statuses[0]?.leader)?.member as RealEtcd;
      const followers = all.filter(({ member }) => member !== leader);
      const { member, id } = followers[random.integer(followers.length)] as (typeof all)[number];
      const removes = round % 3 === 1;
      leader.ctl([
        ...(removes ? ['member', 'remove'] : ['move-leader']),
        id.toString(16),
        '--command-timeout=60s',
      ]);
      if (removes) running = running.filter((each) => each !== member);
      for (const each of running) await fill(each, 1);
    }
    await Promise.all(members.map((each) => each.kill()));
    const logged = (await readFile(log, 'utf8')).match(/\w+ became leader at term \d+/g) ?? [];

    expect(await statedLeaders(members)).toEqual(logged);
    for (let at = 0; at < 4; at++)
      expect(logged).toEqual(
        expect.arrayContaining(await statedLeaders(members.slice(at, at + 2))),
      );
    const text = await screen(DumpLogs, ...members.map(({ dataDir }) => dataDir), '--events');
    expect(text).toMatch(/^TERM .* LEADER .*remove member/s);

    for (const member of running) {
      await recutLog(walOf(member));
      for (const name of (await walFiles(member)).slice(0, 3)) await rm(join(walOf(member), name));
    }
    const purged = await statedLeaders(running);
    expect(logged).toEqual(expect.arrayContaining(purged));
    expect(purged.at(-1)).toBe(logged.at(-1));
  });

  it('names the flags that leave fewer WAL files', async () => {
    let server = await startRealEtcd({ release });
    onTestFinished(() => server.stop());
    const { dataDir } = server;
    const header = async () => (await piped(DumpLogs, dataDir, '--last=0')).stdout;
    const restart = async (flag: string) => {
      await server.terminate();
      server = await startRealEtcd({ release, dataDir, flags: [flag] });
    };
    await fill(server, 30);
    await server.terminate();
    expect(await header()).not.toContain('--max-wals');
    await recutLog(walOf(server));
    const { length } = await walFiles(server);
    expect(await header()).toContain('For fewer files, lower --snapshot-count');
    await restart('--max-wals=2');
    expect(await walFiles(server)).toHaveLength(length);

    await restart('--snapshot-count=5');
    await until('a snapshot covers the files', async () =>
      (await header()).includes('For fewer files, lower --max-wals'),
    );
    await restart('--max-wals=2');
    await until('the files are purged', async () => (await walFiles(server)).length === 2);
  });
});
