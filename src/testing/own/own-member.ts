import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { ToolError } from '../../base/tool-error.js';
import type { Client } from '../../client/client.js';
import { tokenLifetimeMillis } from '../../member/auth/token-options.js';
import type { LocalMember } from '../../member/local-member.js';
import type { ServerConfig } from '../../server/config/server-config.js';
import { memoryPlatform, nodePlatform, type ServerPlatform } from '../../server/platform.js';
import type { EtcdServer } from '../../server/server.js';
import type { RowBatch } from '../../storage/backend/backend.js';
import { MemoryDisk } from '../../storage/backend/memory.js';
import { ActionQueue } from '../action-queue.js';
import { ClientConnections } from '../client-connections.js';
import type { DroppedReply } from '../dropped-reply.js';
import { type Member, notRunning, type Progress } from '../member.js';
import type { RootAccess } from '../root-access.js';
import { reachableAddress, withBoundPorts } from '../settings.js';
import { startConfigured } from '../start-member.js';
import { OwnRoot } from './own-root.js';
import { TestDisk } from './test-disk.js';

export interface OwnMemberOptions extends Pick<ServerPlatform, 'connectPeer' | 'admitConnection'> {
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

/** etcdkit's server, in this process. */
export class OwnMember implements Member {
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

  constructor(options: OwnMemberOptions) {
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
  get local(): LocalMember | undefined {
    return this.#member?.stopError === undefined ? this.#member : undefined;
  }

  get isServing(): boolean {
    return this.local !== undefined && this.#running !== undefined;
  }

  get isUp(): boolean {
    return this.#pendingStarts > 0 || this.isServing;
  }

  get isLeader(): boolean {
    return this.local?.isLeader === true;
  }

  get term(): number {
    return this.local?.term ?? 0;
  }

  get requiresLogin(): boolean {
    return this.#member?.auth.enabled === true;
  }

  get hasSlowDisk(): boolean {
    return this.#disk.isSlow;
  }

  knowsRemoved(id: bigint): boolean {
    return this.local?.cluster.isRemoved(id) === true;
  }

  async progress(): Promise<Progress | undefined> {
    const { local } = this;
    return local && { appliedIndex: local.appliedIndex, hasLeader: local.leaderId !== 0n };
  }

  asRoot(): RootAccess {
    if (this.local === undefined) throw notRunning();
    return new OwnRoot(this.local, this.#memory === undefined);
  }

  async connect(): Promise<Client> {
    const { inProcessClient } = await import('../../server/in-process.js');
    if (this.#running === undefined) throw notRunning();
    return inProcessClient(this.#running);
  }

  cutOffWatches(): () => void {
    if (this.#running === undefined) throw notRunning();
    return this.#running.watches.suspend();
  }

  async start(): Promise<void> {
    if (this.#stopping.signal.aborted) this.#stopping = new AbortController();
    const { signal } = this.#stopping;
    this.#pendingStarts++;
    try {
      await this.#actions.run(async () => {
        if (!this.isServing) this.#running = await this.#start(signal);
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

  end(): Promise<void> {
    return this.stop();
  }

  async endAtOnce(): Promise<void> {
    await Promise.all([this.#running?.kill(), this.stop()]);
  }

  async kill(): Promise<void> {
    const stopped = this.endAtOnce();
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

  async restoreFile(path: string): Promise<void> {
    const { restoreMember } = await import('../restore-snapshot.js');
    await restoreMember(path, this.#config, 'etcdkit');
  }

  async restoreRows(rows: () => Iterable<RowBatch>): Promise<void> {
    const { restoreRows } = await import('../restore-snapshot.js');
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
