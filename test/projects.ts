/** A Vitest project. {@link PROJECTS} lists the test files of each project. */

export type ProjectName = 'unit' | 'simulation' | 'interop' | 'e2e';

interface TestFiles {
  readonly include: readonly string[];
  readonly exclude: readonly string[];
}

const ALL_TESTS = 'test/**/*.test.ts';

/**
 * Tests with simulated clusters, damaged files and random sequences. Environment variables control
 * how long these tests run.
 */
const SIMULATION = [
  'test/sim/**/*.test.ts',
  'test/offline/damage/*.test.ts',
  'test/backup/damaged-backups.test.ts',
  'test/**/property.test.ts',
  'test/member/power-loss.test.ts',
  'test/offline/logs/damage.test.ts',
];

/** Tests with a real etcd, its programs or the npm package `etcd3`. */
const INTEROP = [
  'test/interop/**/*.test.ts',
  'test/**/real-etcd*.test.ts',
  'test/client/{auth,client,concurrency,lease-keep-alive,watch}.test.ts',
];

/** Tests that take more than a second, because they wait or need a lot of data. */
const SLOW = [
  'test/backup/{s3/{s3-store,misbehaviour,credentials,proxies},segments/point-in-time}.test.ts',
  'test/client/{proxy,rollback}.test.ts',
  'test/docs/compatibility.test.ts',
  'test/grpc/http2/{accounting,large-responses,real-clients}.test.ts',
  'test/member/apply/kv/{large-results,range-steps}.test.ts',
  'test/member/auth/{every-rpc-certificate,vectors}.test.ts',
  'test/member/bootstrap/take-over*.test.ts',
  'test/member/lease/over-grpc.test.ts',
  'test/member/watch/{over-grpc,scale}.test.ts',
  'test/offline/{export,hash-thread,snapshot-restore*,snapshot-status,verify-file}.test.ts',
  'test/peers/{snapshots,stream-reader}.test.ts',
  'test/proxy/grpc-proxy.test.ts',
  'test/server/{gateway/json-gateway,profiling/pprof,tracing/tracing}.test.ts',
  'test/sources/complete-history.test.ts',
  'test/storage/backend/{lmdb,replace}.test.ts',
];

/** Tests that start the built program or other processes, plus the slow tests. */
const E2E = [
  ...SLOW,
  'test/e2e/**/*.test.ts',
  'test/commands/**/*.test.ts',
  'test/tls/**/*.test.ts',
  'test/cli/*.test.ts',
  'test/cli/cert/*.test.ts',
  'test/client/login-renewal.test.ts',
  'test/platform/directory-lock.test.ts',
  'test/services/transports/*.test.ts',
  'test/server/threads/{default-threads,threaded-server}.test.ts',
  'test/server/audit/{audit-thread,audited-methods,certificate}.test.ts',
  'test/storage/{backend/lmdb-crash,backend/lmdb-readers,bbolt/lmdb-image}.test.ts',
  'test/{bench/run,proto/generate,commonjs,testing/*}.test.ts',
  'test/docs/examples.test.ts',
];

/** The projects, in the order in which they run. The project with the shortest tests runs last. */
export const PROJECTS: Readonly<Record<ProjectName, TestFiles>> = {
  simulation: { include: SIMULATION, exclude: [] },
  interop: { include: INTEROP, exclude: [] },
  e2e: { include: E2E, exclude: SIMULATION },
  unit: { include: [ALL_TESTS], exclude: [...SIMULATION, ...INTEROP, ...E2E] },
};
