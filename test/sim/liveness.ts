import { seededRandom } from '../support/seeded-random.js';
import { LONG_TTL_SECONDS } from './client.js';
import { GOOD_DISK } from './disk.js';
import { isSound } from './faults.js';
import { afflict } from './lasting-faults.js';
import type { SimulatedMember } from './member.js';
import { type Fault, type Profile, pick, some } from './profile.js';
import { running, type Scene } from './scene.js';
import { runSeed } from './simulation.js';
import { Violation } from './violation.js';
import { WatchingClient } from './watching-client.js';

const TTL_SECONDS = 5;

/**
 * The time that each step may take with the default timeouts, as `src/member/DESIGN.md` states it:
 * so many ms, and the time of so many syncs. Pauses of all disks do not count.
 */
export const BOUNDS = {
  'there is a leader': { millis: 15_000, syncs: 40 },
  'writes succeed': { millis: 10_000, syncs: 20 },
  'watches arrive': { millis: 500, syncs: 10 },
  'abandoned leases end': { millis: TTL_SECONDS * 1000 + 600, syncs: 10 },
} as const;

/** A damaged member that recovers causes an election, after which leases start again as in etcd. */
const RECOVERY_MILLIS = BOUNDS['there is a leader'].millis;

const FAULTS: readonly Fault[] = [
  'crash',
  'crash-at-message',
  'blackout',
  'isolate',
  'one-way',
  'split',
  'pause',
  'slow-disk',
  'hung-disk',
  'shared-pause',
  'broken-disk',
  'full-disk',
  'bad-network',
  'stop',
  'transfer',
  'damage',
  'log-damage',
];

/** How the disks of the majority behave. */
const DISKS = ['fast', 'fast', 'slow', 'pausing'] as const;
const SLOW_SYNC_MILLIS = [200, 1200];
const PAUSE_MILLIS = 2000;
const PAUSE_PERIOD_MILLIS = 5000;
/** The syncs of a disk that lags behind the others before a power cut, in ms. */
const LAG_MILLIS = 200;
const WRITE_MILLIS = 400;
const RENEWAL_MILLIS = 1000;
const [ABANDONED, RENEWED] = [1n << 51n, 1n << 52n];

/** The share of its bound that each step has used. */
export type LivenessReport = Partial<Record<keyof typeof BOUNDS, number>>;

/**
 * After random faults a majority becomes sound, and the other members' faults stay for ever. The
 * majority must then work within {@link BOUNDS}, without an operator.
 * @throws SimulationError
 */
export async function runLiveness(seed: number, isVerbose = false): Promise<LivenessReport> {
  const report: LivenessReport = {};
  const script = (scene: Scene) => new LivenessRun(scene, report).run();
  await runSeed(seed, { profile: livenessProfile(seed), script, isVerbose });
  return report;
}

function livenessProfile(seed: number): Partial<Profile> {
  const random = seededRandom(~seed);
  return {
    members: pick(random, [1, 3, 3, 3, 3, 3, 5]),
    faults: some(random, FAULTS),
    faultMillis: pick(random, [300, 1000]),
    durationMillis: 1000 + random.integer(2500),
    clients: 2,
    watchers: 0,
    thinkMillis: 150,
    valueBytes: 150,
    keysAtOnce: 0,
    heartbeatMillis: 100,
    electionTicks: 10,
    preVote: true,
    clockDrift: 0,
    holdsLease: false,
    leaseCheckpointMillis: undefined,
    walSegmentBytes: pick(random, [16_384, 262_144]),
  };
}

class LivenessRun {
  readonly #scene: Scene;
  readonly #report: LivenessReport;
  readonly #majority: SimulatedMember[] = [];
  #syncMillis = 0;
  /** When the disks began to pause. */
  #firstPause: number | undefined;
  /** End what would otherwise go on for ever. */
  readonly #ends: (() => void)[] = [];

  constructor(scene: Scene, report: LivenessReport) {
    this.#scene = scene;
    this.#report = report;
  }

  async run(): Promise<void> {
    const scene = this.#scene;
    const { profile, clients, faults, network } = scene.parts;
    // In some runs the faults begin while the cluster forms.
    if (network.random.integer(4) === 0) scene.start(...scene.members);
    else await scene.serve(...scene.members);
    const until = scene.now + profile.durationMillis;
    const load = clients.map((client) => client.work(until));
    await faults.work(until);
    if (network.random.integer(3) === 0) await this.#cutPower();
    const resumed = Math.max(...scene.members.map(({ process }) => process?.pausedUntil ?? 0));
    this.#healMajority();
    this.#chooseDisks();
    await this.#checkWrites();
    await this.#checkWatches();
    // The timers that a pause has postponed stay late, and leases rightly gain that time.
    await scene.sleep(resumed - scene.now);
    await this.#checkLeases();
    for (const end of this.#ends) end();
    await Promise.all(load);
  }

  /**
   * All members lose power amid writes, and keep any of their unsynced sectors. The majority will
   * need a member whose disk lagged behind the others.
   */
  async #cutPower(): Promise<void> {
    const scene = this.#scene;
    const { members, network, faults } = scene.parts;
    faults.heal();
    await scene.until('there is a leader', () => scene.leader?.isServing === true);
    const leader = scene.leader as SimulatedMember;
    const lagging = pick(network.random, members.filter(isSound));
    lagging.disk.conditions = { ...GOOD_DISK, syncMillis: LAG_MILLIS };
    this.#majority.push(lagging);
    const end = scene.repeat(LAG_MILLIS / 8, () => void scene.write(leader));
    await scene.sleep((1 + network.random.float()) * LAG_MILLIS);
    end();
    for (const member of members) member.crash('tear');
  }

