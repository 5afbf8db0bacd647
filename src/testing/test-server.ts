import type { Logger } from '../base/logger.js';
import { ranTypically } from '../base/platform/process/typical-run.js';
import type { ServerPlatform } from '../server/platform.js';
import type { EtcdServer } from '../server/server.js';
import { ActionQueue } from './action-queue.js';
import type { ConsoleLogger } from './console-logger.js';
import { clientUrl, clientUrlFlags, startMember } from './start-member.js';
import { TestDisk } from './test-disk.js';

/** What a test can do to a running server. */
export interface ServerFaults {
  /** `127.0.0.1:PORT`, for etcd clients. It stays the same when the server starts again. */
  readonly endpoint: string;
  /**
   * `http://127.0.0.1:PORT`, for `/health`, `/metrics` and clients that want a URL. The scheme is
   * `https` for a cluster member that was started with `--cert-file` or `--auto-tls`.
   */
  readonly url: string;
  /** The data directory; undefined if the data is in memory. */
  readonly dataDirectory: string | undefined;
  /**
   * Terminates the server as SIGKILL would: connections break, and unwritten data is lost.
   * `restart` starts the server again.
   */
  kill(): Promise<void>;
  /** Stops the server if it is running, and starts it again with its data. */
  restart(): Promise<void>;
  /** Delays each write to the disk by `millis`, until this method is called again. */
  slowDisk(millis: number): void;
}

/** A member of a test cluster. */
export interface TestMember extends ServerFaults {
  readonly name: string;
  /** Stops this member; the other members keep running. Does nothing if it is already stopped. */
  stop(): Promise<void>;
  /**
   * Starts the member again with its data. Does nothing if it is already running. Resolves only
   * when a majority of the members is running, so use `Promise.all` to start several members.
   * Rejects if the member is stopped meanwhile.
   */
  start(): Promise<void>;
}

export interface TestServerOptions {
  readonly name: string;
  /** The server's clock and file system. They are kept when the server stops. */
  readonly platform: ServerPlatform;
  /** The data directory; undefined if the files are in memory. */
  readonly dataDirectory: string | undefined;
  readonly flags: readonly string[];
  readonly logger: Logger | ConsoleLogger | undefined;
}

/** A server that can be stopped, killed and started again on the same data and address. */
export class TestServer implements TestMember {
  readonly #options: TestServerOptions;
  readonly #disk: TestDisk;
  readonly #actions = new ActionQueue();
  #running: EtcdServer | undefined;
  #endpoint = '';
  /** Aborted by `stop`, because `start` would otherwise wait forever if no majority is running. */
  #stopping = new AbortController();

  constructor(options: TestServerOptions) {
    this.#options = options;
    this.#disk = new TestDisk(options.platform.fs, options.platform.clock);
  }

  get name(): string {
    return this.#options.name;
  }

  get endpoint(): string {
    return this.#endpoint;
  }

  get url(): string {
    return clientUrl(this.#endpoint, this.#options.flags);
  }

  get dataDirectory(): string | undefined {
    return this.#options.dataDirectory;
  }

  /** The running server; undefined if it is not running. */
  get running(): EtcdServer | undefined {
    return this.#running;
  }

  start(): Promise<void> {
    if (this.#stopping.signal.aborted) this.#stopping = new AbortController();
    const { signal } = this.#stopping;
    return this.#actions.run(async () => {
      this.#running ??= await this.#start(signal);
    });
  }

  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#actions.run(async () => {
      const server = this.#running;
      this.#running = undefined;
      await server?.stop();
      if (server !== undefined) ranTypically();
    });
  }

  async kill(): Promise<void> {
    const killed = this.#running?.kill();
    this.#disk.unmount();
    // Stopping the killed server fails, because it cannot write its last changes. These changes are
    // lost, as intended.
    await killed?.catch(() => {});
    await this.stop().catch(() => {});
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  slowDisk(millis: number): void {
    this.#disk.slowDown(millis);
  }

  async #start(signal: AbortSignal): Promise<EtcdServer> {
    const { platform, flags, dataDirectory = '/etcd', logger } = this.#options;
    const sameUrls = this.#endpoint === '' ? [] : clientUrlFlags(this.#endpoint, []);
    const server = await startMember({
      dataDirectory,
      platform: { ...platform, fs: this.#disk.mount() },
      flags: [...sameUrls, ...flags],
      logger,
      signal,
    });
    this.#endpoint = server.clientAddresses[0] ?? '';
    return server;
  }
}
