import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { contentsOf, fillEtcd, withClient } from '../support/etcd-contents.js';
import { startEtcdProcess } from '../support/etcd-process.js';
import { freePort } from '../support/loopback.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { type RealEtcdPorts, startRealEtcd } from '../support/real-etcd.js';
import type { RealRelease } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

/** The name and ports of a member. The test runs the member with etcd and etcdkit in turn. */
interface MemberSite {
  readonly name: string;
  readonly ports: RealEtcdPorts;
}

interface RunningMember {
  readonly endpoint: string;
  kill(): Promise<unknown>;
  end(): Promise<unknown>;
}

async function makeSites(): Promise<MemberSite[]> {
  const sites: MemberSite[] = [];
  for (const name of ['m1', 'm2', 'm3']) {
    sites.push({ name, ports: { client: await freePort(), peer: await freePort() } });
  }
  return sites;
}

function clusterFlags(sites: readonly MemberSite[], { name }: MemberSite): string[] {
  const cluster = sites.map((site) => `${site.name}=http://127.0.0.1:${site.ports.peer}`);
  return [`--name=${name}`, `--initial-cluster=${cluster.join()}`];
}

async function startReal(
  release: RealRelease,
  sites: readonly MemberSite[],
  site: MemberSite,
  dataDir: string,
): Promise<RunningMember> {
  const { ports } = site;
  const etcd = await startRealEtcd({ release, dataDir, ports, flags: clusterFlags(sites, site) });
  onTestFinished(() => etcd.kill());
  return { endpoint: etcd.endpoint, kill: etcd.kill, end: etcd.terminate };
}

async function startOurs(
  sites: readonly MemberSite[],
  site: MemberSite,
  dataDir: string,
): Promise<RunningMember> {
  const client = `http://127.0.0.1:${site.ports.client}`;
  const peer = `http://127.0.0.1:${site.ports.peer}`;
  const child = await startEtcdProcess(dataDir, [
    ...clusterFlags(sites, site),
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ]);
  onTestFinished(async () => void (await child.kill('SIGKILL')));
  return {
    endpoint: child.endpoint,
    kill: () => child.kill('SIGKILL'),
    end: () => child.kill('SIGTERM'),
  };
}

/** Retries the put, because a request to a leader that was just killed fails. */
function put({ endpoint }: RunningMember, key: string): Promise<unknown> {
  return vi.waitFor(
    () => withClient(endpoint, ({ kv }) => kv.put({ key: Buffer.from(key), value: Buffer.of(1) })),
    { timeout: PATIENCE_MILLIS, interval: 100 },
  );
}

/** Waits until all members have the same contents, and returns them. */
async function agreed(members: readonly RunningMember[]) {
  const [first] = members;
  if (first === undefined) throw new Error('no members');
  const contents = await contentsOf(first.endpoint);
  for (const { endpoint } of members) {
    // Followers apply changes a little later.
    await expect.poll(() => contentsOf(endpoint), { interval: 100 }).toEqual(contents);
  }
  return contents;
}

/** Returns the different cluster versions that the members know. */
async function clusterVersions(members: readonly RunningMember[]): Promise<string[]> {
  const versions = new Set<string>();
  for (const { endpoint } of members) {
    const answer = await fetch(`http://${endpoint.replace('http://', '')}/version`);
    versions.add(((await answer.json()) as { etcdcluster: string }).etcdcluster);
  }
  return [...versions];
}

describeReleases('a cluster of real etcds', ALL_RELEASES, (release) => {
  it('can run each of its members with etcdkit, and then with etcd again after an export', async () => {
    const root = await tempDir();
    const sites = await makeSites();
    const directory = ({ name }: MemberSite, of = 'data') => join(root, `${of}-${name}`);
    const members = await Promise.all(
      sites.map((site) => startReal(release, sites, site, directory(site))),
    );
    await fillEtcd(members[0]?.endpoint ?? '', 200);
    let contents = await agreed(members);
    for (const [index, site] of sites.entries()) {
      await members[index]?.kill();
      // This member's log lacks the entries that the other members write in the meantime.
      const other = members[(index + 1) % sites.length];
      if (other !== undefined) await put(other, `without-${index}`);
      members[index] = await startOurs(sites, site, directory(site));
      for (const member of members) await put(member, `with-${index}`);
      contents = await agreed(members);
      await members[index]?.end();
      const exported = directory(site, 'exported');
      const { exitCode } = await runBinary('etcdkit', ['export', directory(site), exported]);
      expect(exitCode).toBe(0);
      members[index] = await startReal(release, sites, site, exported);
      expect(await agreed(members)).toEqual(contents);
      // The leader does not announce the cluster version again.
      await expect.poll(() => clusterVersions(members)).toEqual([`3.${release.minor}.0`]);
      for (const member of members) await put(member, `after-${index}`);
      contents = await agreed(members);
    }
    expect(contents.members).toHaveLength(3);
  });
});
