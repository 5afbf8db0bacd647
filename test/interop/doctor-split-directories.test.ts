/** The doctor gets the directories of stopped members, of which one has left its cluster. */

import { rm } from 'node:fs/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Verdict } from '../../src/tools/doctor/verdict.js';
import { realRelease } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';
import { Operator } from './outages/operator.js';
import { initialCluster, Site } from './outages/site.js';

async function stoppedSite(): Promise<Site> {
  const site = new Site(await tempDir(), { server: 7, style: 'unit' });
  onTestFinished(() => site.close());
  await site.form();
  await Promise.all(site.machines.map((machine) => machine.stop('SIGKILL')));
  return site;
}

async function runAlone(site: Site, key?: string): Promise<void> {
  site.c.start();
  await site.untilLogged(site.c, /ready to serve client requests/);
  if (key !== undefined)
    await site.ask(site.c, ({ kv }) => kv.put({ key: Buffer.from(key), value: Buffer.from('1') }));
  await site.c.stop();
}

async function verdictsOn(site: Site): Promise<readonly Verdict[]> {
  const paths = site.machines.map(({ dataDirectory }) => dataDirectory);
  return (await new Operator(site).askDoctor(paths)).verdicts;
}

describe.skipIf(realRelease(7) === undefined)('doctor, given all data directories', () => {
  it('brings back a member that lost its data and founded a cluster', async () => {
    const site = await stoppedSite();
    expect(await verdictsOn(site)).toEqual([]);
    await rm(site.c.dataDirectory, { recursive: true });
    site.c.set({ 'initial-cluster': initialCluster([site.c]) });
    await runAlone(site);

    const verdicts = await verdictsOn(site);
    expect(verdicts).toMatchObject([{ id: 'other-cluster', members: ['c'] }]);
    const verdict = verdicts[0] as Verdict;
    // The operator starts members by their supervisor, so that needs the printed flags.
    const start = verdict.next.at(-1)?.command ?? '';
    for (const [, name = '', value = ''] of start.matchAll(
      /--(initial-cluster[a-z-]*)=([^\s']+)/g,
    )) {
      site.c.set({ [name]: value });
    }
    await new Operator(site).follow(verdict, site.c);
    await site.untilAllServe();
  });

  it('leaves the choice to the user after --force-new-cluster, which keeps the cluster id', async () => {
    const site = await stoppedSite();
    site.c.set({ 'force-new-cluster': 'true' });
    await runAlone(site, '/only-on-c');

    const verdicts = await verdictsOn(site);
    expect(verdicts).toMatchObject([{ id: 'other-cluster', members: ['c'] }]);
    const verdict = verdicts[0] as Verdict;
    expect(verdict.next.filter(({ optional }) => !optional)).toMatchObject([
      { command: expect.stringMatching(/^etcdkit diff /) },
    ]);
    const { stdout, stderr } = await runBinary(
      'etcdkit',
      verdict.next[0]?.command?.split(' ').slice(1) ?? [],
    );
    expect(stdout.toString(), stderr).toContain('/only-on-c');
  });
});
