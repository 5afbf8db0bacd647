import { type Logger, silentLogger } from '../../src/base/logger.js';
import type { Random } from '../../src/base/platform/random/random.js';
import { noTokens } from '../../src/member/auth/no-tokens.js';
import { memberDirectories } from '../../src/member/bootstrap/directories.js';
import type { HostResolver } from '../../src/member/bootstrap/host-resolver.js';
import type { InitialCluster } from '../../src/member/bootstrap/new-member.js';
import {
  type OpenedMember,
  type OpenMemberOptions,
  openMember,
} from '../../src/member/bootstrap/open-member.js';
import type { LocalMember } from '../../src/member/local-member.js';
import type { PeerCalls } from '../../src/member/ports/peer-calls.js';
import { publish } from '../../src/member/publish.js';
import { LostEntriesError } from '../../src/member/repair/lost-entries-error.js';
import { VersionMonitor } from '../../src/member/version-monitor.js';
import type { RpcMethod } from '../../src/protocol/grpc/transport.js';
import type { ServerConfig } from '../../src/server/config/server-config.js';
import type { Follower } from '../../src/server/follow/follower.js';
import { Callers } from '../../src/server/services/callers.js';
import { kvService } from '../../src/server/services/kv-service.js';
import { leaseService } from '../../src/server/services/lease-service.js';
import { ReadObserver } from '../../src/server/services/reads/read-observer.js';
import { watchService } from '../../src/server/services/watch-service.js';
import { damageIn, type RowBatch } from '../../src/storage/backend/backend.js';
import { restoreRows } from '../../src/testing/restore-snapshot.js';
import { seededRandom } from '../support/seeded-random.js';
import type { CrashMode } from '../support/simulated-file.js';
import { type DiskImage, SimulatedDisk } from './disk.js';
import type { Observed } from './invariants.js';
import type { SimulatedNetwork } from './network.js';
import { SimulatedProcess } from './process.js';
import type { Scheduler } from './scheduler.js';
import { Violation } from './violation.js';

/** Resolves each host name to itself. */
const NAMES: HostResolver = {
  address: async (host) => host,
  services: async () => [],
};

export const DIRECTORIES = memberDirectories('/data', '');

/** Settings and objects that all members of a simulated cluster share. */
export interface SimulationContext {
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly random: Random;
  readonly settings: OpenMemberOptions['settings'];
  /** Time between progress notifications of watchers, in ms. */
  readonly watchProgressMillis: number;
  readonly fragmentLimitBytes: number;
  /** Duration of one turn of the event loop, in ms. */
  readonly turnMillis: number;
  /** Maximum deviation of the members' clocks from real time, as a fraction. */
  readonly clockDrift: number;
  readonly trace: (text: string) => void;
  readonly loggerOf: (name: string) => Logger;
  /** Called when the process of a member has ended, for any reason. */
  readonly onEnded: (member: SimulatedMember) => void;
  readonly callsOf: (process: SimulatedProcess) => PeerCalls;
  readonly extensionOf?: (
    member: SimulatedMember,
    opened: OpenedMember,
    callers: Callers,
  ) => Extension;
}

/** What a member has beyond the services for keys, leases and watches. */
export interface Extension {
  readonly methods: readonly RpcMethod[];
  /** Runs while the member serves. */
  readonly follower?: Follower | undefined;
}

/** The parts of a running member. */
export interface Life {
  readonly process: SimulatedProcess;
  readonly opened: OpenedMember;
  readonly observed: Observed;
  readonly versions: VersionMonitor;
  readonly methods: ReadonlyMap<string, RpcMethod>;
  readonly follower: Follower | undefined;
  /** Whether the member has published its attributes and is not being stopped. */
  isServing: boolean;
  /** Whether the member is being stopped. */
  isStopping: boolean;
}

