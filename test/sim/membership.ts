import type { Random } from '../../src/base/platform/random/random.js';
import { MembershipAdmin } from '../../src/member/admin/membership-admin.js';
import type { InitialCluster } from '../../src/member/bootstrap/new-member.js';
import type { LocalMember } from '../../src/member/local-member.js';
import { formatId } from '../../src/member/membership/member.js';
import { type Life, peerUrlOf, SimulatedMember, type SimulationContext } from './member.js';
import { NO_PROCESS } from './scheduler.js';

/** The operator keeps this many voters, so that the cluster survives the failure of one. */
const LEAST_VOTERS = 3;
const MOST_MEMBERS = 6;
/** How long the operator waits for a change, in ms. */
const TIMEOUT_MILLIS = 4000;

export interface MembershipOptions {
  readonly context: SimulationContext;
  readonly random: Random;
  /** All members that ever existed; new members are added to this list. */
  readonly members: SimulatedMember[];
}

/**
 * Simulates an operator who adds learners, promotes them and removes members, one change at a time.
 */
export class MembershipOperator {
  readonly #options: MembershipOptions;
  #isBusy = false;
  #count = 0;

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  /**
   * Returns the members of the cluster according to its leader. If there is no leader, returns all
   * members that were not removed.
   */
  present(): SimulatedMember[] {
    const { members } = this.#options;
    const cluster = this.#leader()?.cluster;
    return members.filter(({ id, isRemoved }) =>
      cluster === undefined ? !isRemoved : cluster.member(id) !== undefined,
    );
  }

  /** Starts a change, unless another one is in progress. */
  change(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#changeOnce().then(
      () => {
        this.#isBusy = false;
      },
      (error: unknown) => this.#options.context.scheduler.fail(error),
    );
  }

  /**
   * Creates and starts the new members of the cluster, including those whose addition was applied
   * although the request failed.
   */
  adopt(): void {
    const { members } = this.#options;
    for (const { local } of [...members]) {
      for (const { id, peerUrls } of local?.cluster.members() ?? []) {
        if (members.some((member) => member.id === id)) continue;
        const name = nameOf(peerUrls);
        this.#begin(name, id);
      }
    }
  }

  async #changeOnce(): Promise<void> {
    const { random, members, context } = this.#options;
    const serving = members.filter(({ isServing }) => isServing);
    const life = serving[random.integer(serving.length)]?.life;
    if (life === undefined) return;
    const { cluster } = life.opened.member;
    const learner = cluster.members().find(({ isLearner }) => isLearner);
    const victim = this.#victim();
    const admin = new MembershipAdmin({ member: life.opened.member, isStrict: true });
    if (victim !== undefined && random.integer(2) === 0) {
      context.trace(`${life.process.name} removes ${victim.name}`);
      await this.#attempt(life, () => admin.remove(victim.id));
    } else if (learner !== undefined) {
      context.trace(`${life.process.name} promotes ${formatId(learner.id)}`);
      const { signal } = new AbortController();
      await this.#attempt(life, () => admin.promote(learner.id, undefined, signal));
    } else if (cluster.members().length < MOST_MEMBERS) {
      const name = `n${this.#count++}`;
      context.trace(`${life.process.name} adds ${name}`);
      await this.#attempt(life, () => admin.add([peerUrlOf(name)], true));
    }
    this.adopt();
  }

  /** Runs a change. A change that seems to have failed may still be applied later. */
  #attempt(life: Life, change: () => Promise<unknown>): Promise<void> {
    const { scheduler, trace } = this.#options.context;
    return new Promise((resolve) => {
      scheduler.schedule(TIMEOUT_MILLIS, NO_PROCESS, resolve);
      life.process.onDeath(resolve);
      scheduler.schedule(0, life.process, () => {
        change().then(
          () => resolve(),
          (error: unknown) => {
            trace(`the change failed: ${String(error)}`);
            resolve();
          },
        );
      });
    });
  }

  /** Chooses a member to remove, preferably one whose log is damaged. */
  #victim(): SimulatedMember | undefined {
    const { random } = this.#options;
    const cluster = this.#leader()?.cluster;
    if (cluster === undefined) return undefined;
    const present = this.present();
    const voters = present.filter(({ id }) => cluster.member(id)?.isLearner === false);
    if (voters.length <= LEAST_VOTERS) return undefined;
    return (
      voters.find(({ isLogDamaged }) => isLogDamaged) ?? present[random.integer(present.length)]
    );
  }

  #leader(): LocalMember | undefined {
    let leader: LocalMember | undefined;
    for (const { local } of this.#options.members) {
      if (local?.isLeader && local.term > (leader?.term ?? 0)) leader = local;
    }
    return leader;
  }

  #begin(name: string, id: bigint): void {
    const { context, members } = this.#options;
    const member = new SimulatedMember(context, name, () => this.#clusterFor(name), id);
    members.push(member);
    member.start();
  }

  /**
   * Returns the initial cluster that the operator configures for a new member: the current members
   * and the new one.
   */
  #clusterFor(name: string): InitialCluster {
    const cluster = this.#leader()?.cluster;
    const names = (cluster?.members() ?? []).map(({ peerUrls }) => nameOf(peerUrls));
    return {
      name,
      peerUrls: new Map([...names, name].map((each) => [each, [peerUrlOf(each)]])),
      advertisedPeerUrls: [peerUrlOf(name)],
      token: 'sim',
      state: 'existing',
    };
  }
}

function nameOf(peerUrls: readonly string[]): string {
  return new URL(peerUrls[0] ?? '').hostname;
}
