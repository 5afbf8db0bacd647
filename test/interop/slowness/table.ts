import { setTimeout as sleep } from 'node:timers/promises';
import { prefixRange } from '../../../src/base/key-range.js';
import type { VerdictId } from '../../../src/tools/doctor/catalogue/catalogue.js';
import type { Server } from '../outages/machine.js';
import { CONFIG_MAPS, type Stage, type StagePlan } from './stage.js';

/** Something that happens to a cluster. The injected faults are the oracle. */
export interface Scenario extends StagePlan {
  readonly name: string;
  /** Empty for a healthy run. */
  readonly causes: readonly VerdictId[];
  /** What the title must name, for a scenario with one cause. */
  readonly culprit?: RegExp;
  /** Whether the fault is so strong that it also stands out on a busy machine. */
  readonly isRobust?: boolean;
  readonly prepare?: (stage: Stage) => Promise<unknown>;
  /** Resolves when it is time to ask the doctor. Lasting faults go on meanwhile. */
  readonly happen: (stage: Stage) => Promise<unknown>;
}

/** Long enough for four scrapes. */
const FAULT_MILLIS = 12_000;

function on(servers: readonly Server[], scenario: Omit<Scenario, 'server'>): Scenario[] {
  return servers.map((server) => {
    const name = `${scenario.name}-${server === 'ours' ? 'etcdkit' : `3.${server}`}`;
    return { ...scenario, server, name };
  });
}

function lasting(inject: (stage: Stage) => unknown, millis = FAULT_MILLIS): Scenario['happen'] {
  return async (stage) => {
    await inject(stage);
    await sleep(millis);
  };
}

function times<T>(count: number, work: (at: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, at) => work(at)));
}

const fillFleet = (stage: Stage) => stage.fill('/fleet/machines/', 60_000, 500);
const listFleet = (stage: Stage) =>
  stage.repeat(1200, () => times(4, () => stage.client().list('/fleet/machines/')));

/** Delayed syncs make a small database take as long as a large one. */
async function defragmentSlowly(stage: Stage): Promise<void> {
  await stage.delaySyncs('a', 800);
  await stage.client().maintenance.defragment();
  await stage.heal();
}