/** A member of the simulated cluster: its disks, and its process while it is running. */
export class SimulatedMember {
  readonly name: string;
  readonly id: bigint;
  readonly peerUrl: string;
  readonly disk: SimulatedDisk;
  /** Whether the machine is off, so that nothing starts the member. */
  isOff = false;
  /** Whether the member starts with `--force-new-cluster`. */
  forcesNewCluster = false;
  readonly #context: SimulationContext;
  readonly #initialCluster: () => InitialCluster;
  #life: Life | undefined;
  #process: SimulatedProcess | undefined;
  #isLogDamaged = false;
  #hasOldDamage = false;
  #isTorn = false;
  /** Whether the disk has ever lost or changed bytes of the log that a power loss would keep. */
  #wasLogDamaged = false;
  /** Whether the member's disk may fail. If so, errors from the member are expected. */
  #mayFail = false;
  /**
   * Whether the member has ever started. A member that joins a cluster is allowed to fail until its
   * first successful start.
   */
  #hasJoined = false;
  #isRemoved = false;
  #lives = 0;
  /** Whether the member has published its attributes, so that its log lists the other members. */
  #hasServed = false;
  #isDamaged = false;
  #damages = 0;

  constructor(
    context: SimulationContext,
    name: string,
    initialCluster: () => InitialCluster,
    id: bigint,
  ) {
    this.#context = context;
    this.name = name;
    this.id = id;
    this.peerUrl = peerUrlOf(name);
    this.disk = new SimulatedDisk(context.random);
    this.#initialCluster = initialCluster;
  }

  get life(): Life | undefined {
    return this.#life;
  }

  get process(): SimulatedProcess | undefined {
    return this.#process;
  }

  /** Whether the member has started and published its attributes. */
  get isReady(): boolean {
    return this.#life?.isServing === true;
  }

  /** Whether the member is ready and not a learner. Learners refuse most client requests. */
  get isServing(): boolean {
    return this.isReady && this.local?.isLearner === false;
  }

  get local(): LocalMember | undefined {
    return this.#life?.opened.member;
  }

  /** Whether the log may be damaged, and the member has not served since. */
  get isLogDamaged(): boolean {
    return this.#isLogDamaged;
  }

  /** Whether a power loss may have torn the log, and the member has not served since. */
  get isTorn(): boolean {
    return this.#isTorn;
  }

  /** Whether the database was damaged, and the member has not served from a new one since. */
  get isDamaged(): boolean {
    return this.#isDamaged;
  }

  /** Whether an injected fault or a stop may still end the process. */
  get mayEnd(): boolean {
    return this.#mayFail || this.#life?.isStopping === true;
  }

  /** Whether the member exited because it was removed from the cluster. */
  get isRemoved(): boolean {
    return this.#isRemoved;
  }

  /** Starts the process. The member opens its disks and is ready some time later. */
  start(): void {
    if (this.#process !== undefined || this.#isRemoved || this.isOff) return;
    this.#wasLogDamaged ||= this.#isLogDamaged;
    const { scheduler, random, clockDrift, trace } = this.#context;
    this.#lives++;
    const rate = 1 + (2 * random.float() - 1) * clockDrift;
    const process = new SimulatedProcess(
      `${this.name}.${this.#lives}`,
      scheduler,
      rate,
      // Each start shifts the wall clock, because request ids contain the start time in ms and must
      // not repeat.
      this.#lives * 1000,
      this.#context.turnMillis,
    );
    this.#process = process;
    this.disk.attach(process);
    trace(`${process.name} starts`);
    this.#run(process).catch((error: unknown) => this.#endOpening(process, error));
  }

  async #run(process: SimulatedProcess): Promise<void> {
    const opened = await this.#open(process);
    const { member, node } = opened;
    const id = member.cluster.localMemberId;
    const versions = new VersionMonitor({ member, logger: silentLogger, downgradeCheckMillis: 0 });
    const { methods, follower } = this.#services(opened);
    const life: Life = {
      process,
      opened,
      versions,
      observed: { name: process.name, id, node, member },
      methods: new Map(methods.map((method) => [method.path, method])),
      follower,
      isServing: false,
      isStopping: false,
    };
    this.#life = life;
    this.#hasJoined = true;
    if (member.isCatchingUp) this.#hasOldDamage = false;
    member.start();
    versions.start();
    const attributes = { name: this.name, clientUrls: [`http://${this.name}:2379`] };
    try {
      await publish(member, attributes, silentLogger, versions);
    } catch (error) {
      if (life.isStopping) return;
      throw error;
    }
    if (!life.isStopping) follower?.start();
    life.isServing = true;
    this.#hasServed = true;
    this.#isLogDamaged = false;
    this.#isTorn = false;
    this.#isDamaged = this.disk.isDamaged;
    this.#context.trace(`${process.name} serves`);
  }

