import { setTimeout as sleep } from 'node:timers/promises';
import { prefixRange } from '../../../src/base/key-range.js';
import {
  AuthenticateRequest,
  PutRequest,
  RangeRequest,
  WatchCreateRequest,
  WatchRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { VerdictId } from '../../../src/tools/doctor/catalogue/catalogue.js';
import type { Server } from '../outages/machine.js';
import { CONFIG_MAPS, ROOT, type Stage, type StagePlan } from './stage.js';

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

function rangeOf(prefix: string, fields: Partial<RangeRequest> = {}): Uint8Array {
  const request = RangeRequest.create({ ...prefixRange(Buffer.from(prefix)), ...fields });
  return RangeRequest.encode(request).finish();
}

function putOf(key: string, bytes: number): Uint8Array {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.alloc(bytes, 'v') });
  return PutRequest.encode(request).finish();
}

/** Starts 20,000 watchers of one prefix. */
function watchConfig(stage: Stage): Promise<void> {
  const value = WatchCreateRequest.create(prefixRange(Buffer.from('/config/')));
  const create = WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish();
  return stage.startCrowd({ method: 'Watch/Watch', clients: 100 }, Array(200).fill(create));
}

/** The log then shows a slow revocation, and no slow sync: etcd reports only those of its WAL. */
async function stallCommitAtLease(stage: Stage): Promise<void> {
  // No other write may be the first to meet the stall.
  stage.stopEverydayRequests();
  await sleep(200);
  await stage.delaySyncs('a', 1400, 'member/snap/db');
  stage.startEverydayRequests();
  await stage.client().lease.revoke(7n);
  await stage.heal();
}

/** Each lease is too small for a slow revocation. They are renewed until the stage is healed. */
async function holdLeases(stage: Stage): Promise<void> {
  const { lease } = stage.client();
  const ids: bigint[] = [];
  stage.repeat(1000, () => Promise.all(ids.map((id) => lease.keepAliveOnce(id))));
  await times(3, async () => {
    while (ids.length < 250) {
      const { ID } = await lease.grant({ TTL: 5 });
      ids.push(ID);
      await stage.fill(`/sessions/${ids.length}/`, 3000, 1, ID);
    }
  });
}

async function compactInSteps(stage: Stage): Promise<void> {
  const steps = 4;
  const stride = Math.floor((await stage.revision()) / steps);
  for (let step = 1; step <= steps; step++) {
    if (step > 1) await sleep(6000);
    await stage.client().kv.compact({ revision: step * stride, physical: true });
  }
}

