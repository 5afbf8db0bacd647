import type { Random } from '../../src/base/platform/random/random.js';
import { type Message, MessageType } from '../../src/raft/types.js';
import type { CrashMode } from '../support/simulated-file.js';
import { GOOD_DISK } from './disk.js';
import type { SimulatedMember } from './member.js';
import { GOOD_NETWORK, type SimulatedNetwork } from './network.js';
import type { Fault, Profile } from './profile.js';
import { NO_PROCESS, type Scheduler } from './scheduler.js';

/** Maximum time for which a member stays down, in ms. */
const DOWN_MILLIS = 2000;
/** Maximum time for which a member stays down if it is restarted immediately, in ms. */
const RESTART_MILLIS = 30;
/** Maximum duration of a temporary fault, in ms. */
const LASTING_MILLIS = 2500;
const STALL_MILLIS = 1500;
/** Maximum time for which a disk hangs, in ms. */
const HANG_MILLIS = 10_000;
/** Maximum free space that is left on a disk that fills up, in bytes. */
const FREE_BYTES = 20_000;

/**
 * A crash is most likely to reveal bugs just after a member sends or receives one of these message
 * types.
 */
const TRAPS = [
  MessageType.Vote,
  MessageType.VoteResp,
  MessageType.App,
  MessageType.AppResp,
  MessageType.Snap,
  MessageType.Snap,
  MessageType.TimeoutNow,
  MessageType.ReadIndexResp,
] as const;

/**
 * Upper bounds for the delay between a message in {@link TRAPS} and the crash, in ms. One bound is
 * chosen at random.
 */
const TRAP_MILLIS = [0, 20, 1000] as const;

/** A pending crash. It hits the next member that sends or receives a message of this type. */
interface Trap {
  readonly type: MessageType;
  readonly side: 'sent' | 'arrived';
}

export interface FaultsOptions {
  readonly profile: Profile;
  readonly random: Random;
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly members: () => readonly SimulatedMember[];
  readonly changeMembers: () => void;
  readonly onRollback?: (member: SimulatedMember) => void;
  readonly trace: (text: string) => void;
}

/** Injects faults at random times and ends them later. Several faults may overlap. */
export class Faults {
  readonly #options: FaultsOptions;
  #isOver = false;
  #trap: Trap | undefined;

  constructor(options: FaultsOptions) {
    this.#options = options;
  }