  #open(process: SimulatedProcess): Promise<OpenedMember> {
    const { random, settings, network, loggerOf, callsOf } = this.#context;
    return openMember({
      fs: this.disk.fs,
      clock: process,
      random: seededRandom(random.integer(2 ** 31)),
      logger: loggerOf(process.name),
      directories: DIRECTORIES,
      initialCluster: this.#initialCluster(),
      forceNewCluster: this.forcesNewCluster,
      settings,
      auth: {
        tokens: noTokens,
        hashPlainPassword: () => {
          throw new Error('the simulation uses no passwords');
        },
      },
      openBackend: (onFatal) => this.disk.openBackend(process, DIRECTORIES.snap, onFatal),
      createTransport: network.transportOf(process),
      calls: callsOf(process),
      resolver: NAMES,
      onFatal: (error) => this.#endByItself(process, error),
      onRepair: (part) => {
        if (part !== 'log' || this.#wasLogDamaged || this.#mayFail) return;
        this.#refuse('recovers its log', process, 'no synced byte was lost');
      },
    });
  }

  #services(opened: OpenedMember): Extension {
    const { member, watches } = opened;
    const { settings, random, watchProgressMillis, fragmentLimitBytes } = this.#context;
    const callers = new Callers({
      auth: member.auth,
      authorizer: member.authorizer,
      tokens: noTokens,
      catchUp: () => member.linearizableRead(),
      trustsCertificates: true,
    });
    const { methods = [], follower } = this.#context.extensionOf?.(this, opened, callers) ?? {};
    const local = [
      ...methods,
      ...kvService({
        member,
        callers,
        maxTxnOps: 1000,
        maxRequestBytes: settings.maxRequestBytes,
        observer: new ReadObserver({
          clock: member.clock,
          requestClock: member.clock,
          logger: silentLogger,
          warningMillis: settings.warningApplyMillis,
        }),
      }),
      ...leaseService(member, callers, undefined, follower),
      ...watchService({
        hub: watches,
        callers,
        authorizer: member.authorizer,
        clock: member.clock,
        random,
        encodeHeader: (revision) => member.encodeHeader(revision),
        progressIntervalMillis: watchProgressMillis,
        fragmentLimitBytes,
      }),
    ];
    return { methods: follower?.wrap(local) ?? local, follower };
  }

  /** Causes a disk error that the process does not have to survive. */
  breakDisk(): void {
    if (this.#process === undefined) return;
    this.#mayFail = true;
    this.disk.failSoon();
  }

  /** Damages the database. Only once, because the number of repairs is limited. */
  damageDatabase(): void {
    if (!this.#hasServed || this.#damages++ > 0) return;
    this.#context.trace(`the database of ${this.name} is damaged`);
    this.#isDamaged = true;
    this.disk.damage();
  }

  /** Ends the process, and makes a hole in the log or removes its end. */
  async damageLog(): Promise<void> {
    // Damage to an old segment may have stayed, and only a sound log can be damaged exactly.
    if (!this.#hasServed || this.#hasOldDamage) return;
    this.#hasOldDamage = true;
    this.crash('keep');
    this.#isLogDamaged = true;
    const damage = await this.disk.damageLog(DIRECTORIES.wal);
    this.#context.trace(`the log of ${this.name} is damaged: ${damage}`);
  }

  /** Ends the process, and replaces the disks with an older copy. */
  rollBack(image: DiskImage): void {
    this.crash('keep');
    this.#isLogDamaged = true;
    this.disk.restore(image);
    this.#context.trace(`the disks of ${this.name} are rolled back`);
  }

  /** Ends the process, and empties the data directory. */
  empty(): void {
    this.crash('keep');
    this.#isLogDamaged = true;
    this.#hasJoined = false;
    this.disk.empty();
    this.#context.trace(`the disks of ${this.name} are emptied`);
  }

  /** Restores a snapshot with these rows into the directory of a member that is switched off. */
  async restore(rows: readonly RowBatch[]): Promise<void> {
    const { name, token, peerUrls } = this.#initialCluster();
    const config = {
      name,
      dataDir: DIRECTORIES.data,
      initialClusterToken: token,
      initialCluster: new Map([...peerUrls].map(([each, [text]]) => [each, [{ text }]])),
    } as unknown as ServerConfig;
    this.#isLogDamaged = false;
    this.#wasLogDamaged = false;
    await this.disk.rewrite(async (fs, database) => {
      await fs.makeDirectory(DIRECTORIES.wal, { recursive: true });
      await restoreRows(() => rows, config, fs, database);
      await (await fs.open(`${DIRECTORIES.snap}/db.lmdb`, { create: true, write: true })).close();
      for (const path of [DIRECTORIES.snap, DIRECTORIES.member, DIRECTORIES.data, '/']) {
        await fs.syncDirectory(path);
      }
    });
    this.#context.trace(`${name} is restored`);
  }

  /** Ends the process, and never starts it again. */
  abandon(): void {
    this.#isRemoved = true;
    this.crash('keep');
  }

  /** Allows a restored member to give up its data, and to catch up with its old cluster. */
  allowRejoining(): void {
    this.#isLogDamaged = true;
  }

  /** Limits the free disk space until the process ends. */
  fillDisk(freeBytes: number): void {
    if (this.#process === undefined) return;
    this.#mayFail = true;
    this.disk.fill(freeBytes);
  }

  /**
   * Ends the process between two steps. The modes `lose`, `tear` and `garble` also simulate a power
   * loss.
   */
  crash(mode: CrashMode): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#context.trace(`${process.name} crashes: ${mode}`);
    this.#end(process, mode);
  }

  get #isJoining(): boolean {
    return !this.#hasJoined && this.#initialCluster().state === 'existing';
  }

  /** Stops the member gracefully. */
  async stop(): Promise<void> {
    const { process, life } = { process: this.#process, life: this.#life };
    if (process === undefined || life === undefined || life.isStopping) return;
    this.#context.trace(`${process.name} stops`);
    life.isServing = false;
    life.isStopping = true;
    try {
      if (this.#context.random.integer(2) === 0) await life.opened.member.handOver();
      life.opened.watches.close();
      life.versions.stop();
      await life.follower?.stop();
      await life.opened.member.stop();
    } catch (error) {
      if (this.#process === process && !this.#mayFail)
        this.#refuse('does not stop', process, error);
    }
    if (this.#process === process) this.#end(process, 'keep');
  }

  #end(process: SimulatedProcess, mode: CrashMode): void {
    process.kill();
    this.disk.crash(mode);
    this.#mayFail = false;
    this.#isLogDamaged ||= mode === 'garble';
    this.#isTorn ||= mode === 'tear';
    this.#life = undefined;
    this.#process = undefined;
    this.#context.onEnded(this);
  }

  /** Called when the member itself reports that it can't continue. */
  #endByItself(process: SimulatedProcess, error: unknown): void {
    if (this.#process !== process) return;
    this.#context.trace(`${process.name} gives up: ${String(error)}`);
    if (error instanceof Error && error.name === 'MemberRemovedError') this.#isRemoved = true;
    else if (!this.#mayFail && damageIn(error) === undefined && !this.#hasNoticedLoss(error))
      this.#refuse('gives up', process, error);
    this.#end(process, this.#modeAfterFailure());
  }

  /** A member starts again when its leader shows that the log has lost entries. */
  #hasNoticedLoss(error: unknown): boolean {
    return this.#isLogDamaged && error instanceof LostEntriesError;
  }

  #isKnownAsEmptied(error: unknown): boolean {
    return this.#isLogDamaged && /has already been bootstrapped/.test(String(error));
  }

  #endOpening(process: SimulatedProcess, error: unknown): void {
    if (this.#process !== process) return;
    this.#context.trace(`${process.name} does not start: ${String(error)}`);
    if (error instanceof Error && error.name === 'MemberRemovedError') this.#isRemoved = true;
    else if (!this.#mayFail && !this.#isJoining && !this.#isKnownAsEmptied(error))
      this.#refuse('does not start', process, error);
    this.#end(process, this.#modeAfterFailure());
  }

  /**
   * Returns the crash mode after a failure of the member. A disk that has failed may have lost all
   * unsynced data.
   */
  #modeAfterFailure(): CrashMode {
    const modes = this.#mayFail ? (['keep', 'lose', 'tear'] as const) : (['keep'] as const);
    return modes[this.#context.random.integer(modes.length)] ?? 'keep';
  }

  #refuse(what: string, { name }: SimulatedProcess, error: unknown): void {
    const violation = new Violation('no member fails without a cause', `${name} ${what}: ${error}`);
    violation.cause = error;
    this.#context.scheduler.fail(violation);
  }
}

export function peerUrlOf(name: string): string {
  return `http://${name}:2380`;
}
