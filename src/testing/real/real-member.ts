import type { Socket } from 'node:net';
import { join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { removeIfPresent } from '../../base/platform/files/whole-file.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { sleep } from '../../base/platform/time/real-timers.js';
import { ToolError } from '../../base/tool-error.js';
import { Client } from '../../client/client.js';
import { isSecure, type MemberUrl } from '../../protocol/net/address.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { ServerPlatform } from '../../server/platform.js';
import type { RowBatch } from '../../storage/backend/backend.js';
import { ActionQueue } from '../action-queue.js';
import { ClientConnections } from '../client-connections.js';
import type { KeyPair } from '../credentials.js';
import type { DroppedReply } from '../dropped-reply.js';
import { type Member, notRunning, type Progress } from '../member.js';
import type { MemberPlace } from '../restore-snapshot.js';
import type { RootAccess } from '../root-access.js';
import { reachableAddress } from '../settings.js';
import { askToCampaign } from './campaign.js';
import { ClientPort } from './client-port.js';
import { rewindDirectory, seedDirectory } from './etcd-files.js';
import { LoggedState, passOn } from './etcd-log.js';
import { EtcdProcess } from './etcd-process.js';
import type { EtcdProgram } from './etcd-program.js';
import { RealRoot } from './real-root.js';
import { relay } from './relay.js';
import { SOCKETS } from './sockets.js';
import { detectWrites } from './write-detector.js';

const POLL_MILLIS = 1;
/** Leaves room for a large seed, and for a test that starts the majority much later. */
const MAX_START_MILLIS = 10 * MINUTE;
/** etcd waits up to 7 s each for its clients and for the next leader, with its default timing. */
const MAX_STOP_MILLIS = MINUTE;
const LACKS_LEADER = ['NoLeader', 'LeaderChanged', 'Timeout'] as const;
const MAX_CALL_MILLIS = MINUTE;
/** etcd's own limit decides, which `--max-request-bytes` may have raised. */
const MAX_SEND_BYTES = 2 ** 31 - 1;

export interface RealMemberOptions extends Pick<ServerPlatform, 'admitConnection'> {
  readonly program: EtcdProgram;
  readonly place: MemberPlace;
  /** The working directory, with the sockets. */
  readonly directory: string;
  readonly listenUrls: readonly MemberUrl[];
  /** Returns etcd's flags, given the URLs at which clients reach the member. */
  readonly flagsFor: (urls: readonly string[]) => readonly string[];
  /** A certificate whose name makes its holder root, whichever password root has. */
  readonly rootCertificate: KeyPair;
  readonly keepsData: boolean;
  readonly droppedReply: DroppedReply;
  readonly logger: Logger;
  readonly onWarning: (text: string) => void;
}

/** A process of the member, from its start until it ends. */
interface Run {
  readonly process: EtcdProcess;
  readonly logged: LoggedState;
  readonly client: Client;
  /** Whether the process has answered a client. */
  isReady: boolean;
  /** Whether it has been told to end. */
  isEnding: boolean;
}

/** A real etcd. Clients reach it through a relay in this process. */
export class RealMember implements Member {
  readonly clients: ClientConnections = new ClientConnections();
  readonly hasSlowDisk = false;
  readonly #options: RealMemberOptions;
  readonly #ports: readonly ClientPort[];
  readonly #actions = new ActionQueue();
  readonly #removedIds = new Set<bigint>();
  #run: Run | undefined;
  /** Aborted by `stop` and `kill`, so that a start that waits for its turn does not undo them. */
  #stopping = new AbortController();
  #pendingStarts = 0;

  constructor(options: RealMemberOptions) {
    this.#options = options;
    this.#ports = options.listenUrls.map(
      (url) => new ClientPort(url, (socket) => this.#accept(socket, url)),
    );
  }

  get name(): string {
    return this.#options.place.name;
  }

  get id(): bigint | undefined {
    return this.#run?.logged.id;
  }

  get url(): string {
    return reachableAddress(this.#ports[0]?.url.text ?? '');
  }

  get endpoint(): string {
    return this.url.replace(/^\w+:\/\//, '');
  }

  get dataDirectory(): string {
    return this.#options.place.dataDir;
  }

  get isUp(): boolean {
    return this.#pendingStarts > 0 || this.isServing;
  }

  get isServing(): boolean {
    return this.#living?.isReady === true;
  }

  get isLeader(): boolean {
    return this.isServing && this.#run?.logged.role === 'leader';
  }

  get term(): number {
    return this.#run?.logged.term ?? 0;
  }

  get requiresLogin(): boolean {
    return this.#run?.logged.requiresLogin ?? false;
  }

  /** Where the member listens for peers; undefined while it would not answer them. */
  get peerSocket(): string | undefined {
    const serves = this.#run?.process.isRunning && this.#run.logged.servesPeers;
    return serves ? this.#pathOf(SOCKETS.peers) : undefined;
  }

  /** Whether the member has neither begun an election nor heard of a leader since its start. */
  get awaitsElection(): boolean {
    const run = this.#living;
    return (
      this.isUp &&
      run?.logged.servesClients !== true &&
      !/candidate|leader/.test(run?.logged.role ?? '')
    );
  }

  get #living(): Run | undefined {
    return this.#run?.process.isRunning && !this.#run.isEnding ? this.#run : undefined;
  }

  knowsRemoved(id: bigint): boolean {
    return this.#removedIds.has(id);
  }

  async progress(): Promise<Progress | undefined> {
    const run = this.#living;
    if (run === undefined || !run.isReady)
      return this.isUp ? { appliedIndex: 0, hasLeader: false } : undefined;
    try {
      const { raftAppliedIndex, leader } = await run.client.maintenance.status();
      return { appliedIndex: raftAppliedIndex, hasLeader: leader !== 0n };
    } catch (error) {
      if (this.#living === run) throw error;
      return undefined;
    }
  }

  asRoot(): RootAccess {
    const client = this.#living?.client;
    if (client === undefined) throw notRunning();
    return new RealRoot(client, this.#options.program.version, this.#pathOf('snapshot.db'));
  }

  async connect(): Promise<Client> {
    return this.#newClient();
  }

  cutOffWatches(): () => void {
    this.clients.close();
    return this.clients.suspend();
  }

  slowDisk(millis: number): void {
    if (millis !== 0) throw impossible('slow-disk', 'its disk is the real one');
  }

  restoreFile(path: string): Promise<void> {
    return seedDirectory(path, this.#options.place, this.#options.program.version);
  }

  restoreRows(rows: () => Iterable<RowBatch>): Promise<void> {
    return this.#actions.run(() => rewindDirectory(rows, this.#options.place));
  }

  /** Asks the member to start an election now. If it does not, its timeout starts one later. */
  async campaign(): Promise<boolean> {
    const { peerSocket } = this;
    if (peerSocket === undefined || this.#run === undefined) return false;
    try {
      await askToCampaign(peerSocket, this.#options.program.version, this.#run.logged);
      return true;
    } catch (error) {
      this.#options.logger.warn('could not hasten the election', { error: errorMessage(error) });
      return false;
    }
  }

  async start(): Promise<void> {
    if (this.#stopping.signal.aborted) this.#stopping = new AbortController();
    const { signal } = this.#stopping;
    this.#pendingStarts++;
    try {
      await this.#actions.run(async () => {
        if (!this.isServing) await this.#start(signal);
      });
    } finally {
      this.#pendingStarts--;
    }
  }

  async stop(): Promise<void> {
    // etcd would wait for these connections to finish their calls.
    this.clients.closeSilent();
    const run = this.#run;
    let isLate = false;
    const timer = nodeClock.setTimer(MAX_STOP_MILLIS, () => {
      isLate = true;
      void run?.process.end('SIGKILL');
    });
    await this.#signal('SIGTERM').finally(() => timer.cancel());
    if (isLate)
      throw new ToolError('failed', `${this.name} was killed, because SIGTERM did not end it`);
  }

  async kill(): Promise<void> {
    await this.#signal('SIGKILL');
    this.clients.close();
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  async end(): Promise<void> {
    if (!this.#options.keepsData) return this.endAtOnce();
    this.clients.close();
    await this.stop().finally(() => this.endAtOnce());
  }

  async endAtOnce(): Promise<void> {
    try {
      if (this.#options.keepsData) await this.#commitDatabase();
    } finally {
      await this.kill();
      for (const port of this.#ports) port.close();
    }
  }

  /**
   * The WAL of a killed etcd need not say that its last write was committed, but a database that has
   * the write does. etcd commits its database before it hashes it.
   */
  async #commitDatabase(): Promise<void> {
    const run = this.#living;
    if (run === undefined || !run.isReady) return;
    try {
      await run.client.call(SERVICES.maintenance.hash, {});
    } catch (error) {
      if (this.#living === run) throw error;
    }
  }

  async #signal(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#stopping.abort();
    const run = this.#run;
    if (run !== undefined) run.isEnding = true;
    run?.client.close();
    for (const port of this.#ports) port.refuse();
    const ended = run?.process.end(signal);
    await this.#actions.run(async () => ended);
  }

  async #start(signal: AbortSignal): Promise<void> {
    try {
      for (const port of this.#ports) await port.open();
      // etcd 3.4 does not replace the sockets that a killed process has left.
      for (const name of Object.values(SOCKETS)) await removeIfPresent(nodeFs, this.#pathOf(name));
      if (signal.aborted) throw this.#stoppedEarly();
      const run = this.#spawn();
      await this.#untilReady(run).catch(async (error: unknown) => {
        await run.process.end(run.isEnding ? 'SIGTERM' : 'SIGKILL');
        throw error;
      });
    } catch (error) {
      for (const port of this.#ports) port.refuse();
      throw error;
    }
  }

  #spawn(): Run {
    const { program, directory, flagsFor, logger, onWarning } = this.#options;
    const urls = this.#ports.map(({ url }) => reachableAddress(url.text));
    const logged = new LoggedState(this.#removedIds);
    logged.requiresLogin = this.requiresLogin;
    const process = new EtcdProcess([program.command, ...flagsFor(urls)], {
      cwd: directory,
      onLog(entry) {
        logged.add(entry);
        passOn(logger, entry);
      },
    });
    const run: Run = {
      process,
      logged,
      client: this.#newClient(),
      isReady: false,
      isEnding: false,
    };
    this.#run = run;
    void process.ended.then((how) => {
      run.client.close();
      if (run.isEnding || !run.isReady) return;
      for (const port of this.#ports) port.refuse();
      const wasRemoved = logged.id !== undefined && this.knowsRemoved(logged.id);
      if (!wasRemoved) onWarning(`etcd ${this.name} has ended by itself: ${how}`);
    });
    return run;
  }

  async #untilReady(run: Run): Promise<void> {
    const deadline = nodeClock.monotonicMillis() + MAX_START_MILLIS;
    while (this.#living === run && !(run.logged.servesClients && (await this.#answers(run)))) {
      if (nodeClock.monotonicMillis() > deadline) {
        throw new ToolError(
          'failed',
          `etcd ${this.name} was not ready in ${MAX_START_MILLIS / MINUTE} minutes`,
        );
      }
      await sleep(POLL_MILLIS);
    }
    if (run.isEnding) throw this.#stoppedEarly();
    if (!run.process.isRunning) {
      const { version } = this.#options.program;
      throw new ToolError(
        'failed',
        `etcd ${version} did not start as ${this.name}: ${await run.process.ended}`,
      );
    }
    run.isReady = true;
  }

  /** Asks whether a login is required, which only a member that has a leader can answer. */
  async #answers(run: Run): Promise<boolean> {
    try {
      run.logged.requiresLogin = await requiresLogin(run.client);
      return true;
    } catch (error) {
      if (this.#living !== run || LACKS_LEADER.some((reason) => isEtcdError(error, reason)))
        return false;
      throw error;
    }
  }

  #stoppedEarly(): ToolError {
    return new ToolError('failed', `${this.name} was stopped during its start`);
  }

  #newClient(): Client {
    return new Client({
      endpoints: [`unixs://${this.#pathOf(SOCKETS.tls)}`],
      // Nobody else can put a socket into the private directory.
      tls: { ...this.#options.rootCertificate, insecureSkipVerify: true },
      environment: {},
      callTimeoutMillis: MAX_CALL_MILLIS,
      maxSendBytes: MAX_SEND_BYTES,
    });
  }

  #accept(socket: Socket, url: MemberUrl): void {
    const isTls = isSecure(url);
    const { admitConnection, droppedReply } = this.#options;
    const pass = async (): Promise<void> => {
      // As with a port of etcd itself, a client of a member that starts waits for its answer.
      await this.#actions.run(async () => {});
      // The mode of a unix socket decides who may connect to it.
      const isAdmitted =
        url.scheme.startsWith('unix') || (await admitConnection?.(socket, 'client')) !== false;
      if (!isAdmitted || socket.destroyed) return void socket.destroy();
      this.clients.add(socket, () => {
        const observer = isTls ? undefined : detectWrites(droppedReply, () => socket.destroy());
        relay(socket, this.#pathOf(isTls ? SOCKETS.tls : SOCKETS.plain), observer);
      });
    };
    socket.on('error', () => socket.destroy());
    pass().catch((error: unknown) => {
      this.#options.logger.warn('closed a connection', { error: errorMessage(error) });
      socket.destroy();
    });
  }

  #pathOf(name: string): string {
    return join(this.#options.directory, name);
  }
}

/** Returns the error for a fault that a real member cannot have. */
export function impossible(fault: string, reason: string): ToolError {
  return new ToolError('failed', `the fault ${fault} cannot act on a real etcd: ${reason}`);
}

/** etcd 3.4 has no call that tells this, but every release says why it refuses a login. */
async function requiresLogin(client: Client): Promise<boolean> {
  try {
    await client.call(SERVICES.auth.authenticate, { name: '', password: '' });
    return true;
  } catch (error) {
    if (isEtcdError(error, 'AuthNotEnabled')) return false;
    if (isEtcdError(error, 'AuthFailed')) return true;
    throw error;
  }
}
