import type { Logger } from '../base/logger.js';
import { temporaryDirectory } from '../base/platform/files/temporary-directory.js';
import { memoryPlatform, nodePlatform } from '../server/platform.js';
import type { ConsoleLogger } from './console-logger.js';
import { TestClock } from './test-clock.js';
import { type ServerFaults, TestServer } from './test-server.js';
import { type StateControl, TestState } from './test-state.js';

export interface StartEtcdOptions {
  /**
   * Where the data is stored. `memory` (default) is fast, and the data is lost when the server
   * stops. `disk` uses a temporary directory that is deleted when the server stops. A `directory`
   * that the caller supplies is not deleted.
   */
  readonly storage?: 'memory' | 'disk' | { readonly directory: string };
  /** Additional flags of the server, e.g. `['--max-txn-ops=1024']`. */
  readonly flags?: readonly string[];
  /** Receives the server's log lines, e.g. `console`. By default nothing is logged. */
  readonly logger?: Logger | ConsoleLogger;
}

/** A running server, the only member of its cluster. */
export interface TestEtcd extends ServerFaults, StateControl {
  /** `http://127.0.0.1:PORT`, for `/health`, `/metrics` and clients that want a URL. */
  readonly url: string;
  /** The server's clock. `await clock.advance('30s')` moves it forward by 30 seconds. */
  readonly clock: Pick<TestClock, 'advance'>;
  /** Stops the server and deletes its temporary directory. Further calls do nothing. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a cluster of one member on free ports of the loopback interface.
 * @throws Error if a flag is invalid or the directory cannot be used
 */
export async function startEtcd(options: StartEtcdOptions = {}): Promise<TestEtcd> {
  const storage = options.storage ?? 'memory';
  const temporary = storage === 'disk' ? await temporaryDirectory('etcdkit-testing-') : undefined;
  const dataDirectory =
    temporary?.path ?? (typeof storage === 'object' ? storage.directory : undefined);
  const clock = new TestClock();
  const server = new TestServer({
    name: 'default',
    dataDirectory,
    flags: options.flags ?? [],
    logger: options.logger,
    platform: { ...(dataDirectory === undefined ? memoryPlatform() : nodePlatform), clock },
  });
  const stop = async (): Promise<void> => {
    await server.stop();
    await temporary?.remove();
  };
  try {
    await server.start();
  } catch (error) {
    await stop();
    throw error;
  }
  const state = new TestState([server]);
  return {
    endpoint: server.endpoint,
    url: `http://${server.endpoint}`,
    dataDirectory,
    clock,
    reset: () => state.reset(),
    checkpoint: () => state.checkpoint(),
    rollback: () => state.rollback(),
    compact: () => state.compact(),
    kill: () => server.kill(),
    restart: () => server.restart(),
    slowDisk: (millis) => server.slowDisk(millis),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
