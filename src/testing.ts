/**
 * `etcdkit/testing`: etcd servers for tests, inside the test process or as a real etcd.
 *
 *     import { startEtcd } from 'etcdkit/testing';
 *     const etcd = await startEtcd();
 *     // connect a client to etcd.endpoint
 *     await etcd.stop();
 */
export type { ConsoleLogger } from './testing/console-logger.js';
export type { Credentials } from './testing/credentials.js';
export type { FaultControl, FaultName, FaultResult } from './testing/faults.js';
export type { ServerFaults, TestMember } from './testing/member.js';
export {
  type StartClusterOptions,
  startCluster,
  type TestCluster,
} from './testing/start-cluster.js';
export { type StartEtcdOptions, startEtcd, type TestEtcd } from './testing/start-etcd.js';
export type { StateControl } from './testing/test-state.js';
export { type TestHooks, useEtcd } from './testing/use-etcd.js';
