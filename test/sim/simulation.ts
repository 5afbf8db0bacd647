import { silentLogger } from '../../src/base/logger.js';
import { planCluster } from '../../src/member/bootstrap/new-member.js';
import type { Lease } from '../../src/member/lease/lease.js';
import type { LocalMember } from '../../src/member/local-member.js';
import { MessageType } from '../../src/raft/types.js';
import { MEMBER_SETTINGS } from '../support/in-memory-member.js';
import type { KeyspaceModel } from '../support/keyspace-model.js';
import { seededRandom } from '../support/seeded-random.js';
import { Chronicle } from './chronicle.js';
import { LONG_TTL_SECONDS, SimulatedClient } from './client.js';
import { Faults } from './faults.js';
import { checkHistory } from './history-checker.js';
import { Invariants } from './invariants.js';
import { checkLeases } from './lease-checker.js';
import { LeaseHolder } from './lease-holder.js';
import { peerUrlOf, SimulatedMember, type SimulationContext } from './member.js';
import { MembershipOperator } from './membership.js';
import { SimulatedNetwork } from './network.js';
import type { Operation, OperationRecord } from './operations.js';
import { SimulatedPeerCalls } from './peer-calls.js';
import type { SimulatedProcess } from './process.js';
import { type Profile, profileOf, showProfile } from './profile.js';
import { Scene } from './scene.js';
import { NO_PROCESS, type Owner, Scheduler } from './scheduler.js';
import { Trace } from './trace.js';
import { Violation } from './violation.js';
import { checkWatch } from './watch-checker.js';
import { WatchingClient } from './watching-client.js';

/** Time in which the members must recover after the last fault, in virtual ms. */
const HEALING_MILLIS = 30_000;
const LOOK_MILLIS = 50;

export interface RunReport {
  readonly profile: Profile;
  readonly steps: number;
  readonly operations: number;
  readonly answered: number;
  readonly revisions: number;
  readonly leaderTerms: number;
  readonly snapshots: number;
  /** Number of members whose damaged database was replaced. */
  readonly repairs: number;
  /** Number of members that replaced a log which had lost entries. */
  readonly recoveries: number;
  /** For how long a client kept one lease alive, in virtual ms. */
  readonly heldMillis: number;
  /** Number of members added. */
  readonly joined: number;
  /** Number of members that were removed and have noticed it. */
  readonly removed: number;
  readonly virtualMillis: number;
}

/** Thrown if a run broke a rule. The message explains how to reproduce it. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError';
  readonly profile: Profile;

  /** @param command runs the same simulation again */
  constructor(profile: Profile, command: string, cause: unknown, trace: readonly string[]) {
    const what = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    super(
      `seed ${profile.seed}: ${what}\n${showProfile(profile)}\n${trace.join('\n')}\n` +
        `reproduce: ${command}`,
      { cause },
    );
    this.profile = profile;
  }
}

export interface RunOptions {
  /** Whether the trace includes the members' logs. */
  readonly isVerbose?: boolean;
  /** Settings that replace those of the seed's profile. */
  readonly profile?: Partial<Profile>;
  /** Replaces the random load and faults, and starts the members. All checks still apply. */
  readonly script?: (scene: Scene) => Promise<void>;
}

function commandOf(seed: number, { profile = {}, script }: RunOptions): string {
  if (script !== undefined) return `run this test with ETCDKIT_SCALE=0 ETCDKIT_SEED=${seed}`;
  const isChanged = Object.keys(profile).length > 0;
  const changes = isChanged ? ` ETCDKIT_SIM_PROFILE='${JSON.stringify(profile)}'` : '';
  return `ETCDKIT_SCALE=0 ETCDKIT_SEED=${seed}${changes} npx vitest run test/sim/simulation.test.ts`;
}

/**
 * Runs the simulation of a seed.
 * @throws SimulationError if a rule was broken
 */
export async function runSeed(seed: number, options: RunOptions = {}): Promise<RunReport> {
  const simulation = new Simulation(seed, options);
  return simulation.run();
}

