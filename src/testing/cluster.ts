import { randomBytes } from 'node:crypto';
import { CleanupStack } from '../base/cleanup-stack.js';
import { quoteGo } from '../base/go-format.js';
import { isErrno } from '../base/platform/errno.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { isPublicFile } from '../base/platform/files/public-file.js';
import { temporaryDirectory } from '../base/platform/files/temporary-directory.js';
import { areTimersMocked } from '../base/platform/time/real-timers.js';
import { ToolError } from '../base/tool-error.js';
import { memberDirectories } from '../member/bootstrap/directories.js';
import type { ServerConfig } from '../server/config/server-config.js';
import { nodePlatform, type ServerPlatform } from '../server/platform.js';
import type { Privacy } from '../server/private-ports.js';
import type { EtcdServer } from '../server/server.js';
import { ActionQueue } from './action-queue.js';
import { ROOT } from './auth-state.js';
import type { Credentials } from './credentials.js';
import { DroppedReply } from './dropped-reply.js';
import { type FaultResult, type FaultTarget, makeFault } from './faults.js';
import { freePorts } from './loopback.js';
import { Majority } from './majority.js';
import { type SettingsRequest, TestSettings } from './settings.js';
import { pause, TestClock } from './test-clock.js';
import { openTestLog, type TestLogOptions } from './test-log.js';
import { TestNetwork } from './test-network.js';
import { TestServer } from './test-server.js';
import { type Checkpoint, TestState } from './test-state.js';

/** A failed start is retried, because another program may take a free port before it is bound. */
const MAX_ATTEMPTS = 3;
const PASSWORD_BYTES = 12;
/** The lowest cost, so that logins are fast. The password is random and short-lived. */
const BCRYPT_COST = 4;
const POLL_MILLIS = 1;

export interface ClusterRequest extends SettingsRequest, TestLogOptions {
  /** Writes the first data, before a login is required. */
  readonly seed?: ((server: EtcdServer) => Promise<void>) | undefined;
  /** How closely the first data is held. By default the mode of `snapshot` decides. */
  readonly privacy?: Privacy | undefined;
  /** Whether the data on disk need not survive a loss of power. */
  readonly skipsSyncs?: boolean | undefined;
  /** Is told of flags without effect, and of refused users. Default: warnings of the process. */
  readonly onWarning?: ((text: string) => void) | undefined;
}

/** The servers behind `exec`, `startEtcd`, `startCluster` and `useEtcd`. */
export class Cluster implements FaultTarget {
  readonly members: TestServer[] = [];
  readonly clock: TestClock = new TestClock(
    () => this.members.length === 1 && !this.members[0]?.member?.pendingRequests,
  );
  readonly droppedReply: DroppedReply = new DroppedReply();
  readonly majority: Majority;
  tls: Credentials['tls'];
  login: Credentials['login'];
  readonly #network: TestNetwork;
  readonly #state: TestState;
  /** The changes of the data, which must not overlap. */
  readonly #changes = new ActionQueue();
  readonly #cleanups = new CleanupStack();
  readonly #keepsData: boolean;
  #isStopped = false;

