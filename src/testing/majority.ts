import { nodeClock } from '../base/platform/time/node-clock.js';
import { sleep } from '../base/platform/time/real-timers.js';
import { ToolError } from '../base/tool-error.js';
import { isEtcdError } from '../protocol/proto/errors.js';
import type { Member, MemberSet } from './member.js';
import type { RootAccess } from './root-access.js';
import type { TestNetwork } from './test-network.js';

const POLL_MILLIS = 1;
/** Real time in which a majority must elect a leader, and a member must catch up. */
const MAX_WAIT_MILLIS = 30_000;
/** How often work is begun, if the leader changes meanwhile. */
const MAX_ATTEMPTS = 5;
const NO_STEADY_LEADER = 'the leader of the cluster keeps changing';

/** The members to wait for. A member with a slow disk is meant to lag. */
type Awaited = 'all' | 'fast';

/** Knows which members of a test cluster can decide something, under the present faults. */
export class Majority {
  readonly #members: readonly Member[];
  readonly #network: TestNetwork;

  constructor({ members, network }: MemberSet) {
    this.#members = members;
    this.#network = network;
  }

  get exists(): boolean {
    return this.#members.some((member) => this.#canLead(member));
  }

  /** The members that no test has removed from the cluster. */
  get remaining(): Member[] {
    return this.#members.filter(
      ({ id }) => id === undefined || !this.#members.some((other) => other.knowsRemoved(id)),
    );
  }

  /** @throws ToolError if one of these members would wait for a leader for ever after its start */
  requireAfterStart(started: readonly Member[]): void {
    for (const member of started) {
      if (this.#linked(member, started).some((other) => this.#canLead(other, started))) continue;
      const message = `${member.name} cannot start, because it would have no quorum; "recover" clears all faults`;
      throw new ToolError('failed', message);
    }
  }

  /**
   * Waits for the leader of the majority. An isolated member may still believe that it leads.
   * @throws ToolError at once if there is no majority
   */
  leader(): Promise<Member> {
    return until('the cluster has elected no leader', () => {
      if (!this.exists) throw new ToolError('failed', this.#whyMissing());
      const leaders = this.#members.filter((member) => member.isLeader && this.#canLead(member));
      return leaders.sort((one, other) => other.term - one.term)[0];
    });
  }

  /**
   * Runs `work` when the leader has applied all changes that clients know of, and again if the
   * leader changes. Then waits until its followers have applied the result.
   */
  async atLeader(
    work: (root: RootAccess, leader: Member) => Promise<void>,
    awaited: Awaited = 'fast',
  ): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const leader = await this.leader();
      const { term } = leader;
      try {
        const root = leader.asRoot();
        await root.catchUp();
        await work(root, leader);
        return await this.whenApplied(leader, awaited);
      } catch (error) {
        const stillLeads = leader.isLeader && leader.term === term;
        if (attempt === MAX_ATTEMPTS || (stillLeads && !isEtcdError(error, 'LeaderChanged')))
          throw error;
      }
    }
  }

  /** Waits until there is a leader whose followers are up to date, if there is a majority. */
  async settle(): Promise<void> {
    if (!this.exists) return;
    await this.atLeader(async (_, leader) => {
      const { term } = leader;
      await this.whenApplied(leader, 'fast');
      // Without pre-vote, as in etcd 3.4, a member that returns from isolation deposes the leader.
      if (!leader.isLeader || leader.term !== term) throw new ToolError('failed', NO_STEADY_LEADER);
    });
  }

  /** Returns the leader and the members that it reaches, as far as they serve clients. */
  around(leader: Member): Member[] {
    return this.#linked(leader).filter(({ isServing }) => isServing);
  }

  async whenApplied(leader: Member, awaited: Awaited): Promise<void> {
    const index = (await leader.progress())?.appliedIndex ?? 0;
    const isDone = async (member: Member): Promise<boolean> => {
      if (!this.remaining.includes(member) || (member.hasSlowDisk && awaited === 'fast'))
        return true;
      const progress = await member.progress();
      return progress === undefined || (progress.appliedIndex >= index && progress.hasLeader);
    };
    await until('a member has not caught up', async () => {
      const done = await Promise.all(this.#linked(leader).map(isDone));
      return done.every(Boolean) || undefined;
    });
  }

  #canLead(member: Member, started: readonly Member[] = []): boolean {
    // Whether the members that a test has added are running is not known.
    const { remaining } = this;
    const linked = this.#linked(member, started).filter((other) => remaining.includes(other));
    return linked.includes(member) && linked.length > remaining.length / 2;
  }

  /** Returns the members that are up and that `member` can reach, including itself. */
  #linked(member: Member, started: readonly Member[] = []): Member[] {
    return this.#members.filter(
      (other) =>
        (other.isUp || started.includes(other)) && !this.#network.isCut(member.name, other.name),
    );
  }

  #whyMissing(): string {
    if (!this.#members.some(({ isUp }) => isUp)) return 'the server is not running';
    return 'the cluster has no leader, because it has lost quorum; "recover" clears all faults';
  }
}

/** Returns the first result of `look` that is not undefined. */
async function until<Found>(
  failure: string,
  look: () => Found | undefined | Promise<Found | undefined>,
): Promise<Found> {
  const deadline = nodeClock.monotonicMillis() + MAX_WAIT_MILLIS;
  for (;;) {
    const found = await look();
    if (found !== undefined) return found;
    if (nodeClock.monotonicMillis() > deadline) {
      throw new ToolError('failed', `${failure} within ${MAX_WAIT_MILLIS / 1000}s`);
    }
    await sleep(POLL_MILLIS);
  }
}
