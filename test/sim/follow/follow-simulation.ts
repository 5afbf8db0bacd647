import type { RpcCaller } from '../../../src/client/caller.js';
import { keepAliveOnce } from '../../../src/client/lease-keep-alive.js';
import { FOLLOW_METHODS } from '../../../src/protocol/proto/follow-methods.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import type { MvccChange } from '../../../src/storage/mvcc/types.js';
import {
  type RegisterCall,
  sendRegisterOperation,
  unlinearizableKeys,
} from '../../support/register-history.js';
import { seededRandom } from '../../support/seeded-random.js';
import { Chronicle, type ChronicleEntry, showEvents } from '../chronicle.js';
import type { SimulatedMember } from '../member.js';
import { SimulatedProcess } from '../process.js';
import { type Profile, profileOf } from '../profile.js';
import { NO_PROCESS, Scheduler } from '../scheduler.js';
import { Trace } from '../trace.js';
import { Violation } from '../violation.js';
import { checkWatch } from '../watch-checker.js';
import { WatchingClient } from '../watching-client.js';
import { attempt, runTraced, until } from './steps.js';
import { simulatedCaller } from './transport.js';
import { TwoClusters } from './two-clusters.js';

const { kv, lease } = SERVICES;
const CALL_MILLIS = 3000;
const QUIET_MILLIS = 300;
/** Keys that begin with `k` are followed; `x` is followed only without a prefix. */
const LEASED_KEY = Buffer.from('kl');

export interface FollowReport {
  /** Answered operations at the source, at the follower before the promotion, and after it. */
  readonly answered: readonly [number, number, number];
  readonly copies: number;
  readonly refusals: number;
  readonly lateWrites: number;
}

/**
 * Clients move one by one from a source to a cluster that follows it, while an operator tries to
 * promote that cluster, and both clusters suffer faults.
 */
export async function runFollowSeed(seed: number): Promise<FollowReport> {
  return new FollowSimulation(seed).run();
}

class FollowSimulation {
  readonly #scheduler = new Scheduler();
  readonly #trace = new Trace(this.#scheduler);
  readonly #random;
  readonly #profile: Profile;
  readonly #clusters: TwoClusters;
  readonly #hasPrefix: boolean;
  readonly #atSource = new Chronicle();
  /** The changes of the follower's members, whether copied or their own. */
  readonly #atFollower = new Map<number, ChronicleEntry>();
  readonly #calls: (RegisterCall & { readonly isAtSource: boolean })[] = [];
  readonly #watchers: WatchingClient[] = [];
  readonly #copies = new Set<bigint>();
  readonly #clock = new SimulatedProcess('clients', this.#scheduler, 1, 0, 0);
  #promotion: { readonly time: number; readonly revision: number } | undefined;
  #compactedTo = 0;
  #refusals = 0;
  #isOver = false;