class Simulation {
  readonly #scheduler = new Scheduler();
  readonly #profile: Profile;
  readonly #random;
  readonly #network: SimulatedNetwork;
  readonly #chronicle = new Chronicle();
  readonly #invariants: Invariants;
  readonly #members: SimulatedMember[] = [];
  readonly #clients: SimulatedClient[] = [];
  readonly #watchers: WatchingClient[] = [];
  readonly #records: OperationRecord[] = [];
  #holder: LeaseHolder | undefined;
  readonly #faults: Faults;
  readonly #operator: MembershipOperator;
  readonly #trace = new Trace(this.#scheduler);
  #snapshots = 0;
  readonly #options: RunOptions;

  constructor(seed: number, options: RunOptions) {
    this.#random = seededRandom(seed);
    this.#profile = { ...profileOf(seed, this.#random), ...options.profile };
    this.#options = options;
    this.#network = new SimulatedNetwork(this.#scheduler, this.#random);
    this.#invariants = new Invariants(this.#scheduler, this.#chronicle);
    // Beside etcd, a repair can wait forever once a removal has left two voters.
    const { ignoresStateRequests, faults } = this.#profile;
    this.#network.ignoresStateRequests = ignoresStateRequests && !faults.includes('member-change');
    this.#network.onSent = (from, message) => {
      if (message.type === MessageType.Snap) this.#snapshots++;
      this.#invariants.noteMessage(from, message);
      this.#faults.noteMessage('sent', from, message);
    };
    this.#network.onArrived = (to, message) => this.#faults.noteMessage('arrived', to, message);
    this.#scheduler.afterStep = (owner) => this.#checkMembers(owner);
    const context = this.#newContext();
    this.#makeMembers(context);
    this.#operator = new MembershipOperator({
      context,
      random: this.#random,
      members: this.#members,
    });
    this.#makeClients();
    this.#faults = new Faults({
      profile: this.#profile,
      random: this.#random,
      scheduler: this.#scheduler,
      network: this.#network,
      members: () => this.#members.filter(({ isRemoved }) => !isRemoved),
      changeMembers: () => this.#operator.change(),
      onRollback: ({ id }) => this.#invariants.forgetEntries(id),
      trace: (text) => this.#trace.note(text),
    });
  }

  async run(): Promise<RunReport> {
    const onStray = (error: unknown): void =>
      this.#scheduler.fail(new Error('unhandled rejection', { cause: error }));
    process.on('unhandledRejection', onStray);
    try {
      await this.#scheduler.run(this.#simulate());
    } catch (error) {
      const command = commandOf(this.#profile.seed, this.#options);
      throw new SimulationError(this.#profile, command, error, this.#trace.lastLines());
    } finally {
      process.off('unhandledRejection', onStray);
    }
    return {
      profile: this.#profile,
      steps: this.#scheduler.steps,
      operations: this.#records.length,
      answered: this.#records.filter(({ outcome }) => outcome.kind === 'answered').length,
      revisions: this.#chronicle.lastRevision,
      leaderTerms: this.#invariants.leaderTerms,
      snapshots: this.#snapshots,
      repairs: this.#members.filter(({ disk }) => disk.wasRepaired).length,
      recoveries: this.#invariants.recoveries,
      heldMillis: this.#holder?.heldMillis ?? 0,
      joined: this.#members.length - this.#profile.members,
      removed: this.#members.filter(({ isRemoved }) => isRemoved).length,
      virtualMillis: this.#scheduler.now,
    };
  }

  async #simulate(): Promise<void> {
    await (this.#options.script?.(this.#newScene()) ?? this.#work());
    this.#faults.heal();
    await this.#checkRecovery();
    await this.#verify();
  }

  async #work(): Promise<void> {
    const { durationMillis } = this.#profile;
    for (const member of this.#members) member.start();
    for (const watcher of this.#watchers) watcher.start();
    await Promise.all([
      ...this.#clients.map((client) => client.work(durationMillis)),
      this.#holder?.work(durationMillis),
      this.#faults.work(durationMillis),
    ]);
  }

  #newScene(): Scene {
    return new Scene({
      profile: this.#profile,
      network: this.#network,
      members: this.#members,
      clients: this.#clients,
      faults: this.#faults,
      invariants: this.#invariants,
      trace: (text) => this.#trace.note(text),
      states: () => this.#states(),
    });
  }

  /**
   * Checks progress after the last fault: all members become ready, each voter accepts a write,
   * leases expire, and all members and watchers catch up.
   */
  async #checkRecovery(): Promise<void> {
    const deadline = this.#scheduler.now + HEALING_MILLIS;
    let names: string;
    // Repeat if the members have changed: a membership change that started earlier may still be
    // applied.
    do {
      names = this.#names();
      await this.#waitUntil('all members serve', deadline, () => this.#allServe());
      for (const member of this.#present()) await this.#writeAt(member, deadline);
      await this.#waitUntil('leases that nobody renews have expired', deadline, () =>
        this.#present().every(({ local }) => local?.lessor.list().every(isLong)),
      );
      await this.#waitUntil('all members have the same applied index', deadline, () =>
        this.#allAppliedTheSame(),
      );
      await this.#waitUntil('all watchers have received all events', deadline, () =>
        this.#watchers.every((watch) => this.#checkWatch(watch)),
      );
      // Also repeat if a member has exited in the meantime, for example because a delayed sync has
      // just failed.
    } while (names !== this.#names() || !this.#allServe() || !this.#allAppliedTheSame());
  }

  #allServe(): boolean {
    return this.#present().every(({ isReady }) => isReady);
  }

  #allAppliedTheSame(): boolean {
    return new Set(this.#present().map(({ local }) => local?.appliedIndex)).size === 1;
  }

  #names(): string {
    return this.#present()
      .map(({ name }) => name)
      .join();
  }

  async #writeAt(member: SimulatedMember, deadline: number): Promise<void> {
    let count = 0;
    while (member.isServing && this.#present().includes(member)) {
      const value = `end.${member.name}.${this.#scheduler.steps}.${count++}`;
      const put: Operation = { kind: 'put', key: 'k0', value, lease: 0n };
      const record = await this.#clients[0]?.send(put, member);
      if (record?.outcome.kind === 'answered') return;
      this.#require('every member accepts writes', deadline);
    }
  }

  async #waitUntil(what: string, deadline: number, isTrue: () => boolean): Promise<void> {
    while (!isTrue()) {
      this.#operator.adopt();
      this.#require(what, deadline);
      await this.#scheduler.sleep(LOOK_MILLIS);
    }
  }

  #require(what: string, deadline: number): void {
    if (this.#scheduler.now < deadline) return;
    throw new Violation('progress', `not within ${HEALING_MILLIS} ms: ${what}\n${this.#states()}`);
  }

  #states(): string {
    return this.#members.map((member) => `${member.name}: ${stateOf(member)}`).join('\n');
  }

  #present(): SimulatedMember[] {
    return this.#operator.present();
  }

  #checkWatch(watch: WatchingClient): boolean {
    const asked = this.#records.flatMap(({ operation }) =>
      operation.kind === 'compact' ? [operation.revision] : [],
    );
    return checkWatch({
      chronicle: this.#chronicle.entries,
      compactedTo: Math.max(0, ...asked),
      watch,
    });
  }

  async #verify(): Promise<void> {
    for (const watcher of this.#watchers) watcher.stop();
    const model = checkHistory({ chronicle: this.#chronicle.entries, records: this.#records });
    let first: { readonly name: string; readonly text: string } | undefined;
    for (const { name, local } of this.#present()) {
      if (local === undefined) continue;
      const { hash, compactRevision } = await local.store.hashKeyValues(0);
      if (model.currentRevision !== local.store.currentRevision) {
        throw new Violation(
          'equal state',
          `${name} is at revision ${local.store.currentRevision}, not ${model.currentRevision}`,
        );
      }
      requireHash(model, name, hash, compactRevision);
      this.#checkLeases(local);
      const leases = local.lessor
        .list()
        .map(({ id, keys }) => `${id}:${[...keys].sort()}`)
        .sort();
      const members = local.cluster.members().map(({ id, isLearner }) => `${id}${isLearner}`);
      const text = JSON.stringify({ hash, compactRevision, leases, members });
      first ??= { name, text };
      if (text !== first.text) {
        throw new Violation('equal state', `${name} has ${text}, ${first.name} ${first.text}`);
      }
    }
  }

  #checkLeases({ lessor, electionMillis }: LocalMember): void {
    checkLeases({
      chronicle: this.#chronicle.entries,
      records: this.#records,
      remaining: new Set(lessor.list().map(({ id }) => id)),
      now: this.#scheduler.now,
      marginMillis: 2 * electionMillis,
      clockDrift: this.#profile.clockDrift,
    });
  }

  #checkMembers(owner: Owner): void {
    for (const { life } of this.#members) {
      if (life === undefined || life.isStopping) continue;
      if (owner === life.process || owner === NO_PROCESS) this.#invariants.check(life.observed);
    }
  }

  #makeMembers(context: SimulationContext): void {
    const names = Array.from({ length: this.#profile.members }, (_, at) => `m${at}`);
    const peerUrls = new Map(names.map((name) => [name, [peerUrlOf(name)]]));
    for (const name of names) {
      const initial = {
        name,
        peerUrls,
        advertisedPeerUrls: [peerUrlOf(name)],
        token: 'sim',
        state: 'new' as const,
      };
      const id = planCluster(initial).memberId;
      this.#members.push(new SimulatedMember(context, name, () => initial, id));
    }
  }

  #makeClients(): void {
    const members = (): readonly SimulatedMember[] => this.#members;
    const newClient = (name: string): SimulatedClient =>
      new SimulatedClient({
        name,
        profile: this.#profile,
        network: this.#network,
        random: this.#random,
        members,
        records: this.#records,
      });
    for (let at = 0; at < this.#profile.clients; at++) this.#clients.push(newClient(`c${at}`));
    if (this.#profile.holdsLease) {
      this.#holder = new LeaseHolder({
        client: newClient('holder'),
        network: this.#network,
        chronicle: this.#chronicle,
        members: () => this.#members.filter(({ isRemoved }) => !isRemoved),
      });
    }
    for (let at = 0; at < this.#profile.watchers; at++) {
      this.#watchers.push(
        new WatchingClient({
          name: `w${at}`,
          key: at === 0 ? 'k' : 'k0',
          end: at === 0 ? 'm' : '',
          network: this.#network,
          random: this.#random,
          members,
          onFailure: (error) => this.#scheduler.fail(error),
        }),
      );
    }
  }

  #newContext(): SimulationContext {
    const { heartbeatMillis, electionTicks, preVote, clockDrift } = this.#profile;
    const { snapshotCount, snapshotCatchUpEntries, walSegmentBytes } = this.#profile;
    const { leaseCheckpointMillis, persistsLeaseCheckpoints } = this.#profile;
    return {
      scheduler: this.#scheduler,
      network: this.#network,
      random: this.#random,
      settings: {
        ...MEMBER_SETTINGS,
        heartbeatMillis,
        electionTicks,
        preVote,
        snapshotCount,
        snapshotCatchUpEntries,
        walSegmentBytes,
        compactionBatchLimit: 10,
        // The clock stands still within a turn, so a value of 0 interrupts a large entry after
        // every step.
        applySliceMillis: 0,
        leaseCheckpointMillis,
        persistsLeaseCheckpoints,
      },
      watchProgressMillis: 300,
      fragmentLimitBytes: 200,
      // Turns must take time, or no fault could occur while a large entry is being applied.
      turnMillis: this.#profile.keysAtOnce > 0 ? 1 : 0,
      clockDrift,
      trace: (text) => this.#trace.note(text),
      loggerOf: (name) => (this.#options.isVerbose ? this.#trace.loggerOf(name) : silentLogger),
      onEnded: (member) => this.#faults.startAgain(member),
      callsOf: (process: SimulatedProcess) =>
        new SimulatedPeerCalls(this.#network, () => this.#members, process),
    };
  }
}

/** Checks the hash of a member against the hash that the model computes. */
function requireHash(
  model: KeyspaceModel,
  name: string,
  hash: number,
  compactRevision: number,
): void {
  if (compactRevision > model.compactRevision) model.compact(compactRevision);
  if (model.live.size === 0) return;
  const expected = model.hashAt(model.currentRevision);
  if (hash === expected) return;
  throw new Violation('equal state', `${name} has the hash ${hash}, not ${expected}`);
}

function isLong({ ttlSeconds }: Lease): boolean {
  return ttlSeconds >= LONG_TTL_SECONDS;
}

function stateOf({ local, isServing, isRemoved, process }: SimulatedMember): string {
  if (local === undefined) {
    if (isRemoved) return 'removed';
    return process === undefined ? 'down' : 'starting';
  }
  const { term, leaderId, committedIndex, appliedIndex } = local;
  return JSON.stringify({
    isServing,
    term,
    leader: leaderId.toString(16),
    committedIndex,
    appliedIndex,
    revision: local.store.currentRevision,
  });
}
