import type { RpcCaller } from '../../../src/client/caller.js';
import { RpcError } from '../../../src/protocol/proto/errors.js';
import { FOLLOW_METHODS } from '../../../src/protocol/proto/follow-methods.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { seededRandom } from '../../support/seeded-random.js';
import { DIRECTORIES, type SimulatedMember } from '../member.js';
import { SimulatedProcess } from '../process.js';
import { type Profile, profileOf } from '../profile.js';
import { NO_PROCESS, Scheduler } from '../scheduler.js';
import { Trace } from '../trace.js';
import { Violation } from '../violation.js';
import { CALL, ChangingSource, HEARTBEAT, insist, SECRET, setFull } from './changing-source.js';
import { LockHolders } from './lock-holders.js';
import { attempt, outcome, runTraced, until } from './steps.js';
import { simulatedCaller } from './transport.js';
import { TwoClusters } from './two-clusters.js';

const { kv, maintenance } = SERVICES;
const LONG_CALL = { timeoutMillis: 30_000 };
const FOLLOWED = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') };
/** A restored source gets this key, which was never moved. */
const NEVER_MOVED = Buffer.from('k-never-moved');

const EVENTS = ['empty', 'restored', 'restored', 'refusing', 'full source', 'full copy'] as const;
const ENDINGS = ['hand over', 'take over'] as const;

export interface DisasterReport {
  readonly acknowledged: number;
  /** Acknowledged writes that only a saved copy has. */
  readonly saved: number;
  /** The events and the ending of the run. */
  readonly seen: readonly string[];
}

/**
 * Clients use a standby whose source comes back empty, restored, full or refusing, while both suffer
 * the usual faults. An operator then promotes the standby, and deletes the keys at the source.
 */
export function runDisasterSeed(seed: number): Promise<DisasterReport> {
  return new DisasterSimulation(seed).run();
}

class DisasterSimulation {
  readonly #scheduler = new Scheduler();
  readonly #trace = new Trace(this.#scheduler);
  readonly #clock = new SimulatedProcess('clients', this.#scheduler, 1, 0, 0);
  readonly #random;
  readonly #profile: Profile;
  readonly #clusters: TwoClusters;
  readonly #source: ChangingSource;
  /** An administrator of the standby. */
  readonly #standby: RpcCaller;
  /** Each of these keys is written once, and never deleted. */
  readonly #acknowledged: Buffer[] = [];
  readonly #seen: string[] = [];
  #isWriting = true;
  #isOver = false;

  constructor(seed: number) {
    const random = seededRandom(seed);
    const drawn = profileOf(seed, random);
    this.#random = random;
    this.#profile = {
      ...drawn,
      members: random.integer(3) === 0 ? Math.min(drawn.members, 3) : 1,
      heartbeatMillis: 100,
      electionTicks: Math.max(drawn.electionTicks, 5),
      faults: random.integer(2) === 0 ? [] : drawn.faults,
      faultMillis: Math.max(drawn.faultMillis, 1000),
      durationMillis: 2000 + random.integer(4000),
      crashModes: ['keep', 'lose', 'tear'],
    };
    const [scheduler, trace] = [this.#scheduler, this.#trace];
    const clusters: TwoClusters = new TwoClusters({
      scheduler,
      random,
      profile: this.#profile,
      trace,
      sourceMembers: 1,
      prefixes: random.integer(2) === 0 ? ['k'] : [],
      maxRequestBytes: random.integer(4) === 0 ? 400 : 100_000,
      onChange: (member, change) => {
        if (clusters.followers.every((each) => each !== member))
          this.#source.noteChange(member, change);
      },
    });
    this.#clusters = clusters;
    const adminOf = (servers: () => readonly SimulatedMember[]) => this.#caller(servers, 'root');
    const hasLogins = random.integer(3) > 0;
    this.#source = new ChangingSource({ clusters, scheduler, random, trace, hasLogins, adminOf });
    this.#standby = adminOf(() => clusters.followers);
  }

