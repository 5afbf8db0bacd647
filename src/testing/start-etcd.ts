import { checkOptions } from './check-options.js';
import { Cluster } from './cluster.js';
import type { Credentials } from './credentials.js';
import type { FaultControl } from './faults.js';
import type { ClockControl, ServerFaults } from './member.js';
import type { ServerOptions } from './settings.js';
import type { StateControl } from './test-state.js';

export interface StartEtcdOptions extends ServerOptions {
  /**
   * Where the data is stored. `memory` (default) is fast, and the data is lost when the server
   * stops. `disk` uses a temporary directory that is deleted when the server stops. A `directory`
   * that the caller supplies is not deleted.
   */
  readonly storage?: 'memory' | 'disk' | { readonly directory: string };
  /** Path of a file that `snapshot save` wrote. The server starts with its data, on disk. */
  readonly snapshot?: string | undefined;
}

/** A running server, the only member of its cluster. */
export interface TestEtcd extends ServerFaults, StateControl, FaultControl, Credentials {
  /** The server's clock. `await clock.advance('30s')` moves it forward by 30 seconds. */
  readonly clock: ClockControl;
  /** Stops the server and deletes its temporary directory. Further calls do nothing. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a cluster of one member on free ports of the loopback interface.
 * @throws Error if a flag is invalid or the directory cannot be used
 */
export async function startEtcd(options: StartEtcdOptions = {}): Promise<TestEtcd> {
  checkOptions('startEtcd', options);
  return testEtcdOf(await Cluster.start({ ...options, members: 'standalone' }));
}

export function testEtcdOf(cluster: Cluster): TestEtcd {
  const server = cluster.member(0);
  return {
    endpoint: server.endpoint,
    url: server.url,
    dataDirectory: server.dataDirectory,
    clock: cluster.clock,
    tls: cluster.tls,
    login: cluster.login,
    fault: (name, ...args) => cluster.fault(name, ...args),
    reset: () => cluster.reset(),
    checkpoint: () => cluster.checkpoint(),
    rollback: () => cluster.rollback(),
    compact: () => cluster.compact(),
    kill: () => server.kill(),
    restart: () => server.restart(),
    slowDisk: (millis) => server.slowDisk(millis),
    stop: () => cluster.stop(),
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}
