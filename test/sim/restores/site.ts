import { silentLogger } from '../../../src/base/logger.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import { type InitialCluster, planCluster } from '../../../src/member/bootstrap/new-member.js';
import { BUCKETS, type RowBatch } from '../../../src/storage/backend/backend.js';
import { MEMBER_SETTINGS } from '../../support/in-memory-member.js';
import { IS_ONE_SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { sendOperation } from '../connection.js';
import type { DiskImage } from '../disk.js';
import { Faults } from '../faults.js';
import { DIRECTORIES, peerUrlOf, SimulatedMember, type SimulationContext } from '../member.js';
import { SimulatedNetwork } from '../network.js';
import type { Operation } from '../operations.js';
import { SimulatedPeerCalls } from '../peer-calls.js';
import { type Profile, profileOf } from '../profile.js';
import { running } from '../scene.js';
import { Scheduler } from '../scheduler.js';
import { SimulationError } from '../simulation.js';
import { Trace } from '../trace.js';
import { Violation } from '../violation.js';
import { Generation } from './generation.js';

const CLIENT_TIMEOUT_MILLIS = 2500;
const PATIENT_MILLIS = 60_000;
const READ_ALL: Operation = {
  kind: 'range',
  key: 'k',
  end: 'l',
  isSerializable: false,
  revision: 0,
};

export interface SavedSnapshot {
  readonly rows: readonly RowBatch[];
  readonly keys: readonly string[];
}

/** The disks of all machines at one moment, and what the cluster had by then. */
export interface MachineImages {
  readonly disks: ReadonlyMap<SimulatedMember, DiskImage>;
  readonly generation: Generation;
}

/**
 * A simulated cluster whose data directories an operator replaces. It knows which generation each
 * member should serve, and checks every answer against that.
 */
export class Site {
  readonly scheduler = new Scheduler();
  readonly random: Random;
  readonly profile: Profile;
  readonly network: SimulatedNetwork;
  readonly members: readonly SimulatedMember[];
  faults: Faults;
  readonly #trace = new Trace(this.scheduler);
  readonly #generations = new Map<SimulatedMember, Generation>();
  readonly #states = new Map<string, InitialCluster['state']>();
  #writes = 0;

  constructor(seed: number, changes: Partial<Profile>) {
    this.random = seededRandom(seed);
    const defaults = { heartbeatMillis: 100, electionTicks: 10, walSegmentBytes: 16_384 };
    this.profile = { ...profileOf(seed, this.random), ...defaults, ...changes };
    this.network = new SimulatedNetwork(this.scheduler, this.random);
    this.network.onSent = (from, message) => this.faults.noteMessage('sent', from, message);
    this.network.onArrived = (to, message) => this.faults.noteMessage('arrived', to, message);
    this.faults = this.newFaults();
    const names = Array.from({ length: this.profile.members }, (_, at) => `m${at}`);
    const context = this.#newContext();
    this.members = names.map((name) => {
      const initial = (): InitialCluster => ({
        name,
        peerUrls: new Map(names.map((each) => [each, [peerUrlOf(each)]])),
        advertisedPeerUrls: [peerUrlOf(name)],
        token: 'sim',
        state: this.#states.get(name) ?? 'new',
      });
      return new SimulatedMember(context, name, initial, planCluster(initial()).memberId);
    });
    const first = new Generation('the first founding', []);
    for (const member of this.members) this.#generations.set(member, first);
  }

  /** @throws SimulationError if a rule was broken */
  async run(script: () => Promise<void>): Promise<void> {
    const onStray = (error: unknown): void =>
      this.scheduler.fail(new Error('unhandled rejection', { cause: error }));
    process.on('unhandledRejection', onStray);
    try {
      await this.scheduler.run(script());
    } catch (error) {
      const command = `run this test with ETCDKIT_SCALE=0 ETCDKIT_SEED=${this.profile.seed}`;
      throw new SimulationError(this.profile, command, error, this.#trace.lastLines());
    } finally {
      process.off('unhandledRejection', onStray);
    }
  }

  readonly trace = (text: string): void => this.#trace.note(text);

  newFaults(): Faults {
    return new Faults({
      profile: this.profile,
      random: this.random,
      scheduler: this.scheduler,
      network: this.network,
      members: () => this.members,
      changeMembers: () => {},
      trace: this.trace,
    });
  }

  generationOf(member: SimulatedMember): Generation {
    return this.#generations.get(member) as Generation;
  }

  start(...members: SimulatedMember[]): void {
    for (const member of members) {
      member.isOff = false;
      member.start();
    }
  }

  stop(...members: SimulatedMember[]): void {
    for (const member of members) {
      member.isOff = true;
      member.crash('keep');
    }
  }

  save(member: SimulatedMember): SavedSnapshot {
    const { backend, store } = running(member);
    const all = Buffer.alloc(0);
    return {
      rows: BUCKETS.map((bucket) => ({ bucket, rows: [...backend.range(bucket, all)] })),
      keys: [...store.changesFrom(2)].flatMap(({ events }) => [...events].map(({ key }) => key)),
    };
  }

  /** Stops a member and restores it. */
  async restore(member: SimulatedMember, saved: SavedSnapshot, to: Generation): Promise<void> {
    this.stop(member);
    this.#generations.set(member, to);
    await member.restore(saved.rows);
  }

  /** Copies the disks of all members at one moment, and lets the cluster go on. */
  async imageMachines(): Promise<MachineImages> {
    this.stop(...this.members);
    const disks = new Map(this.members.map((member) => [member, member.disk.image()]));
    const name = `the rollback to ${Math.round(this.scheduler.now)}`;
    const generation = this.generationOf(this.members[0] as SimulatedMember).fork(name);
    this.start(...this.members);
    await this.settle();
    return { disks, generation };
  }

  /** Stops a member and rolls its machine back. */
  rollBack(member: SimulatedMember, { disks }: MachineImages, to: Generation): void {
    this.stop(member);
    this.#generations.set(member, to);
    member.rollBack(disks.get(member) as DiskImage);
  }

  /** Stops a member and empties it. */
  empty(member: SimulatedMember, state: InitialCluster['state'], to: Generation): void {
    this.stop(member);
    this.#generations.set(member, to);
    this.setState(member, state);
    member.empty();
  }

  /** Sets `--initial-cluster-state` for the next start. */
  setState({ name }: SimulatedMember, state: InitialCluster['state']): void {
    this.#states.set(name, state);
  }

  /** Stops all members, and leaves their directories as an earlier release would have. */
  async forgetHistories(): Promise<void> {
    this.stop(...this.members);
    for (const { disk } of this.members) {
      await disk.edit((fs) => fs.remove(`${DIRECTORIES.snap}/history`));
    }
  }

  /** Writes a new key. Returns whether that was acknowledged. */
  async write(member: SimulatedMember): Promise<boolean> {
    const key = `k${this.#writes++}`;
    const generation = this.generationOf(member);
    const isOver = generation.isOver;
    generation.noteAttempt(key);
    const put: Operation = { kind: 'put', key, value: '', lease: 0n };
    const { kind } = await sendOperation(this.network, member, put, CLIENT_TIMEOUT_MILLIS);
    if (kind !== 'answered') return false;
    if (isOver) throw new Violation('no member from before serves', `${member.name} took ${key}`);
    generation.noteAcknowledged(key);
    return true;
  }

  /** Reads all keys, and checks them. Returns whether the member has answered. */
  async read(member: SimulatedMember): Promise<boolean> {
    const check = this.generationOf(member).beginRead(member.name);
    const outcome = await sendOperation(this.network, member, READ_ALL, CLIENT_TIMEOUT_MILLIS);
    if (outcome.kind !== 'answered') return false;
    check([...outcome.answer.content.matchAll(/k\d+/g)].map(([key]) => key));
    return true;
  }

  /** Waits until each of the members has acknowledged a write and answered a read. */
  async serve(members = this.members, limitMillis = PATIENT_MILLIS): Promise<void> {
    const deadline = this.scheduler.now + limitMillis;
    for (const member of members) {
      while (!(await this.write(member)) || !(await this.read(member))) {
        if (this.scheduler.now > deadline) this.failLiveness(`${member.name} serves`, limitMillis);
        await this.scheduler.sleep(200);
      }
    }
  }

  async until(what: string, holds: () => boolean, limitMillis = PATIENT_MILLIS): Promise<void> {
    if (!(await this.scheduler.when(holds, limitMillis))) this.failLiveness(what, limitMillis);
  }

  /** Waits until all members serve and have applied the same, and compares their hashes. */
  async settle(): Promise<void> {
    await this.serve();
    // Members save the commit index with the next entry.
    await this.serve();
    const applied = () => new Set(this.members.map(({ local }) => local?.appliedIndex));
    await this.until('all have applied the same', () => applied().size === 1);
    const { currentRevision } = running(this.members[0] as SimulatedMember).store;
    const hashes = this.members.map((each) => running(each).store.hashKeyValues(currentRevision));
    if (new Set((await Promise.all(hashes)).map(({ hash }) => hash)).size === 1) return;
    throw new Violation('equal state', `the hashes differ\n${this.#describe()}`);
  }

  failLiveness(what: string, limitMillis: number): never {
    throw new Violation('liveness', `not within ${limitMillis} ms: ${what}\n${this.#describe()}`);
  }

  #describe(): string {
    const lines = this.members.map((member) => {
      const { name, local, isServing } = member;
      const state = local && [isServing, local.term, local.appliedIndex, local.history.text];
      return `${name} of ${this.generationOf(member).name}: ${JSON.stringify(state)}`;
    });
    return lines.join('\n');
  }

  #newContext(): SimulationContext {
    const { heartbeatMillis, electionTicks, preVote, walSegmentBytes } = this.profile;
    const { snapshotCount, snapshotCatchUpEntries } = this.profile;
    const isVerbose = IS_ONE_SEED;
    return {
      scheduler: this.scheduler,
      network: this.network,
      random: this.random,
      settings: {
        ...MEMBER_SETTINGS,
        heartbeatMillis,
        electionTicks,
        preVote,
        snapshotCount,
        snapshotCatchUpEntries,
        walSegmentBytes,
      },
      watchProgressMillis: 300,
      fragmentLimitBytes: 200,
      turnMillis: 0,
      clockDrift: 0,
      trace: this.trace,
      loggerOf: (name) => (isVerbose ? this.#trace.loggerOf(name) : silentLogger),
      onEnded: (member) => this.faults.startAgain(member),
      callsOf: (process) => new SimulatedPeerCalls(this.network, () => this.members, process),
    };
  }
}
