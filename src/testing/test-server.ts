import type { Logger } from '../base/logger.js';
import type { Clock } from '../base/platform/time/clock.js';
import { ToolError } from '../base/tool-error.js';
import { tokenLifetimeMillis } from '../member/auth/token-options.js';
import type { LocalMember } from '../member/local-member.js';
import type { ServerConfig } from '../server/config/server-config.js';
import { memoryPlatform, nodePlatform, type ServerPlatform } from '../server/platform.js';
import type { EtcdServer } from '../server/server.js';
import type { RowBatch } from '../storage/backend/backend.js';
import { MemoryDisk } from '../storage/backend/memory.js';
import { ActionQueue } from './action-queue.js';
import { ClientConnections } from './client-connections.js';
import type { DroppedReply } from './dropped-reply.js';
import { reachableAddress, withBoundPorts } from './settings.js';
import { startConfigured } from './start-member.js';
import { TestDisk } from './test-disk.js';

/** What a test can do to a running server. */
export interface ServerFaults {
  /** `127.0.0.1:PORT`, for etcd clients. It stays the same when the server starts again. */
  readonly endpoint: string;
  /**
   * `http://127.0.0.1:PORT`, for `/health`, `/metrics` and clients that want a URL. The scheme is
   * `https` for a server that was started with `tls`, `--cert-file` or `--auto-tls`.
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

export interface TestServerOptions extends Pick<ServerPlatform, 'connectPeer' | 'admitConnection'> {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly isOnDisk: boolean;
  /** Like `--unsafe-no-fsync`, except that a slow disk still delays the writes to the log. */
  readonly skipsSyncs: boolean;
  /** Whether to refuse the data of a cluster with further members, for which it would wait. */
  readonly isSelfContained: boolean;
  readonly logger: Logger;
  readonly droppedReply: DroppedReply;
}

/** A server that can be stopped, killed and started again on the same data and address. */
export class TestServer implements TestMember {
  readonly clients: ClientConnections = new ClientConnections();
  readonly #logger: Logger;
  /** Holds the server's files, also while it is stopped. */
  readonly #platform: ServerPlatform;
  /** The database, unless it is on disk. */
  readonly #memory: MemoryDisk | undefined;
  readonly #disk: TestDisk;
  readonly #actions = new ActionQueue();
  #config: ServerConfig;
  #running: EtcdServer | undefined;
  #member: LocalMember | undefined;
  #endpoint = '';
  /** How far the clock of the tokens is ahead of the server's. */
  #tokensAheadMillis = 0;
  /** Aborted by `stop`, because `start` would otherwise wait forever if no majority is running. */
  #stopping = new AbortController();
  #pendingStarts = 0;

  constructor(options: TestServerOptions) {
    const { config, clock, connectPeer, isOnDisk, skipsSyncs, logger, droppedReply } = options;
    this.#config = config;
    this.#logger = logger;
    this.#memory = isOnDisk ? undefined : new MemoryDisk();
    const platform = isOnDisk ? nodePlatform : memoryPlatform(this.#memory);
    this.#platform = {
      ...platform,
      openBackend: (request) =>
        platform.openBackend(skipsSyncs ? { ...request, unsafeNoFsync: true } : request),
      clock,
      connectPeer,
      admitConnection: options.admitConnection,
      interceptors: {
        connection: (socket, proceed, replaced) => this.clients.add(socket, proceed, replaced),
        methods: (methods) => droppedReply.intercept(methods, this.clients),
        tokenClock: {
          monotonicMillis: () => clock.monotonicMillis() + this.#tokensAheadMillis,
          wallMillis: () => clock.wallMillis() + this.#tokensAheadMillis,
        },
        onMember: (member) => {
          if (options.isSelfContained && this.#member === undefined)
            requireNoOthers(member, config);
          this.#member = member;
        },
      },
    };
    this.#disk = new TestDisk(platform.fs, clock, skipsSyncs);
  }

  get config(): ServerConfig {
    return this.#config;
  }

  get name(): string {
    return this.#config.name;
  }

  /** Undefined before the first start. */
  get id(): bigint | undefined {
    return this.#member?.cluster.localMemberId;
  }

  get endpoint(): string {
    return this.#endpoint;
  }

  get url(): string {
    return `${this.#config.listenClientUrls[0]?.scheme}://${this.#endpoint}`;
  }

  get dataDirectory(): string | undefined {
    return this.#memory === undefined ? this.#config.dataDir : undefined;
  }

  /** The member from the moment that it can vote until it stops or fails. */
  get member(): LocalMember | undefined {
    return this.#member?.stopError === undefined ? this.#member : undefined;
  }

  /** The server while it serves clients. */
  get running(): EtcdServer | undefined {
    return this.member && this.#running;
  }

  /** Whether the server runs or is starting. */
  get isUp(): boolean {
    return this.#pendingStarts > 0 || this.running !== undefined;
  }

  /** Whether authentication is on, or was when the server stopped. */
  get requiresLogin(): boolean {
    return this.#member?.auth.enabled === true;
  }

  get hasSlowDisk(): boolean {
    return this.#disk.isSlow;
  }

  async start(): Promise<void> {
    if (this.#stopping.signal.aborted) this.#stopping = new AbortController();
    const { signal } = this.#stopping;
    this.#pendingStarts++;
    try {
      await this.#actions.run(async () => {
        if (this.running === undefined) this.#running = await this.#start(signal);
      });
    } finally {
      this.#pendingStarts--;
    }
  }

  stop(): Promise<void> {
    // The server would wait for these connections to finish their calls.
    this.clients.closeSilent();
    this.#stopping.abort();
    return this.#actions.run(async () => {
      const server = this.#running;
      this.#running = undefined;
      await server?.stop();
    });
  }

  /** Like `stop`, but waits neither for clients nor for another leader. */
  async stopAtOnce(): Promise<void> {
    await Promise.all([this.#running?.kill(), this.stop()]);
  }

  async kill(): Promise<void> {
    const stopped = this.stopAtOnce();
    this.#disk.unmount();
    // Stopping the killed server fails, because it cannot write its last changes. These changes are
    // lost, as intended.
    await stopped.catch(() => {});
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  slowDisk(millis: number): void {
    this.#disk.slowDown(millis);
  }

  expireTokens(): void {
    const { authToken, authTokenTtlSeconds } = this.#config;
    this.#tokensAheadMillis += tokenLifetimeMillis(authToken, authTokenTtlSeconds);
  }

  /** Replaces the data of the stopped server. */
  async restore(rows: () => Iterable<RowBatch>): Promise<void> {
    const { restoreRows } = await import('./restore-snapshot.js');
    await this.#actions.run(() => restoreRows(rows, this.#config, this.#platform.fs, this.#memory));
  }

  async #start(signal: AbortSignal): Promise<EtcdServer> {
    const platform = { ...this.#platform, fs: this.#disk.mount() };
    const server = await startConfigured(this.#config, { platform, logger: this.#logger, signal });
    this.#config = withBoundPorts(this.#config, server.clientAddresses);
    this.#endpoint = reachableAddress(server.clientAddresses[0] ?? '');
    return server;
  }
}

function requireNoOthers({ cluster }: LocalMember, config: ServerConfig): void {
  const { length } = cluster.members();
  if (length <= config.initialCluster.size || config.forceNewCluster) return;
  const message = `${config.dataDir} belongs to a cluster of ${length} members; "exec --seed" starts with a copy of its data`;
  throw new ToolError('failed', message);
}
