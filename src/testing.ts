/**
 * `etcdkit/testing`: etcd servers that run inside a test process.
 *
 *     import { startEtcd } from 'etcdkit/testing';
 *     const etcd = await startEtcd();
 *     // connect a client to etcd.endpoint
 *     await etcd.stop();
 */
export type { ConsoleLogger } from './testing/console-logger.js';
export type { Credentials } from './testing/credentials.js';
export type { FaultControl, FaultName, FaultResult } from './testing/faults.js';
export {
  type StartClusterOptions,
  startCluster,
  type TestCluster,
} from './testing/start-cluster.js';
export { type StartEtcdOptions, startEtcd, type TestEtcd } from './testing/start-etcd.js';
export type { ServerFaults, TestMember } from './testing/test-server.js';
export type { StateControl } from './testing/test-state.js';
export { type TestHooks, useEtcd } from './testing/use-etcd.js';