  private constructor({ names, isOnDisk, keepsData }: TestSettings, peerPorts: readonly number[]) {
    this.#keepsData = keepsData;
    this.#network = new TestNetwork(new Map(peerPorts.map((port, at) => [port, names[at] ?? ''])));
    this.majority = new Majority(this.members, this.#network);
    this.#state = new TestState(this.majority, isOnDisk);
  }

  /** @throws Error if a setting is invalid or the start fails. Nothing is left running then. */
  static async start(request: ClusterRequest): Promise<Cluster> {
    if (areTimersMocked())
      throw new Error(
        'fake timers would stop the server; import etcdkit before mock.timers.enable()',
      );
    const settings = new TestSettings(request);
    const { port, members } = request;
    const clientPorts = port ? settings.names.map((_, index) => port + index) : [];
    const anyPorts = members === 'standalone' ? [] : settings.names.map(() => 0);
    // A directory that is kept would remember the ports of the failed attempt.
    const attempts = settings.keepsData ? 1 : MAX_ATTEMPTS;
    for (let attempt = 1; ; attempt++) {
      const peerPorts = (await freePorts([...clientPorts, ...anyPorts])).slice(clientPorts.length);
      const cluster = new Cluster(settings, peerPorts);
      try {
        await cluster.#addMembers(request, settings, { clientPorts, peerPorts });
        await cluster.#startWithData(request);
        return cluster;
      } catch (error) {
        await cluster.stop();
        if (!isErrno(error, 'EADDRINUSE') || attempt === attempts) throw error;
      }
    }
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get leader(): TestServer | undefined {
    return this.members.find(({ running }) => running?.member.isLeader);
  }

  /** Finds a member by its name or position. */
  member(member: string | number): TestServer {
    const found = this.members.find(({ name }, index) => name === member || index === member);
    if (found !== undefined) return found;
    const shown = /^[\w.-]+$/.test(String(member)) ? member : quoteGo(String(member));
    const names = this.members.map(({ name }) => name).join(', ');
    throw new ToolError('invalid-argument', `the cluster has no member ${shown}; it has ${names}`);
  }

  fault(name: string, ...args: readonly string[]): Promise<FaultResult> {
    return makeFault(this, name, args);
  }

  reset(): Promise<void> {
    return this.#changes.run(() => this.#state.reset());
  }

  checkpoint(maxCopiedBytes?: number): Promise<void> {
    return this.#changes.run(() => this.#state.checkpoint(maxCopiedBytes));
  }

  /** The checkpoint to which `rollback` goes back. It may be set to an earlier one. */
  get lastCheckpoint(): Checkpoint | undefined {
    return this.#state.lastCheckpoint;
  }

  set lastCheckpoint(checkpoint: Checkpoint | undefined) {
    this.#state.lastCheckpoint = checkpoint;
  }

  rollback(): Promise<void> {
    return this.#changes.run(() => this.#state.rollback());
  }

  compact(): Promise<void> {
    return this.#changes.run(() => this.#state.compact());
  }

  expireLeases(): Promise<boolean> {
    return this.#changes.run(() => this.#state.expireLeases());
  }

  restore(): Promise<void> {
    return this.#changes.run(async () => {
      const rows = this.#state.rewind();
      this.majority.requireAfterStart(this.members);
      await Promise.all(this.members.map((member) => member.kill()));
      for (const member of this.members) await member.restore(rows);
      await this.startMembers(this.members);
    });
  }

  partition(one: string | number, other: string | number): void {
    const [first, second] = [this.member(one), this.member(other)];
    if (first !== second) this.#network.cut(first.name, second.name);
  }

  isolate(member: string | number): void {
    for (const { name } of this.members) this.partition(member, name);
  }

  heal(): void {
    this.#network.heal();
    this.droppedReply.isDue = false;
    for (const { clients } of this.members) clients.heal();
  }