  run(): Promise<DisasterReport> {
    return runTraced(this.#scheduler, this.#trace, this.#profile, () => this.#simulate());
  }

  async #simulate(): Promise<DisasterReport> {
    const [scheduler, random] = [this.#scheduler, this.#random];
    const { followers, faults } = this.#clusters;
    for (const member of followers) {
      scheduler.schedule(random.integer(1000), NO_PROCESS, () => member.start());
    }
    const onFailure = (error: unknown) => scheduler.fail(error);
    const stranger = this.#source.wasOpen || this.#stranger().catch(onFailure);
    await this.#source.start();
    const load = Promise.all([this.#writer(), this.#sourceClient()]);
    await until(scheduler, 'the standby works', () => this.#acknowledged.length > 2);
    const end = scheduler.now + this.#profile.durationMillis;
    await Promise.all([faults.work(end), this.#disasters(end)]);
    faults.heal();
    await scheduler.sleep(500);
    this.#isWriting = false;
    await load;
    const isFollowing = await this.#settle();
    const ending = isFollowing ? this.#pick(ENDINGS) : 'take over';
    this.#note(ending);
    await (ending === 'hand over' ? this.#handOver() : this.#takeOver(isFollowing));
    const saved = await this.#requireAcknowledged();
    this.#isOver = true;
    await stranger;
    return { acknowledged: this.#acknowledged.length, saved, seen: this.#seen };
  }

  async #disasters(end: number): Promise<void> {
    const [scheduler, source] = [this.#scheduler, this.#source];
    const aWhile = () => scheduler.sleep(this.#random.float() * 2500);
    while (scheduler.now < end) {
      const event = this.#pick(EVENTS);
      if (event === 'refusing' && !source.hasLogins) continue;
      this.#note(event);
      if (event === 'empty') await source.returnEmpty();
      else if (event === 'restored') await source.returnRestored();
      else if (event === 'refusing') {
        await source.setRefusing(true);
        await aWhile();
        await source.setRefusing(false);
      } else {
        const admin = event === 'full source' ? source.admin : this.#standby;
        await setFull(scheduler, admin, true);
        await aWhile();
        if (event === 'full copy') await this.#compactFullCopy();
        await setFull(scheduler, admin, false);
      }
      await aWhile();
    }
  }

  /** What `maintain recover-space` does. It may fail only for one of the usual faults. */
  async #compactFullCopy(): Promise<void> {
    const { following, store } = this.#clusters.followers[0]?.local ?? {};
    if (this.#profile.faults.length > 0 || !following?.hasCopy || store === undefined) return;
    const revision = store.currentRevision;
    if (revision <= store.compactRevision) return;
    const result = await outcome(this.#standby.call(kv.compact, { revision }, LONG_CALL));
    if (result instanceof RpcError && !/compacted/.test(result.message)) {
      throw new Violation('the remedy works', `a full standby does not compact: ${result.message}`);
    }
  }

  async #writer(): Promise<void> {
    for (let count = 0; this.#isWriting; count++) {
      const key = Buffer.from(`k-written-${count}.`);
      if (await attempt(this.#standby.call(kv.put, { key }, CALL))) this.#acknowledged.push(key);
      await this.#scheduler.sleep(this.#random.float() * 400);
    }
  }

  /** Stays at the source. It sometimes leaves a source that has returned empty alone. */
  async #sourceClient(): Promise<void> {
    const { admin } = this.#source;
    const fillsEmpty = this.#random.integer(2) === 0;
    while (this.#isWriting) {
      await this.#scheduler.sleep(this.#random.float() * 500);
      if (!fillsEmpty && this.#clusters.source[0]?.local?.store.keys === 0) continue;
      const [kind, key] = [this.#random.integer(5), Buffer.from(this.#pick(['k-gone', 'x']))];
      if (kind === 0) await attempt(admin.call(kv.deleteRange, { key }, CALL));
      else await attempt(admin.call(kv.put, kind === 1 ? { key } : HEARTBEAT, CALL));
    }
  }

  /** Has no login. */
  async #stranger(): Promise<void> {
    const caller = this.#caller(() => this.#clusters.followers);
    const quick = { timeoutMillis: 20 };
    while (!this.#isOver) {
      const read = await attempt(caller.call(kv.range, { key: SECRET, serializable: true }, quick));
      if ((read?.count ?? 0) > 0) throw new Violation('logins', 'a stranger has read the secret');
      const isServed =
        !this.#source.wasOpen && (await attempt(caller.call(maintenance.alarm, {}, quick)));
      if (isServed && !this.#source.wasOpen) {
        throw new Violation('logins', 'a stranger is served, although the source never was open');
      }
      await this.#scheduler.sleep(150);
    }
  }

  /** Waits until the standby follows, or keeps its copy from a new source. Returns which. */
  async #settle(): Promise<boolean> {
    const { followers } = this.#clusters;
    let isFollowing = false;
    await until(this.#scheduler, 'the standby follows, or says why not', async () => {
      if (!this.#clusters.all.every(({ isServing }) => isServing)) return false;
      const [theirs, ours] = await Promise.all(
        [this.#source.admin, this.#standby].map((each) =>
          attempt(each.call(kv.range, FOLLOWED, CALL)),
        ),
      );
      const text = (read: typeof ours) =>
        read?.kvs.map((kv) => `${kv.key}@${kv.modRevision}`).join();
      isFollowing = ours !== undefined && text(ours) === text(theirs);
      const isKept = followers.some(({ life }) => /copy is kept/.test(`${life?.follower?.errors}`));
      const lacksLogins =
        !this.#source.hasLogins && followers.some(({ local }) => local?.auth.enabled);
      return isFollowing || (isKept && (theirs?.count === 0 || lacksLogins));
    });
    return isFollowing;
  }

  /** A client that nobody has moved holds a lock at the source, and another wants it at the standby. */
  async #handOver(): Promise<void> {
    const [scheduler, random, { admin }] = [this.#scheduler, this.#random, this.#source];
    const locks = new LockHolders(scheduler);
    const TTL = 3 + random.integer(3);
    const id = random.integer(2) === 0 ? await locks.take('the old client', admin, TTL) : undefined;
    if (id !== undefined) this.#note('lock');
    const end = scheduler.now + 1000 * (TTL + 3);
    const keeping = id === undefined || locks.keep('the old client', admin, id, TTL, end);
    const request = { quietMillis: this.#pick([0, 300, 3000]) };
    await until(scheduler, 'the standby is promoted', async () => {
      const done = await outcome(this.#standby.call(FOLLOW_METHODS.promote, request, LONG_CALL));
      if (done instanceof RpcError) this.#trace.note(`promote: ${done.message}`);
      return !(done instanceof RpcError);
    });
    await until(scheduler, 'the lock is free', async () => {
      await scheduler.sleep(400);
      return (await locks.take('the new client', this.#standby, 3)) !== undefined;
    });
    await keeping;
    await this.#deleteMoved();
  }

  async #takeOver(isFollowing: boolean): Promise<void> {
    const promote = () =>
      attempt(this.#standby.call(FOLLOW_METHODS.promote, { sourceIsLost: true }, LONG_CALL));
    if (isFollowing && this.#source.hasLogins && this.#random.integer(2) === 0) {
      await this.#source.setRefusing(true);
      if (await promote())
        throw new Violation('one owner', 'a source that refuses is taken as lost');
      await this.#source.setRefusing(false);
    }
    for (const member of this.#clusters.source) member.lose();
    await until(this.#scheduler, 'the standby takes over', async () => !!(await promote()));
    if (!isFollowing) return;
    for (const member of this.#clusters.source) member.comeBack();
    await this.#deleteMoved();
  }

  /** It deletes all keys of a source that is unchanged, even if that is full, and none otherwise. */
  async #deleteMoved(): Promise<void> {
    const [scheduler, { admin }] = [this.#scheduler, this.#source];
    const state = this.#pick(['unchanged', 'compacted', 'full', 'restored']);
    this.#note(`delete at a source that is ${state}`);
    if (state === 'restored') await this.#source.returnRestored(NEVER_MOVED);
    if (state === 'full') await setFull(scheduler, admin, true);
    if (state === 'compacted') {
      await insist(scheduler, admin, kv.put, { key: Buffer.from('etcdkit/promoted/other') });
      const revision = this.#clusters.source[0]?.local?.store.currentRevision ?? 0;
      await insist(scheduler, admin, kv.compact, { revision });
    }
    await insist(scheduler, admin, kv.range, { key: SECRET });
    const remove = async (): Promise<void> => {
      await this.#standby.call(FOLLOW_METHODS.deleteAtSource, { dryRun: true }, LONG_CALL);
      let start: Buffer = Buffer.alloc(0);
      do {
        start = (await this.#standby.call(FOLLOW_METHODS.deleteAtSource, { start }, LONG_CALL))
          .next;
      } while (start.length > 0);
    };
    const error = await outcome(remove());
    const { kvs } = await admin.call(kv.range, FOLLOWED, LONG_CALL);
    if (state !== 'restored' && (error !== undefined || kvs.length > 0)) {
      throw new Violation('the remedy works', `a source that is ${state} keeps its keys: ${error}`);
    }
    if (state === 'restored' && !kvs.some(({ key }) => key.equals(NEVER_MOVED))) {
      throw new Violation('nothing is lost', 'a key that was never moved is deleted at the source');
    }
  }

  /** Returns the number of acknowledged writes that only a saved copy has. */
  async #requireAcknowledged(): Promise<number> {
    const { kvs } = await this.#standby.call(kv.range, FOLLOWED, LONG_CALL);
    const served = new Set(kvs.map(({ key }) => `${key}`));
    const files: Buffer[] = [];
    for (const member of this.#clusters.followers) member.lose();
    for (const { disk } of this.#clusters.followers) {
      // A copy of the disk has none of the errors that may still be waiting for an operation.
      const { fs } = disk.image();
      for (const name of await fs.readDirectory(DIRECTORIES.member)) {
        if (!name.endsWith('.db')) continue;
        const file = await fs.open(`${DIRECTORIES.member}/${name}`, { read: true });
        files.push(await file.read(0, await file.size()));
        await file.close();
      }
    }
    const missing = this.#acknowledged.filter((key) => !served.has(`${key}`));
    const lost = missing.filter((key) => !files.some((file) => file.includes(key)));
    if (lost.length === 0) return missing.length;
    throw new Violation('nothing is lost', `neither the standby nor a saved copy has ${lost[0]}`);
  }

  #caller(servers: () => readonly SimulatedMember[], user?: string): RpcCaller {
    const { network } = this.#clusters;
    return simulatedCaller({ network, process: this.#clock, id: 0n, servers, user });
  }

  #note(what: string): void {
    this.#seen.push(what);
    this.#trace.note(`--- ${what}`);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.integer(items.length)] as Item;
  }
}
