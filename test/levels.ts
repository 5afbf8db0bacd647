import { TIERS, type Tier } from './projects.js';

/**
 * The files that only the full run has. A file may be listed if a fault that it alone finds would
 * cost no data, grant no access and break no released interface, or if a cheaper test in `.ci/run`
 * checks the same rule. Its time alone is no reason.
 */
export const FULL_RUN_ONLY: readonly string[] = [
  // Further control planes. `interop/kubernetes-timelines` stays, and `commands/kubernetes-restore`
  // has the rules for objects.
  'test/interop/kubernetes-{edit,restore,salvage,times}.test.ts',
  'test/interop/kubernetes-incidents/*',
  'test/e2e/{helm-*,kubernetes-manifests,follow/kubernetes}.test.ts',
  'test/{docs,server/limits}/kubernetes.slow.test.ts',

  // Other ways to install and to run it. The tour of the installed package stays.
  'test/e2e/{packaging,recipes}/*',
  'test/e2e/test-runners.test.ts',
  'test/commands/exec-suites.test.ts',
  'test/interop/faults/*',
  'test/docs/{alerts,follower,schedules,units}.slow.test.ts',

  // Diagnoses on staged faults. `npm test` runs the rules on their recordings.
  'test/interop/{outages/outages,slowness/slowness,patroni/failover,doctor-flags,doctor-v2}.test.ts',
  'test/e2e/doctor.test.ts',
  'test/tools/doctor/{platforms,settings,systemd}.slow.test.ts',

  // Views and help. `e2e/ui/page` stays.
  'test/e2e/{ui/sources,ui/space-large,ui/values,top,prompt}.test.ts',
  'test/commands/wal-view/*',
  'test/{cli,interop}/completion*.test.ts',
  'test/cli/{program/guess/guesses,catalog/examples}.slow.test.ts',

  // Variants of tests that stay: `interop/mixed-cluster`, `cluster-changes-hands`, `e2e/membership`,
  // `follow/standby`, the tests of TLS between peers, and the simulator.
  'test/interop/{mixed-cluster-tls,mixed-current,replace-members}.test.ts',
  'test/e2e/cluster/{lost-leaders,changing-members}.test.ts',
  'test/e2e/follow/{processes,remedies}.test.ts',

  // Further comparisons with etcdctl, of commands that `test/commands` checks too.
  'test/interop/{alarm,cluster,cluster-setup,concurrency,offline-hashkv}.test.ts',
  // `stored-state/files` stays.
  'test/commands/stored-state/real-members.interop.test.ts',

  // Large inputs.
  'test/interop/{snapshot-restore-scale,long-listings,many-values}.test.ts',
  'test/{cli/output/long-output,tools/write/import/long-input,member/watch/scale}.slow.test.ts',

  // Tools for developers, and tests of the tests.
  'test/repository/{audit,full-run}.slow.test.ts',
  'test/{sim/bugs,sim/shrink,support/aged-directory}.slow.test.ts',
  'test/bench/{breadth,run,shell}.slow.test.ts',
];

export interface Level {
  readonly tiers: readonly Tier[];
  readonly exclude: readonly string[];
  /** The default of ETCDKIT_SCALE. */
  readonly scale: number;
  /** How many files run at once in addition to one for each core. Default: none. */
  readonly spareWorkers?: number;
}

/** `npm test`. It needs nothing but Node.js. */
export const QUICK: Level = { tiers: ['smoke', 'simulation', 'unit'], exclude: [], scale: 0.1 };

/** What `.ci/run` runs after `npm test`. The simulator runs again, with all its seeds. */
export const CI: Level = {
  tiers: ['fuzz', 'interop', 'e2e', 'slow', 'simulation'],
  exclude: FULL_RUN_ONLY,
  scale: 1,
  // These tests often wait for elections, leases and timeouts, while their cores are idle.
  spareWorkers: 1,
};

/** Vitest without a `--mode`. `scripts/full-run.js` raises its scale. */
const ALL: Level = { tiers: TIERS, exclude: [], scale: 1 };

export function levelOf(mode: string): Level {
  return { quick: QUICK, ci: CI }[mode] ?? ALL;
}