  /** Causes faults until the given virtual time. */
  async work(until: number): Promise<void> {
    const { profile, random, scheduler } = this.#options;
    if (profile.faults.length === 0) return;
    while (scheduler.now < until) {
      await scheduler.sleep(random.float() * profile.faultMillis);
      if (scheduler.now >= until || this.#isOver) return;
      this.#cause(this.#pick(profile.faults));
    }
  }

  /** Must be called for each message that leaves or reaches a member. */
  noteMessage(side: Trap['side'], id: bigint, { type }: Message): void {
    const { scheduler, random, members } = this.#options;
    if (type !== this.#trap?.type || side !== this.#trap.side || this.#isOver) return;
    this.#trap = undefined;
    const member = members().find((other) => other.id === id);
    if (member === undefined) return;
    // The member still finishes this turn of the event loop, and perhaps a few more turns.
    const delay = random.float() * this.#pick(TRAP_MILLIS);
    scheduler.schedule(delay, NO_PROCESS, () => {
      if (!this.#isOver) this.#crash(member, this.#crashMode());
    });
  }

  /**
   * Ends the faults of some members, and of the links between them. All other faults stay, and no
   * new ones begin.
   */
  heal(healed = this.#options.members()): void {
    this.#isOver = true;
    const { network, members, trace } = this.#options;
    trace(`the faults of ${healed.map(({ name }) => name).join()} end`);
    if (healed.length === members().length) network.mendAll();
    network.conditions = { ...GOOD_NETWORK };
    for (const member of healed) {
      for (const other of healed) network.mend(member.id, other.id);
      member.isOff = false;
      member.process?.resume();
      member.disk.conditions = { ...GOOD_DISK };
      member.disk.hang = undefined;
      member.disk.fill(Number.POSITIVE_INFINITY);
      member.start();
    }
  }

  #cause(fault: Fault): void {
    const { random, scheduler, trace, changeMembers } = this.#options;
    const member = this.#pick(this.#options.members());
    trace(`fault: ${fault}`);
    switch (fault) {
      case 'crash':
        this.#crash(member, this.#crashMode());
        return;
      case 'crash-at-message':
        this.#trap = { type: this.#pick(TRAPS), side: this.#pick(['sent', 'arrived']) };
        return;
      case 'blackout': {
        const mode = this.#crashMode();
        for (const each of this.#options.members()) this.#crash(each, mode);
        return;
      }
      case 'isolate':
        this.#cut((from, to) => (from === member) !== (to === member));
        return;
      case 'one-way': {
        const other = this.#pick(this.#options.members());
        this.#cut((from, to) => from === member && to === other);
        return;
      }
      case 'split': {
        const side = new Set(this.#options.members().filter(() => random.integer(2) === 0));
        this.#cut((from, to) => side.has(from) !== side.has(to));
        return;
      }
      case 'pause':
        member.process?.pause(random.float() * LASTING_MILLIS);
        return;
      case 'slow-disk':
        this.#slowDisk(member);
        return;
      case 'broken-disk':
        member.breakDisk();
        return;
      case 'full-disk':
        member.fillDisk(random.integer(FREE_BYTES));
        return;
      case 'damage':
        this.#damage(member);
        return;
      case 'hung-disk':
        this.#hang(member);
        return;
      case 'shared-pause':
        this.#pauseDisks();
        return;
      case 'log-damage':
        if (!this.#mayLoseLog(member) || member.isLogDamaged || member.isTorn) return;
        member.damageLog().catch((error: unknown) => scheduler.fail(error));
        return;
      case 'rollback':
        this.#rollBack(member);
        return;
      case 'bad-network':
        this.#badNetwork();
        return;
      case 'stop':
        member.stop().catch((error: unknown) => scheduler.fail(error));
        return;
      case 'wall-clock':
        member.process?.setWall(random.integer(20_000) - 10_000);
        return;
      case 'transfer':
        this.#transfer();
        return;
      case 'member-change':
        changeMembers();
        return;
    }
  }

  #crash(member: SimulatedMember, mode: CrashMode): void {
    member.crash(mode !== 'garble' || this.#mayLoseLog(member) ? mode : 'keep');
  }

  /** A member whose log is damaged recovers from the others, so a majority must remain intact. */
  #mayLoseLog(member: SimulatedMember): boolean {
    const all = this.#options.members();
    const lost = all.filter((other) => other === member || !isSound(other));
    const voters = Math.min(all.length, this.#options.profile.members);
    return !member.isDamaged && lost.length <= (all.length > voters ? 1 : (voters - 1) / 2);
  }

  /**
   * Damages a member's database, whether the member runs or not. A repair needs another member, so
   * the others must be sound, and a majority must remain even if this one never recovers.
   */
  #damage(member: SimulatedMember): void {
    const all = this.#options.members();
    if (all.every(isSound) && all.length >= 3) member.damageDatabase();
  }

  /** Makes a disk hang, most often the leader's. */
  #hang(any: SimulatedMember): void {
    const { members, random, trace } = this.#options;
    if (members().some(({ disk }) => disk.isHung)) return;
    const leader = members().find(({ local }) => local?.isLeader === true);
    const { name, disk } = random.integer(4) === 0 ? any : (leader ?? any);
    disk.hang = this.#pick(['all', 'all', 'database'] as const);
    trace(`the disk of ${name} hangs: ${disk.hang}`);
    this.#later(HANG_MILLIS, () => {
      disk.hang = undefined;
    });
  }

  /** Pauses the storage under all members. */
  #pauseDisks(): void {
    const disks = this.#options.members().flatMap(({ disk }) => (disk.isHung ? [] : [disk]));
    for (const disk of disks) disk.hang = 'all';
    this.#later(LASTING_MILLIS, () => {
      for (const disk of disks) disk.hang = undefined;
    });
  }

  /**
   * Copies a follower's disks, and later replaces them with the copy. Only the leader can notice
   * that. No algorithm survives the unnoticed loss of a vote or of an entry that counts towards a
   * majority, so the term must be the same, and all other members must have the entries.
   */
  #rollBack(member: SimulatedMember): void {
    const { members, onRollback } = this.#options;
    const term = member.local?.term;
    if (!member.isServing || member.local?.isLeader !== false || !members().every(isSound)) return;
    const saved = member.life?.opened.node.raft.core.log.storage.initialState().hardState;
    if (saved === undefined || saved.term !== term) return;
    member.crash('keep');
    const image = member.disk.image();
    this.#later(2 * DOWN_MILLIS, () => {
      const core = member.life?.opened.node.raft.core;
      if (core?.term !== saved.term || core.vote !== saved.vote || !members().every(isSound))
        return;
      const isEverywhere = members().every(({ life }) => {
        const storage = life?.opened.node.raft.core.log.storage;
        return storage?.term(core.log.lastIndex()) === core.log.lastTerm();
      });
      if (!isEverywhere) return;
      member.rollBack(image);
      onRollback?.(member);
    });
  }

  #crashMode(): CrashMode {
    return this.#pick(this.#options.profile.crashModes);
  }

  /** Restarts a member after a while, as a service manager does. */
  startAgain(member: SimulatedMember): void {
    const { random, scheduler } = this.#options;
    if (this.#isOver) scheduler.schedule(RESTART_MILLIS, NO_PROCESS, () => member.start());
    else {
      const isShort = random.integer(3) === 0;
      this.#later(isShort ? RESTART_MILLIS : DOWN_MILLIS, () => member.start());
    }
  }

  #cut(isCut: (from: SimulatedMember, to: SimulatedMember) => boolean): void {
    const { network, members, trace } = this.#options;
    const links: [bigint, bigint][] = [];
    for (const from of members()) {
      for (const to of members()) {
        if (from !== to && isCut(from, to)) links.push([from.id, to.id]);
      }
    }
    for (const [from, to] of links) network.cut(from, to);
    trace(`cut: ${links.map(([from, to]) => `${from.toString(16)}>${to.toString(16)}`).join(' ')}`);
    this.#later(LASTING_MILLIS, () => {
      for (const [from, to] of links) network.mend(from, to);
    });
  }

  #slowDisk(member: SimulatedMember): void {
    member.disk.conditions = { operationMillis: 20, stallRate: 0.2, stallMillis: STALL_MILLIS };
    this.#later(LASTING_MILLIS, () => {
      member.disk.conditions = { ...GOOD_DISK };
    });
  }

  #badNetwork(): void {
    const { network, random } = this.#options;
    network.conditions = {
      minDelayMillis: 0.2,
      maxDelayMillis: this.#pick([5, 50, 200]),
      lossRate: this.#pick([0, 0.02, 0.2]),
      duplicateRate: this.#pick([0, 0.1, 0.5]),
      stragglerRate: this.#pick([0, 0.1]),
      stragglerMillis: random.integer(2000),
    };
    this.#later(LASTING_MILLIS, () => {
      network.conditions = { ...GOOD_NETWORK };
    });
  }

  #transfer(): void {
    const { members } = this.#options;
    const leader = members().find(({ local }) => local?.isLeader === true)?.local;
    const to = this.#pick(members()).id;
    if (leader === undefined) return;
    // The transfer may fail.
    leader.transferLeadership(to).catch(() => {});
  }

  #later(longestMillis: number, action: () => void): void {
    const { scheduler, random } = this.#options;
    scheduler.sleep(random.float() * longestMillis).then(
      () => {
        if (!this.#isOver) action();
      },
      (error: unknown) => scheduler.fail(error),
    );
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#options.random.integer(items.length)] as Item;
  }
}

/** Whether a member has all that it has synced. */
export function isSound({ isDamaged, isLogDamaged }: SimulatedMember): boolean {
  return !isDamaged && !isLogDamaged;
}