  async recover(): Promise<void> {
    this.#endDelays();
    this.heal();
    await this.#changes.run(async () => {
      const isRemoved = ({ id }: TestServer): boolean =>
        this.members.some(({ member }) => id !== undefined && member?.cluster.isRemoved(id));
      await this.startMembers(this.members.filter((server) => !isRemoved(server)));
      await this.majority.settle();
    });
  }

  /** Starts all members that are not running. */
  start(): Promise<void> {
    return this.startMembers(this.members);
  }

  /** Starts members. If they are the whole cluster, its first election needs no timeout. */
  async startMembers(servers: readonly TestServer[]): Promise<void> {
    if (this.#isStopped) throw new ToolError('failed', 'the server is not running');
    const isCold = servers.length > 1 && !this.members.some(({ isUp }) => isUp);
    await Promise.all([...servers.map((server) => server.start()), isCold && elect(servers)]);
  }

  stop(): Promise<void> {
    return this.#stop((member) => member.stop());
  }

  /** Like `stop`, but waits neither for clients nor for another leader. */
  async stopAtOnce(): Promise<void> {
    // The directory of each member should have the last write.
    const leader = this.leader?.member;
    this.#endDelays();
    const isKept = leader !== undefined && this.#keepsData;
    await Promise.resolve(isKept && this.majority.whenApplied(leader, 'all')).finally(() =>
      this.#stop((member) => member.stopAtOnce()),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(stopMember: (member: TestServer) => Promise<void>): Promise<void> {
    this.#isStopped = true;
    this.#endDelays();
    try {
      await Promise.all(this.members.map(stopMember));
    } finally {
      await this.#changes.run(() => this.#cleanups.unwind());
    }
  }

  #endDelays(): void {
    this.clock.stopAdvancing();
    for (const member of this.members) {
      member.slowDisk(0);
      // Their requests would arrive in the next test.
      member.clients.closeSilent();
    }
  }

  async #addMembers(
    request: ClusterRequest,
    settings: TestSettings,
    ports: { readonly clientPorts: readonly number[]; readonly peerPorts: readonly number[] },
  ): Promise<void> {
    const { names, isOnDisk, isSelfContained } = settings;
    const resources = {
      ...ports,
      temporaryDirectory: isOnDisk && !settings.keepsData ? await this.#newDirectory() : undefined,
      tlsFlags: request.tls ? await this.#issueCertificates(request) : undefined,
    };
    const configs = names.map((_, index) => settings.configOf(index, resources));
    const { onWarning = (text) => process.emitWarning(`etcdkit: ${text}`) } = request;
    for (const text of settings.warnings) onWarning(text);
    if (isOnDisk && names.length > 1) for (const config of configs) await requireUnused(config);
    const log = await openTestLog((configs[0] as ServerConfig).log, settings, request);
    this.#cleanups.add(() => log.close());
    const { clock, droppedReply } = this;
    const { skipsSyncs = false } = request;
    const admitConnection = await this.#admission(request, configs[0] as ServerConfig, onWarning);
    const shared = { clock, droppedReply, isOnDisk, isSelfContained, skipsSyncs, admitConnection };
    for (const config of configs) {
      const logger = log.loggerOf(config.name);
      const connectPeer = this.#network.connectFrom(config.name);
      this.members.push(new TestServer({ ...shared, config, logger, connectPeer }));
    }
  }

  /** Returns the check that keeps other users of the machine from private data. */
  async #admission(
    { privacy, snapshot, auth }: ClusterRequest,
    config: ServerConfig,
    onRefusal: (text: string) => void,
  ): Promise<ServerPlatform['admitConnection']> {
    privacy ??= snapshot === undefined || (await isPublicFile(snapshot)) ? 'public' : 'private';
    if (privacy === 'public') return undefined;
    const { privatePorts } = await import('../server/private-ports.js');
    // The login that a seed brings along does not count, because `reset` ends it.
    const requiresLogin = (): boolean =>
      this.login !== undefined && this.members.every((member) => member.requiresLogin);
    return privatePorts({
      privacy,
      config,
      requiresLogin: auth ? requiresLogin : undefined,
      isOfOwnMember: (socket) => this.#network.isOwn(socket),
      advice: 'give clients a login with --auth, or a certificate with --tls',
      onRefusal,
    });
  }

  async #newDirectory(): Promise<string> {
    // A member may use all of its disk, here as anywhere.
    const directory = await temporaryDirectory('etcdkit-testing-', { leavesRoom: false });
    this.#cleanups.add(() => directory.remove());
    return directory.path;
  }

  /** Returns the flags for the servers. */
  async #issueCertificates({ auth }: ClusterRequest): Promise<readonly string[]> {
    const { writeCertificates } = await import('./credentials.js');
    // A name in the certificate would replace the login, and the JSON gateway would refuse it.
    const files = await writeCertificates(await this.#newDirectory(), auth ? '' : ROOT);
    this.tls = files.client;
    return files.serverFlags;
  }

  async #startWithData({ snapshot, seed, auth }: ClusterRequest): Promise<void> {
    if (snapshot !== undefined) {
      const { restoreMember } = await import('./restore-snapshot.js');
      for (const { config } of this.members) await restoreMember(snapshot, config);
    }
    await this.start();
    if (seed !== undefined) {
      const server = this.member(0).running;
      if (server === undefined) throw new ToolError('failed', 'the server is not running');
      await seed(server);
    }
    if (!auth) return;
    const password = randomBytes(PASSWORD_BYTES).toString('hex');
    await this.#state.requireLogin(await nodePlatform.passwordHasher.hash(password, BCRYPT_COST));
    this.login = { user: ROOT, password };
  }
}

/** Lets one of the starting servers campaign as soon as all of them can vote. */
async function elect(servers: readonly TestServer[]): Promise<void> {
  const canVote = ({ member }: TestServer): boolean =>
    member !== undefined && member.appliedIndex >= member.committedIndex;
  while (servers.every(({ isUp, member }) => isUp && !member?.leaderId)) {
    if (servers.every(canVote)) return servers[0]?.member?.campaign();
    await pause(POLL_MILLIS);
  }
}

/** The members of an earlier cluster would look for each other on the ports of that time. */
async function requireUnused({ dataDir }: ServerConfig): Promise<void> {
  if ((await nodeFs.stat(memberDirectories(dataDir, '').member)) === undefined) return;
  throw new ToolError(
    'failed',
    `${dataDir} has the data of an earlier cluster; name another --data-dir`,
  );
}