  #healMajority(): void {
    const { members, faults, network } = this.#scene.parts;
    const sound = members.filter((member) => isSound(member) && !this.#majority.includes(member));
    while (2 * this.#majority.length < members.length) {
      if (sound.length === 0) throw new Error('the faults have damaged a majority');
      this.#majority.push(...sound.splice(network.random.integer(sound.length), 1));
    }
    for (const member of members) if (member.mayEnd) member.crash('keep');
    faults.heal(this.#majority);
    for (const member of members) {
      if (this.#majority.includes(member)) continue;
      this.#ends.push(afflict(member, this.#majority, this.#scene.parts));
    }
  }

  #chooseDisks(): void {
    const scene = this.#scene;
    const { network, trace } = scene.parts;
    const disks = pick(network.random, DISKS);
    const working = scene.members.filter(({ disk }) => !disk.isHung);
    if (disks === 'slow') this.#syncMillis = pick(network.random, SLOW_SYNC_MILLIS);
    for (const { disk } of working)
      disk.conditions = { ...GOOD_DISK, syncMillis: this.#syncMillis };
    if (disks === 'pausing') {
      this.#firstPause = scene.now;
      this.#repeat(PAUSE_PERIOD_MILLIS, () => void scene.pauseDisks(PAUSE_MILLIS, working));
    }
    trace(`for ever: ${disks} disks, with syncs of ${this.#syncMillis} ms`);
  }

  /**
   * Returns the members of the majority that can reach the leader. As in etcd, a leader outside the
   * majority stays as long as it can commit, and nobody relays its messages.
   */
  #served(): SimulatedMember[] {
    const { leader, parts } = this.#scene;
    return this.#majority.filter(
      ({ id }) =>
        leader && !parts.network.isCut(id, leader.id) && !parts.network.isCut(leader.id, id),
    );
  }

  async #checkWrites(): Promise<void> {
    const scene = this.#scene;
    const written = new Set<SimulatedMember>();
    let turn = 0;
    this.#repeat(WRITE_MILLIS, async () => {
      const member = this.#majority[turn++ % this.#majority.length] as SimulatedMember;
      if ((await scene.write(member)).outcome.kind === 'answered') written.add(member);
    });
    // A leader counts if it has applied an entry that was not yet in its log.
    const former = scene.members.map(({ life }) => life?.opened.node.raft.core.log);
    const lastIndexes = new Map(former.map((log) => [log, log?.lastIndex()]));
    await this.#within('there is a leader', () => {
      const log = scene.leader?.life?.opened.node.raft.core.log;
      return log !== undefined && log.applied > (lastIndexes.get(log) ?? 0);
    });
    await this.#within('writes succeed', () => {
      const served = this.#served();
      return served.length > 0 && served.every((member) => written.has(member));
    });
  }

  async #checkWatches(): Promise<void> {
    const { network } = this.#scene.parts;
    const watchers = this.#served().map(
      (member) =>
        new WatchingClient({
          name: `watcher at ${member.name}`,
          key: 'k0',
          end: '',
          network,
          random: network.random,
          members: () => [member],
          onFailure: (error) => network.scheduler.fail(error),
        }),
    );
    for (const watcher of watchers) watcher.start();
    await this.#scene.until('watches begin', () => watchers.every((each) => each.startRevision));
    void this.#scene.write(pick(network.random, this.#served()));
    await this.#within('watches arrive', () =>
      watchers.every(({ notes }) => notes.some(({ kind }) => kind === 'event')),
    );
    for (const watcher of watchers) watcher.stop();
  }

  /** The leases that the random clients have left are older and shorter, so they must end too. */
  async #checkLeases(): Promise<void> {
    const scene = this.#scene;
    const recoveryMillis = RECOVERY_MILLIS * scene.members.filter((each) => !isSound(each)).length;
    await scene.until('there is still a leader', () => this.#served().length > 0, recoveryMillis);
    const member = pick(scene.parts.network.random, this.#served());
    void scene.send({ kind: 'grant', lease: RENEWED, ttlSeconds: 3 }, member);
    await scene.until('a lease begins', () => scene.leader?.local?.lessor.has(RENEWED) === true);
    this.#repeat(
      RENEWAL_MILLIS,
      () => void scene.send({ kind: 'keepAlive', lease: RENEWED }, member),
    );
    await scene.grant(member, ABANDONED, TTL_SECONDS);
    const { lessor } = running(member);
    const abandoned = lessor
      .list()
      .filter(({ id, ttlSeconds }) => id !== RENEWED && ttlSeconds < LONG_TTL_SECONDS);
    await this.#within(
      'abandoned leases end',
      () => !abandoned.some(({ id }) => lessor.has(id)),
      recoveryMillis,
    );
    if (!lessor.has(RENEWED)) throw new Violation('leases', 'a lease that was renewed has ended');
    void scene.send({ kind: 'revoke', lease: RENEWED }, member);
  }

  #repeat(millis: number, action: () => void): void {
    this.#ends.push(this.#scene.repeat(millis, action));
  }

  async #within(step: keyof typeof BOUNDS, holds: () => boolean, extraMillis = 0): Promise<void> {
    const { millis, syncs } = BOUNDS[step];
    const limit = this.#withPauses(millis + extraMillis + syncs * this.#syncMillis);
    this.#report[step] = (await this.#scene.until(step, holds, limit)) / limit;
    this.#scene.parts.trace(step);
  }

  /** Returns how long it takes from now until the disks have worked for `millis`. */
  #withPauses(millis: number): number {
    const { now } = this.#scene;
    let end = now + millis;
    for (let pause = this.#firstPause ?? end; pause < end; pause += PAUSE_PERIOD_MILLIS) {
      end += Math.max(0, pause + PAUSE_MILLIS - Math.max(pause, now));
    }
    return end - now;
  }
}