export const INCIDENTS: readonly Scenario[] = [
  ...on([5, 7, 'ours'], {
    name: 'disk-stalls',
    causes: ['slow-disk'],
    culprit: /disk of (a|127\.0\.0\.1:\d+) /,
    isRobust: true,
    happen: lasting((stage) => stage.delaySyncs('a', 1500)),
  }),
  ...on([6], {
    name: 'disk-of-a-follower-stalls',
    members: 'abc',
    causes: ['slow-disk'],
    culprit: /disk of b\b/,
    isRobust: true,
    happen: lasting((stage) => stage.delaySyncs('b', 1300)),
  }),
  ...on([5, 7], {
    name: 'steadily-slow-disk',
    members: 'abc',
    causes: ['slow-disk'],
    culprit: /disk of a\b/,
    happen: lasting((stage) => stage.delaySyncs('a', 300)),
  }),
  ...on([6], {
    name: 'slow-disk-under-kubernetes',
    hasApiServer: true,
    causes: ['slow-disk'],
    happen: lasting((stage) => stage.delaySyncs('a', 200)),
  }),
  ...on([5, 6, 'ours'], {
    name: 'throttled-leader',
    members: 'abc',
    causes: ['member-paused'],
    culprit: /process of a\b/,
    happen: lasting((stage) => stage.throttle('a')),
  }),
  ...on([7], {
    name: 'throttled-follower',
    members: 'abc',
    causes: ['member-paused'],
    culprit: /process of c\b/,
    happen: lasting((stage) => stage.throttle('c')),
  }),
  ...on([7, 'ours'], {
    name: 'long-pause',
    members: 'abc',
    causes: ['member-paused'],
    culprit: /process of a\b/,
    happen: lasting((stage) => stage.pause('a', 8000), 1000),
  }),
  ...on([5, 7, 'ours'], {
    name: 'distant-peers',
    members: 'abc',
    hasLinks: true,
    causes: ['slow-network'],
    // Members record their round trips only every 30 s.
    happen: lasting((stage) => stage.delayLinks(100), 32_000),
  }),
  // etcdkit serves requests while it defragments.
  ...on([5, 7], {
    name: 'defragmentation',
    causes: ['blocking-defrag'],
    happen: defragmentSlowly,
  }),
  ...on([5, 7, 'ours'], {
    name: 'large-lists',
    causes: ['large-reads'],
    prepare: fillFleet,
    happen: lasting(listFleet),
  }),
  ...on([6], {
    name: 'lists-under-kubernetes',
    hasApiServer: true,
    causes: ['large-reads'],
    prepare: ({ api }) =>
      times(60, (at) =>
        api.create(CONFIG_MAPS, { metadata: { name: `c${at}` }, data: { a: 'x'.repeat(800_000) } }),
      ),
    happen: lasting((stage) => {
      const list = () => stage.api.list(`${CONFIG_MAPS}?labelSelector=app%3Dnone`);
      stage.repeat(1200, () => times(6, list));
    }),
  }),
  ...on([6], {
    name: 'lease-with-many-keys',
    causes: ['large-lease'],
    prepare: async (stage) => {
      await stage.client().lease.grant({ ID: 7n, TTL: 3600 });
      await stage.fill('/sessions/', 100_000, 1, 7n);
    },
    happen: (stage) => stage.client().lease.revoke(7n),
  }),
  ...on([7], {
    name: 'large-deletion',
    causes: ['expensive-requests'],
    culprit: /\/jobs\//,
    prepare: (stage) => stage.fill('/jobs/', 500_000, 1),
    happen: (stage) => stage.client().kv.deleteRange(prefixRange(Buffer.from('/jobs/'))),
  }),
  ...on([6], {
    name: 'killed-leader',
    members: 'abc',
    causes: ['member-crashed'],
    culprit: /^a /,
    happen: async ({ site }) => {
      await site.a.stop('SIGKILL');
      await sleep(FAULT_MILLIS);
      site.a.start();
      await site.untilAllServe();
    },
  }),
  ...on([6], {
    name: 'disk-stalls-and-large-lists',
    causes: ['slow-disk', 'large-reads'],
    prepare: fillFleet,
    happen: lasting((stage) => stage.delaySyncs('a', 1200).then(() => listFleet(stage))),
  }),
  ...on([7], {
    name: 'throttled-leader-and-disk-stalls',
    members: 'abc',
    causes: ['member-paused', 'slow-disk'],
    happen: lasting((stage) => stage.delaySyncs('b', 1200).then(() => stage.throttle('a'))),
  }),
];

export const HEALTHY_RUNS: readonly Scenario[] = [
  ...on([6], {
    name: 'rollout',
    hasApiServer: true,
    causes: [],
    happen: ({ api }) =>
      times(200, async (at) => {
        const pods = '/api/v1/namespaces/default/pods';
        const spec = { containers: [{ name: 'web', image: 'web:2' }] };
        await api.create(pods, { metadata: { name: `web-${at}` }, spec });
        await api.patch(`${pods}/web-${at}/status`, { status: { phase: 'Running' } });
        if (at % 2 === 0) await api.delete(`${pods}/web-${at}`);
      }),
  }),
  ...on([5, 'ours'], {
    name: 'bulk-import',
    causes: [],
    happen: (stage) => times(20, (at) => stage.fill(`/import/${at}/`, 2000, 1000)),
  }),
  ...on([7], {
    name: 'compaction',
    causes: [],
    prepare: (stage) => times(30, () => stage.fill('/churn/', 2000, 100)),
    happen: async (stage) => {
      const { header } = await stage.client().maintenance.status();
      await stage.client().kv.compact({ revision: header?.revision ?? 0, physical: true });
      await stage.client().maintenance.defragment();
    },
  }),
  ...on([5, 7], {
    name: 'backup',
    causes: [],
    prepare: (stage) => stage.fill('/data/', 400, 100_000),
    happen: lasting((stage) => {
      stage.repeat(1500, async () => {
        for await (const _ of stage.client().maintenance.snapshot()) await sleep(0);
      });
    }),
  }),
  ...on([6, 'ours'], {
    name: 'rolling-restart',
    members: 'abc',
    causes: [],
    happen: async ({ site }) => {
      for (const machine of site.machines) {
        await machine.restart();
        await site.untilAllServe();
      }
    },
  }),
  ...on([5, 7], {
    name: 'a-few-slow-requests',
    causes: [],
    happen: async (stage) => {
      await stage.delaySyncs('a', 150);
      await times(50, (at) => stage.client().put(`/burst/${at}`, ''));
      await stage.heal();
    },
  }),
];