async function reclaimSpace(stage: Stage): Promise<void> {
  const { kv, maintenance } = stage.client();
  await kv.compact({ revision: await stage.revision(), physical: true });
  await maintenance.defragment();
  await maintenance.alarmDisarmAll();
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
  ...on([5], {
    name: 'many-watchers',
    cores: 2,
    causes: ['runaway-watcher'],
    happen: lasting(async (stage) => {
      await watchConfig(stage);
      await stage.startCrowd({ method: 'KV/Put', clients: 4, pauseMillis: 150 }, [
        putOf('/config/flags', 200),
      ]);
    }),
  }),
  ...on([6], {
    name: 'key-counts',
    cores: 1,
    causes: ['large-reads'],
    culprit: /\/queue\//,
    prepare: (stage) => stage.fill('/queue/jobs/', 400_000, 1),
    happen: lasting((stage) =>
      stage.startCrowd({ method: 'KV/Range', clients: 40 }, [
        rangeOf('/queue/jobs/', { countOnly: true }),
      ]),
    ),
  }),
  ...on([5], {
    name: 'commit-stall-at-a-lease',
    causes: ['slow-disk'],
    prepare: async (stage) => {
      await stage.client().lease.grant({ ID: 7n, TTL: 3600 });
      await stage.fill('/owner/', 1, 10, 7n);
    },
    happen: stallCommitAtLease,
  }),
  ...on([5], {
    name: 'login-storm',
    cores: 1,
    causes: ['expensive-requests'],
    culprit: /login/,
    prepare: (stage) => stage.enableAuthentication(),
    happen: lasting((stage) => {
      const login = AuthenticateRequest.encode({ name: ROOT.user, password: ROOT.password });
      return stage.startCrowd({ method: 'Auth/Authenticate', clients: 30 }, [login.finish()]);
    }),
  }),
  ...on([6], {
    name: 'follower-lags',
    members: 'abc',
    hasLinks: true,
    causes: ['member-lags'],
    culprit: /\bc\b/,
    prepare: (stage) =>
      stage.startCrowd({ method: 'KV/Put', clients: 1, pauseMillis: 20 }, [
        putOf('/reports/latest', 3000),
      ]),
    happen: lasting((stage) => stage.narrowLinkTo('c', 20_000), 18_000),
  }),
  ...on([6], {
    name: 'spikes-at-compactions',
    // Each compaction is then one batch, during which etcd holds the lock of its database.
    settings: { 'compaction-batch-limit': '1000000' },
    causes: ['slow-maintenance'],
    prepare: (stage) =>
      times(3, async () => {
        for (let round = 0; round < 600; round++) await stage.fill('/churn/', 2000, 1);
      }),
    happen: compactInSteps,
  }),
  ...on([7], {
    name: 'mass-lease-expiry',
    cores: 1,
    causes: ['large-lease'],
    prepare: holdLeases,
    happen: async (stage) => {
      // Ends the renewals.
      await stage.heal();
      const { lease } = stage.client();
      await stage.site.eventually(
        'all leases have expired',
        async () => (await lease.list()).leases.length === 0,
      );
    },
  }),
  ...on([7], {
    name: 'large-values',
    cores: 1,
    settings: { 'quota-backend-bytes': String(8 * 2 ** 30) },
    causes: ['expensive-requests'],
    happen: lasting((stage) =>
      stage.startCrowd({ method: 'KV/Put', clients: 100, pauseMillis: 1000 }, [
        putOf('/blobs/model', 1_400_000),
      ]),
    ),
  }),
  ...on([5], {
    name: 'no-compaction',
    settings: { 'quota-backend-bytes': String(32 * 2 ** 20) },
    causes: ['quota-full'],
    // The load never changes. Its history reaches the quota some seconds after the calm.
    prepare: (stage) =>
      stage.startCrowd({ method: 'KV/Put', clients: 1, pauseMillis: 20 }, [
        putOf('/status/report', 24_000),
      ]),
    happen: lasting(async (stage) => {
      await stage.site.untilLogged(stage.site.a, /NOSPACE/);
      stage.onHeal(() => reclaimSpace(stage));
    }),
  }),
  ...on([7], {
    name: 'streamed-lists',
    cores: 1,
    causes: ['large-reads'],
    prepare: fillFleet,
    happen: lasting(async (stage) => {
      const list = rangeOf('/fleet/machines/');
      const patient = { method: 'KV/RangeStream', clients: 30 };
      await stage.startCrowd(patient, [list]);
      await stage.startCrowd({ ...patient, timeoutMillis: 1000 }, [list]);
    }),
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
      await stage.client().kv.compact({ revision: await stage.revision(), physical: true });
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
  ...on([6], {
    name: 'idle-watchers',
    causes: [],
    happen: lasting(watchConfig),
  }),
  ...on([7], {
    name: 'many-fast-requests',
    causes: [],
    happen: lasting(async (stage) => {
      await stage.startCrowd({ method: 'KV/Range', clients: 16, pauseMillis: 5 }, [
        rangeOf('/app/nodes/n10'),
      ]);
      // The writes are spread, because one hot key would deserve advice.
      let turn = 0;
      stage.repeat(10, () => times(5, () => stage.client().put(`/items/${turn++ % 5000}`, 'x')));
    }),
  }),
];