  constructor(seed: number) {
    const random = seededRandom(seed);
    const drawn = profileOf(seed, random);
    this.#random = random;
    this.#profile = {
      ...drawn,
      members: Math.min(drawn.members, 3),
      clients: Math.max(drawn.clients, 2),
      electionTicks: Math.max(drawn.electionTicks, 5),
      thinkMillis: Math.max(drawn.thinkMillis, 60),
      // After `garble` a member may never start again, which either cluster might not survive.
      crashModes: ['keep', 'lose', 'tear'],
    };
    this.#hasPrefix = random.integer(3) > 0;
    this.#clusters = new TwoClusters({
      scheduler: this.#scheduler,
      random,
      profile: this.#profile,
      trace: this.#trace,
      sourceMembers: random.integer(2) === 0 ? 1 : 3,
      prefixes: this.#hasPrefix ? ['k'] : [],
      maxRequestBytes: random.integer(2) === 0 ? 400 : 100_000,
      onChange: (member, change) => this.#noteChange(member, change),
    });
    this.#scheduler.afterStep = () => this.#observe();
  }

  run(): Promise<FollowReport> {
    return runTraced(this.#scheduler, this.#trace, this.#profile, () => this.#simulate());
  }

  async #simulate(): Promise<FollowReport> {
    const { durationMillis, clients } = this.#profile;
    const { source, followers, faults, network } = this.#clusters;
    const random = this.#random;
    for (const member of source) member.start();
    for (const member of followers) {
      this.#scheduler.schedule(random.integer(1500), NO_PROCESS, () => member.start());
    }
    const onFailure = (error: unknown) => this.#scheduler.fail(error);
    const range = { name: 'w', key: 'k', end: 'l' };
    this.#watchers.push(
      new WatchingClient({ ...range, network, random, members: () => followers, onFailure }),
    );
    for (const watcher of this.#watchers) watcher.start();
    const load = Promise.all([
      ...Array.from({ length: clients }, (_, at) => this.#client(at)),
      this.#otherClient(),
      this.#leaseHolder(),
    ]);
    const operator = this.#operator();
    await Promise.all([faults.work(durationMillis), this.#scheduler.sleep(durationMillis)]);
    faults.heal();
    await until(this.#scheduler, 'the cluster is promoted', () => this.#promotion !== undefined);
    await this.#scheduler.sleep(1000);
    this.#isOver = true;
    await Promise.all([load, operator]);
    return this.#verify();
  }

  #caller(servers: readonly SimulatedMember[]): RpcCaller {
    const { network } = this.#clusters;
    return simulatedCaller({ network, process: this.#clock, id: 0n, servers: () => servers });
  }

  async #client(number: number): Promise<void> {
    const { durationMillis, thinkMillis, keys } = this.#profile;
    const [random, scheduler] = [this.#random, this.#scheduler];
    const callers = [this.#caller(this.#clusters.followers), this.#caller(this.#clusters.source)];
    const movesAt = random.float() * durationMillis * 0.6;
    const seen = new Map<string, string>();
    for (let count = 0; !this.#isOver; count++) {
      await scheduler.sleep(random.float() * thinkMillis);
      const isAtSource = scheduler.now < movesAt && this.#promotion === undefined;
      const key = `k${random.integer(keys)}`;
      const kind = random.integer(3);
      const written = kind === 0 ? undefined : `${number}.${count}`;
      const operation = {
        key,
        written,
        expected: kind === 1 ? seen.get(key) || undefined : undefined,
      };
      const start = scheduler.now;
      const caller = callers[Number(isAtSource)] as RpcCaller;
      const answer = await attempt(sendRegisterOperation(caller, operation, CALL_MILLIS));
      const end = answer === undefined ? Number.POSITIVE_INFINITY : scheduler.now;
      if (answer !== undefined) seen.set(key, answer.read ?? written ?? '');
      this.#calls.push({ start, end, isAtSource, content: { ...operation, answer } });
    }
  }

  /** Writes other keys at the source, several in one revision, and compacts it. */
  async #otherClient(): Promise<void> {
    const caller = this.#caller(this.#clusters.source);
    const options = { timeoutMillis: CALL_MILLIS };
    const isWanted = () =>
      this.#hasPrefix || this.#scheduler.now < this.#profile.durationMillis / 2;
    while (!this.#isOver && isWanted()) {
      const value = this.#random.bytes(this.#random.integer(600));
      const put = caller.call(kv.put, { key: Buffer.from('x'), value }, options);
      const revision = (await attempt(put))?.header?.revision;
      const isFaulty = this.#scheduler.now < this.#profile.durationMillis;
      if (
        revision !== undefined &&
        isFaulty &&
        this.#profile.usesCompaction &&
        this.#random.integer(8) === 0
      ) {
        this.#compactedTo = Math.max(this.#compactedTo, revision);
        await attempt(caller.call(kv.compact, { revision }, options));
      }
      await this.#scheduler.sleep(this.#random.float() * 200);
    }
  }

  /** Holds a key on a lease through the follower. The key must live as long as it was promised. */
  async #leaseHolder(): Promise<void> {
    const caller = this.#caller(this.#clusters.followers);
    const [scheduler, options] = [this.#scheduler, { timeoutMillis: CALL_MILLIS }];
    while (!this.#isOver && this.#profile.usesLeases) {
      await scheduler.sleep(100);
      let asked = scheduler.now;
      const granted = await attempt(caller.call(lease.leaseGrant, { TTL: 3 }, options));
      if (granted === undefined) continue;
      const value = this.#random.bytes(this.#random.integer(600));
      const put = { key: LEASED_KEY, value, lease: granted.ID };
      if (!(await attempt(caller.call(kv.put, put, options)))) continue;
      for (let round = this.#random.integer(8); round > 0 && !this.#isOver; round--) {
        await scheduler.sleep(this.#random.float() * 1000);
        const read = await attempt(caller.call(kv.range, { key: LEASED_KEY }, options));
        if (read?.count === 0 && scheduler.now < asked + 900 * granted.TTL) {
          throw new Violation(
            'leases',
            `the key is gone ${scheduler.now - asked} ms after a renewal`,
          );
        }
        // An earlier put that had no answer may have taken the key from the lease.
        if (read?.kvs[0]?.lease !== granted.ID) break;
        const now = scheduler.now;
        if (await attempt(keepAliveOnce(caller, granted.ID, options))) asked = now;
      }
    }
  }

  /** Promotes too early, too often, and on two members at once. */
  async #operator(): Promise<void> {
    const caller = this.#caller(this.#clusters.followers);
    const promote = async (): Promise<void> => {
      const request = { quietMillis: this.#random.integer(QUIET_MILLIS) };
      await caller
        .call(FOLLOW_METHODS.promote, request, { timeoutMillis: 20_000 })
        .catch((error) => {
          this.#trace.note(`promote: ${error.message}`);
          if (/differs/.test(error.message)) throw new Violation('equal state', error.message);
          if (/other clients still write/.test(error.message)) this.#refusals++;
        });
    };
    await this.#scheduler.sleep((0.3 + 0.5 * this.#random.float()) * this.#profile.durationMillis);
    while (this.#promotion === undefined) {
      await Promise.all([promote(), this.#random.integer(3) === 0 && promote()]);
      await this.#scheduler.sleep(this.#random.float() * 500);
    }
  }

  #observe(): void {
    for (const { local } of this.#clusters.followers) {
      if (local === undefined) continue;
      const { isPromoted, hasCopy, state } = local.following;
      if (hasCopy) this.#copies.add(state.copy);
      if (!isPromoted) continue;
      this.#promotion ??= { time: this.#scheduler.now, revision: state.revision };
      if (state.revision !== this.#promotion.revision)
        throw new Violation('equal state', 'two promotions');
    }
  }

  #noteChange(member: SimulatedMember, change: MvccChange): void {
    const { now: time } = this.#scheduler;
    if (this.#clusters.followers.every((each) => each !== member)) {
      this.#atSource.note(member.name, change, time);
      return;
    }
    // A full copy holds only what the source's compactions have left of old revisions.
    if (member.local?.following.isCopying) return;
    const events = [...change.events].map(({ key, isDelete, keyValue }) => ({
      key,
      keyValue: isDelete ? undefined : KeyValue.decode(keyValue),
    }));
    const known = this.#atFollower.get(change.revision);
    if (known === undefined) this.#atFollower.set(change.revision, { ...change, events, time });
    else if (showEvents(known.events) !== showEvents(events)) {
      throw new Violation(
        'state machine',
        `${member.name} has another revision ${change.revision}`,
      );
    }
  }

  /** The one history of both clusters: the source's up to the promotion, then the follower's. */
  #history(promoted: number): ChronicleEntry[] {
    const own = [...this.#atFollower.values()].filter(({ revision }) => revision > promoted);
    return [...this.#atSource.entries.slice(0, promoted - 1), ...own];
  }

  async #verify(): Promise<FollowReport> {
    const { followers } = this.#clusters;
    const { time, revision: promoted } = this.#promotion ?? { time: 0, revision: 0 };
    const locals = () =>
      followers.flatMap(({ local, isServing }) => (local && isServing ? [local] : []));
    await until(this.#scheduler, 'all members agree, and the leases have expired', () => {
      const indexes = new Set(locals().map(({ appliedIndex }) => appliedIndex));
      const hasLeases = locals().some(({ lessor }) => lessor.size > 0);
      return locals().length === followers.length && indexes.size === 1 && !hasLeases;
    });
    const hashes = await Promise.all(locals().map(({ store }) => store.hashKeyValues(0)));
    if (new Set(hashes.map(({ hash }) => hash)).size > 1)
      throw new Violation('equal state', 'hashes differ');
    const chronicle = this.#history(promoted);
    await until(this.#scheduler, 'the watcher has all events', () =>
      this.#watchers.every((watch) =>
        checkWatch({ chronicle, compactedTo: this.#compactedTo, watch }),
      ),
    );
    for (const watcher of this.#watchers) watcher.stop();
    // Clients that stay at the source after the promotion see another history.
    const isLate = ({ isAtSource, end, content: { answer } }: (typeof calls)[number]): boolean =>
      isAtSource &&
      answer !== undefined &&
      (answer.revision > promoted || (end > time && answer.read !== undefined));
    const calls = this.#calls;
    const late = calls.filter((call) => isLate(call) && call.content.answer?.read === undefined);
    const counted = () =>
      Math.max(...followers.map(({ life }) => life?.follower?.status.lateWrites ?? 0));
    await until(
      this.#scheduler,
      'late writes are reported',
      () => late.length === 0 || counted() > 0,
    );
    const stored = new Set(
      chronicle.flatMap(({ events }) => events.map(({ keyValue }) => `${keyValue?.value}`)),
    );
    const last = await this.#lastReads();
    const wrong = unlinearizableKeys([...calls.filter((call) => !isLate(call)), ...last], stored);
    if (wrong.length > 0)
      throw new Violation('linearizability', `the calls of ${wrong.join(', ')}`);
    const answered = calls.filter(({ content }) => content.answer !== undefined);
    const here = answered.filter(({ isAtSource }) => !isAtSource);
    const after = here.filter(({ start }) => start > time).length;
    return {
      answered: [answered.length - here.length, here.length - after, after],
      copies: this.#copies.size,
      refusals: this.#refusals,
      lateWrites: late.length,
    };
  }

  /** Reads each key once more, so that a lost write shows. */
  async #lastReads(): Promise<RegisterCall[]> {
    const caller = this.#caller(this.#clusters.followers);
    const reads: RegisterCall[] = [];
    while (reads.length < this.#profile.keys) {
      const [key, start] = [`k${reads.length}`, this.#scheduler.now];
      const answer = await attempt(sendRegisterOperation(caller, { key }, CALL_MILLIS));
      if (answer !== undefined)
        reads.push({ start, end: this.#scheduler.now, content: { key, answer } });
    }
    return reads;
  }
}
