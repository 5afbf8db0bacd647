import { rmSync } from 'node:fs';
import { stablePort } from '../../support/stable-port.js';
import type { Outage } from './outage.js';
import { initialCluster, type Site } from './site.js';

const OTHER_CLUSTER = /(another|other|different|own|two|2|separate) clusters?/i;

async function isRemoved(site: Site): Promise<void> {
  const id = (await site.members()).find(({ name }) => name === 'c')?.ID ?? 0n;
  await site.eventually('c is removed', async () => {
    if ((await site.members()).length === 2) return true;
    await site.ask(site.a, ({ cluster }) => cluster.memberRemove(id));
    return true;
  });
  await site.eventually('c has ended', () => !site.c.isRunning);
  await site.failsToStart(site.c, /permanently removed/);
}

/** A join goes wrong, or a member and its cluster disagree on who belongs to it. */
export const MEMBERSHIP_OUTAGES: readonly Outage[] = [
  {
    name: 'join-with-another-name',
    server: 5,
    style: 'pod',
    members: 'ab',
    async happen(site) {
      const c = await site.add('c');
      c.set({ 'initial-cluster': c.get('initial-cluster').replace('c=', 'node-c=') });
      await site.failsToStart(c, /couldn't find local name/);
    },
    cause: [/initial-cluster/, /name|\bc\b/],
  },
  {
    name: 'join-advertises-another-url',
    server: 7,
    style: 'yaml',
    members: 'ab',
    async happen(site) {
      const c = await site.add('c');
      c.set({ 'initial-advertise-peer-urls': `http://127.0.0.2:${c.ports.peer}` });
      c.set({ 'initial-cluster': initialCluster(site.machines) });
      await site.failsToStart(c, /no match found for existing member/);
    },
    cause: [/127\.0\.0\.2/, /127\.0\.0\.1/],
  },
  {
    name: 'join-omits-a-member',
    server: 4,
    style: 'variables',
    members: 'ab',
    async happen(site) {
      const c = await site.add('c');
      c.set({ 'initial-cluster': initialCluster([site.a, c]) });
      await site.failsToStart(c, /member count is unequal/);
    },
    cause: [/initial.cluster/i, /\bb\b/],
  },
  {
    name: 'join-as-a-new-cluster',
    server: 7,
    style: 'unit',
    members: 'ab',
    async happen(site) {
      const c = await site.add('c');
      c.set({ 'initial-cluster-state': 'new' });
      c.start();
      await site.untilLogged(c, /cluster ID mismatch/);
    },
    cause: [new RegExp(`initial-cluster-state|${OTHER_CLUSTER.source}`, 'i')],
    remedy: 'replace',
  },
  {
    name: 'join-without-member-add',
    server: 'ours',
    style: 'yaml',
    members: 'ab',
    async happen(site) {
      const c = await site.newMachine('c');
      c.set({
        'initial-cluster': initialCluster(site.machines),
        'initial-cluster-state': 'existing',
      });
      await site.failsToStart(c, /member count is unequal/);
    },
    cause: [/not (been )?added|never added|no member|not a member|does not (know|list)/i],
  },
  {
    name: 'member-removed',
    server: 5,
    style: 'unit',
    happen: isRemoved,
    cause: [/removed/],
    remedy: 'replace',
  },
  {
    name: 'member-add-with-a-wrong-url',
    server: 5,
    style: 'pod',
    members: 'a',
    askedOn: 'a',
    async happen(site) {
      await site.announce(`http://127.0.0.1:${await stablePort()}`);
      await site.untilLogged(site.a, /stepped down/);
    },
    cause: [/never/],
    remedy: 'rebuild',
  },
  {
    name: 'learner-that-never-came',
    server: 4,
    style: 'pod',
    members: 'a',
    askedOn: 'a',
    happen: async (site) => site.announce(`http://127.0.0.1:${await stablePort()}`, true),
    cause: [/learner/],
    remedy: 'replace',
  },
  {
    name: 'member-begins-its-own-cluster',
    server: 7,
    style: 'pod',
    async happen(site) {
      await site.c.stop();
      rmSync(site.c.dataDirectory, { recursive: true });
      site.c.set({ 'initial-cluster': initialCluster([site.c]) });
      site.c.start();
      await site.untilLogged(site.c, /ready to serve client requests/);
    },
    cause: [OTHER_CLUSTER],
    remedy: 'replace',
  },
  {
    name: 'two-of-three-stopped',
    server: 5,
    style: 'variables',
    async happen(site) {
      await Promise.all([site.b.stop('SIGKILL'), site.c.stop('SIGKILL')]);
      await site.eventually('a has no leader', async () => {
        const { leader } = await site.ask(site.a, ({ maintenance }) => maintenance.status());
        return leader === 0n;
      });
    },
    askedOn: 'cb',
    cause: [/majority|quorum/],
  },
];
