import { createHash } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it, onTestFinished, vi } from 'vitest';
import { DAY, HOUR, MINUTE } from '../../../../src/base/period.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import type { Random } from '../../../../src/base/platform/random/random.js';
import type { RecoveryTarget } from '../../../../src/base/recovery-target.js';
import { Secret } from '../../../../src/base/secret.js';
import { Client } from '../../../../src/client/client.js';
import BackupList from '../../../../src/commands/backup/list.js';
import BackupPrune from '../../../../src/commands/backup/prune.js';
import BackupRestore from '../../../../src/commands/backup/restore.js';
import BackupRun from '../../../../src/commands/backup/run.js';
import BackupVerify from '../../../../src/commands/backup/verify.js';
import { KeyValue } from '../../../../src/protocol/proto/gen/mvccpb/kv.js';
import { findBucket } from '../../../../src/storage/offline/database.js';
import type { TestEtcd } from '../../../../src/testing.js';
import { backupError } from '../../../../src/tools/backup/backup-error.js';
import type { FollowJob } from '../../../../src/tools/backup/making/follow-backups.js';
import { recoverSnapshot } from '../../../../src/tools/backup/restore/recovered-snapshot.js';
import { parseRetention } from '../../../../src/tools/backup/retention/policy.js';
import { openDatabase } from '../../../../src/tools/files/database/database.js';
import { DirectoryStore } from '../../../../src/tools/stores/directory-store.js';
import { StoreError } from '../../../../src/tools/stores/store.js';
import { PATIENT_COMMAND } from '../../../support/patience.js';
import { startRealEtcd } from '../../../support/real-etcd.js';
import { hasRealEtcd } from '../../../support/real-programs.js';
import { runCommand } from '../../../support/run-command.js';
import { SEED, scaled } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { startEtcd } from '../../../support/start-etcd.js';
import { type SwitchedLink, startSwitchedLink } from '../../../support/switched-link.js';
import { tempDir } from '../../../support/temp-dir.js';
import { Followers } from './followers.js';

const SEEDS = scaled(1);
const WINDOW_DAYS = 14;

type Keys = Readonly<Record<string, string>>;

/** A time at which the cluster was idle. */
interface Moment {
  readonly wallMillis: number;
  readonly trueMillis: number;
  readonly states: readonly Keys[];
  readonly revision: number;
  readonly users: readonly string[];
}

interface Period {
  readonly from: string;
  readonly until: string;
}

interface States extends Period {
  readonly from_revision: number;
  readonly to_revision: number;
}

interface ListedSpan extends States {
  readonly history: number;
  readonly keys: readonly (States & { readonly key: string })[];
  readonly untimed: readonly Period[];
  readonly backups: readonly string[];
}

const includes = ({ from, until }: Period, millis: number): boolean =>
  Date.parse(from) <= millis && millis <= Date.parse(until);

async function output(command: Parameters<typeof runCommand>[0], ...argv: string[]) {
  const { stdout, stderr, exitCode } = await runCommand(command, argv);
  expect(exitCode, stdout + stderr).toBe(0);
  return stdout;
}

/** A cluster, its store, and a model that knows only what was written and when. */
class Life {
  readonly #root: string;
  readonly #store: string;
  readonly #random: Random;
  readonly #followers: Followers;
  readonly #archived = new Set<string>();
  readonly #moments: Moment[] = [];
  /** The keys at each revision. A restore begins a new list. */
  #states: Keys[] = [{}, {}];
  /** Which list the backups from before a restore belong to. */
  readonly #earlier = new Map<string, readonly Keys[]>();
  #users: string[] = [];
  /** States before this time may be lost to a fault or a restore. */
  #soundSince = 0;
  /** The identities of all writers, by the ids of their keys. Each is also in a file of that name. */
  readonly #identities = new Map<string, string>();
  /** The id of the followers' key. */
  #key = 'none';
  #token = 'first';
  #job: Partial<FollowJob> = {};
  #etcd!: TestEtcd;
  #link!: SwitchedLink;
  #client!: Client;

  constructor(root: string, seed: number) {
    this.#root = root;
    this.#store = join(root, 'store');
    this.#random = seededRandom(seed);
    this.#followers = new Followers(this.#store);
  }

  get #revision(): number {
    return this.#states.length - 1;
  }

  async live(isEncrypted: boolean): Promise<void> {
    await this.#begin(isEncrypted);
    const harmless = [this.#changeUsers, this.#burst, this.#kill, this.#toggleSecond, this.#jump];
    const faults = (['lose', 'damage', 'archive'] as const).map((how) => () => this.#fault(how));
    // The first and the last weeks have no fault, so that the whole window is demanded.
    const outages = (['down', 'stalled'] as const).map((state) => () => this.#outage(state));
    for (const events of [
      [...harmless, ...outages, this.#pause],
      [...faults, this.#restore, this.#restoreUnderNewId, this.#kill],
      [...harmless, this.#changeKey, this.#backUpForOtherKey],
    ]) {
      for (const left = [...events]; left.length > 0;) {
        await left.splice(this.#random.integer(left.length), 1)[0]?.call(this);
        await this.#days();
        await this.#audit(false);
      }
      await this.#verify();
    }
    await this.#audit(true);
    const spans = await this.#spans();
    expect(this.#followers.clock.monotonicMillis()).toBeGreaterThan(60 * DAY);
    // Retention has not simply kept everything.
    expect(spans[0]?.from_revision).toBeGreaterThan(1);
    if (hasRealEtcd) await this.#startRealEtcd();
  }

  async #begin(isEncrypted: boolean): Promise<void> {
    // Others may add encrypted backups before the follower has a key.
    this.#job = { retention: parseRetention('1w:4', `${WINDOW_DAYS}d`), withoutEncryption: true };
    if (isEncrypted) await this.#useNewKey();
    this.#simulateArchive();
    // Members that are restored with one token have the same cluster id, so the first one is restored too.
    const empty = await startEtcd();
    const seed = join(this.#root, 'seed');
    await output(BackupRun, `--endpoints=${empty.endpoint}`, PATIENT_COMMAND, `--to=${seed}`);
    await empty.stop();
    await this.#serve(await this.#restored(seed));
    this.#link = await startSwitchedLink(this.#etcd.endpoint);
    onTestFinished(async () => {
      for (const each of this.#followers.running) await this.#followers.kill(each);
      this.#link.close();
      this.#client.close();
      await this.#etcd.stop();
    });
    await this.#follow();
    await this.#days();
  }

  async #newKey(): Promise<{ readonly id: string; readonly recipient: string }> {
    const identity = await generateX25519Identity();
    const recipient = await identityToRecipient(identity);
    const id = `age:${createHash('sha256').update(`${recipient}\n`).digest('hex').slice(0, 16)}`;
    await writeFile(join(this.#root, id), identity);
    this.#identities.set(id, identity);
    return { id, recipient };
  }

  async #useNewKey(): Promise<void> {
    const { id, recipient } = await this.#newKey();
    this.#key = id;
    this.#job = { ...this.#job, keys: { recipients: [recipient] } };
  }

  #identityFlags(ids: Iterable<string> = this.#identities.keys()): string[] {
    return [...ids].map((id) => `--identity=${join(this.#root, id)}`);
  }

  #simulateArchive(): void {
    const archived = this.#archived;
    const { prototype } = DirectoryStore;
    const { list, read } = prototype;
    const listing = vi.spyOn(prototype, 'list').mockImplementation(async function (
      this: DirectoryStore,
    ) {
      const files = await list.call(this);
      return files.map((file) => (archived.has(file.name) ? { ...file, isArchived: true } : file));
    });
    const reading = vi.spyOn(prototype, 'read').mockImplementation(async function* (
      this: DirectoryStore,
      name,
    ) {
      if (archived.has(name)) throw new StoreError('archived', undefined, 'archived');
      yield* read.call(this, name);
    });
    onTestFinished(() => {
      listing.mockRestore();
      reading.mockRestore();
    });
  }

  async #restored(...choice: string[]): Promise<string> {
    const directory = await mkdtemp(join(this.#root, 'data'));
    await output(
      BackupRestore,
      ...choice,
      ...this.#identityFlags(),
      `--initial-cluster-token=${this.#token}`,
      `--data-dir=${directory}`,
    );
    return directory;
  }

  async #serve(directory: string): Promise<void> {
    this.#etcd = await startEtcd({
      storage: { directory },
      flags: ['--unsafe-no-fsync'],
    });
    this.#client = new Client({ endpoints: [this.#etcd.endpoint] });
  }

  async #follow(): Promise<void> {
    await this.#followers.start(this.#link.endpoint, this.#job);
    await this.#followers.wait();
  }

  #pick<T>(items: Iterable<T>): T {
    const all = [...items];
    return all[this.#random.integer(all.length)] as T;
  }

  async #write(): Promise<number> {
    const [key, value] = [`/${this.#random.integer(8)}`, this.#random.bytes(8).toString('hex')];
    const { [key]: old, ...others } = this.#states.at(-1) ?? {};
    const isDeletion =
      old !== undefined &&
      key !== Object.keys(this.#states.at(-1) ?? {})[0] &&
      this.#random.integer(3) === 0;
    await (isDeletion ? this.#client.kv.deleteRange({ key }) : this.#client.kv.put({ key, value }));
    this.#states.push(isDeletion ? others : { ...others, [key]: value });
    return this.#revision;
  }

  /** Lets three to five days pass, with writes and compactions. */
  async #days(): Promise<void> {
    for (const hours of [1 + this.#random.integer(20), 80 + this.#random.integer(20)]) {
      for (let count = 0; count < 2; count++) await this.#write();
      await this.#followers.stored(this.#revision);
      await this.#client.kv.compact({
        revision: this.#revision - this.#random.integer(2),
        physical: true,
      });
      await this.#followers.wait(10 * MINUTE);
      this.#moments.push(this.#momentIn(20 * MINUTE));
      await this.#followers.wait(hours * HOUR);
    }
  }

  #momentIn(millis: number): Moment {
    const { clock } = this.#followers;
    return {
      wallMillis: clock.wallMillis() + millis,
      trueMillis: clock.monotonicMillis() + millis,
      states: this.#states,
      revision: this.#revision,
      users: this.#users,
    };
  }

  /** Writes three times, a minute apart. Returns a moment after each write. */
  async #minutes(
    pass: (millis: number) => Promise<void> | void,
    write = () => this.#write(),
  ): Promise<Moment[]> {
    const moments: Moment[] = [];
    for (let count = 0; count < 3; count++) {
      await write();
      moments.push(this.#momentIn(MINUTE / 2));
      await pass(MINUTE);
    }
    return moments;
  }

  /** Neither the times nor the changes are lost, although the cluster compacts them meanwhile. */
  async #outage(state: 'down' | 'stalled'): Promise<void> {
    const followers = this.#followers;
    await this.#write();
    await followers.stored(this.#revision);
    await followers.wait();
    followers.storeState = state;
    const moments = await this.#minutes(
      (millis) => followers.pass(millis),
      () => followers.inTime(() => this.#write()),
    );
    await this.#client.kv.compact({ revision: this.#revision, physical: true });
    followers.storeState = 'up';
    await followers.wait(2 * MINUTE);
    for (const { wallMillis: timeMillis, states, revision } of moments) {
      expect((await this.#read(this.#store, { timeMillis })).keys).toEqual(states[revision]);
    }
    this.#moments.push(...moments);
  }

  /** The followers hear nothing for some minutes, as if they were stopped, and then all at once. */
  async #pause(): Promise<void> {
    const { clock } = this.#followers;
    this.#link.pause();
    const moments = await this.#minutes((millis) => clock.advance(millis));
    this.#link.resume();
    await this.#followers.wait();
    const untimed = (await this.#spans()).flatMap((span) => span.untimed);
    for (const { wallMillis: timeMillis } of moments) {
      await expect(this.#read(this.#store, { timeMillis })).rejects.toThrow('it is unknown');
      expect(untimed.some((period) => includes(period, timeMillis))).toBe(true);
    }
    this.#moments.push(...moments);
  }

  async #changeKey(): Promise<void> {
    for (const each of this.#followers.running) await each.stop();
    await this.#useNewKey();
    await this.#follow();
  }

  /** The followers' key alone restores what comes after somebody else's backup. */
  async #backUpForOtherKey(): Promise<void> {
    const { recipient } = await this.#newKey();
    const cluster = [`--endpoints=${this.#etcd.endpoint}`, PATIENT_COMMAND];
    await output(BackupRun, ...cluster, `--to=${this.#store}`, `--recipient=${recipient}`);
    for (let round = 0; round < 2; round++) {
      await this.#followers.wait(2 * MINUTE);
      expect((await this.#read(this.#store, {}, [this.#key])).keys).toEqual(this.#states.at(-1));
      await this.#write();
    }
    await this.#followers.wait();
  }

  #restoreUnderNewId(): Promise<void> {
    this.#token = 'second';
    return this.#restore();
  }

  async #changeUsers(): Promise<void> {
    const name = `user-${this.#revision}`;
    for (const old of this.#users) await this.#client.auth.userDelete(old);
    await this.#client.auth.userAdd({ name, password: 'secret' });
    this.#users = [name];
  }

  /** Makes enough files for a merge. */
  async #burst(): Promise<void> {
    for (let count = 0; count < 18; count++) {
      await this.#write();
      await this.#followers.stored(this.#revision);
    }
  }

  /** Kills a follower while it merges, or while it makes a backup and prunes. */
  async #kill(): Promise<void> {
    const victim = this.#pick(this.#followers.running);
    const isMerging = this.#random.integer(2) === 0;
    victim.callsLeft = isMerging ? 16 + this.#random.integer(12) : 1 + this.#random.integer(8);
    await (isMerging ? this.#burst() : this.#followers.wait(DAY));
    await this.#followers.kill(victim);
    await this.#write();
    await this.#followers.wait(this.#random.integer(90) * MINUTE);
    await this.#follow();
  }

  async #toggleSecond(): Promise<void> {
    const { running } = this.#followers;
    await (running.size === 1 ? this.#follow() : this.#pick(running).stop());
  }

  async #jump(): Promise<void> {
    const { clock } = this.#followers;
    await this.#followers.wait(2 * MINUTE);
    const skew = this.#pick([365, -365, 10, -100]) * DAY;
    clock.skewWall(skew);
    await this.#followers.wait(2 * MINUTE);
    await this.#days();
    await this.#audit(false);
    await this.#followers.wait(2 * MINUTE);
    clock.skewWall(-skew);
    await this.#followers.wait(2 * MINUTE);
  }

  async #restore(): Promise<void> {
    const { revision, users } = this.#moments.at(-2) as Moment;
    const directory = await this.#restored(this.#store, `--rev=${revision}`);
    const old = this.#etcd;
    this.#client.close();
    await this.#serve(directory);
    this.#states = this.#states.slice(0, revision + 1);
    this.#users = [...users];
    // The new cluster may pass the old revision before a follower sees it.
    for (let count = this.#random.integer(5); count > 0; count--) await this.#write();
    await this.#followers.wait(2 * MINUTE);
    for (const file of await readdir(this.#store)) {
      if (this.#earlier.has(file)) continue;
      this.#earlier.set(file, (this.#moments.at(-1) as Moment).states);
    }
    this.#link.switchTo(this.#etcd.endpoint);
    await old.stop();
    await this.#followers.wait();
    this.#soundSince = this.#followers.clock.monotonicMillis();
  }

  async #fault(how: 'lose' | 'damage' | 'archive'): Promise<void> {
    const backups = (await this.#spans()).at(-1)?.backups.slice(-3) ?? [];
    const files = (await readdir(this.#store)).filter(
      (name) => backups.some((backup) => name.startsWith(backup)) && /\.(gz|zst|json)/.test(name),
    );
    const file = this.#pick(files);
    const path = join(this.#store, file);
    if (how === 'lose') await rm(path);
    else if (how === 'archive') this.#archived.add(file);
    else await writeFile(path, (await readFile(path)).fill(0, 20, 40));
    await this.#verify(file);
    await this.#followers.wait(2 * MINUTE);
    this.#soundSince = this.#followers.clock.monotonicMillis();
  }

  async #listed<T>(...flags: string[]): Promise<T[]> {
    const lines = (await output(BackupList, this.#store, '-w=json', ...flags)).split('\n');
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  }

  #spans(): Promise<ListedSpan[]> {
    return this.#listed('--spans');
  }

  /** Returns the moments that the store must have. */
  #owed(): Moment[] {
    const since = this.#followers.clock.monotonicMillis() - WINDOW_DAYS * DAY;
    return this.#moments.filter(
      ({ trueMillis }) => trueMillis >= Math.max(since, this.#soundSince),
    );
  }

  /** Without a fault, the window is met. With one, the exit code and the metrics do not lie. */
  async #verify(faulty?: string): Promise<void> {
    const { clock } = this.#followers;
    const [first] = this.#owed() as [Moment];
    const seconds = Math.floor((clock.monotonicMillis() - first.trueMillis) / 1000);
    const metrics = join(this.#root, 'metrics.prom');
    const flags = [...this.#identityFlags(), `--window=${seconds}s`, `--metrics-file=${metrics}`];
    const { stdout, stderr, exitCode } = await runCommand(BackupVerify, [
      this.#store,
      ...flags,
      ...(faulty ? ['--all'] : []),
    ]);
    const isMet = stdout.includes('window: met');
    expect(isMet || (faulty !== undefined && exitCode === 1), stdout + stderr).toBe(true);
    const text = await readFile(metrics, 'utf8');
    const [from = 0, until = 0] = [...text.matchAll(/^etcdkit_backup_restorable_\S+ (.*)$/gm)].map(
      ([, value]) => clock.wallMillis() - 1000 * Number(value),
    );
    expect(from >= 1000 * seconds && until <= HOUR, text).toBe(isMet);
    if (!isMet || faulty === undefined) return;
    await this.#expectRevisions(
      (await this.#spans()).at(-1) as ListedSpan,
      first.revision,
      this.#revision,
    );
  }

  async #audit(isFull: boolean): Promise<void> {
    await output(BackupPrune, this.#store, `--keep-within=${WINDOW_DAYS}d`, '--keep=1w:4');
    const spans = await this.#spans();
    const newest = spans.at(-1) as ListedSpan;
    const shown = JSON.stringify([spans, this.#followers.problems.slice(-5)], undefined, 1);
    expect(newest.from_revision, shown).toBeLessThanOrEqual((this.#owed()[0] as Moment).revision);
    expect(newest.to_revision, shown).toBe(this.#revision);
    expect(await this.#read(this.#store, {})).toEqual({
      keys: this.#states.at(-1),
      users: this.#users,
    });
    for (const span of isFull ? spans : [this.#pick(spans)]) {
      const { from_revision: from, to_revision: to } = span;
      const any = from + this.#random.integer(to - from + 1);
      await this.#expectRevisions(span, isFull ? from : any, isFull ? to : any);
    }
    const promised = this.#moments.filter(({ wallMillis: at }) =>
      spans.some((span) => includes(span, at) && !span.untimed.some((each) => includes(each, at))),
    );
    expect(promised, shown).toContain(this.#moments.at(-1));
    // A time that a wrong clock has shown may come again, and then means the later state.
    const offset = (moment?: Moment) => (moment ? moment.wallMillis - moment.trueMillis : 0);
    const certain = promised.filter((moment) => offset(moment) === offset(this.#moments.at(-1)));
    for (const { wallMillis, states, revision, users } of isFull
      ? certain
      : [this.#pick(certain)]) {
      const named = spans.flatMap(({ keys }) => keys).filter((at) => includes(at, wallMillis));
      const ids = named.map(({ key }) => key);
      const restored = await this.#read(this.#store, { timeMillis: wallMillis }, ids);
      expect(restored.keys, `${new Date(wallMillis).toJSON()} in ${shown}`).toEqual(
        states[revision],
      );
      expect(restored.users ?? users).toEqual(users);
    }
    // Any other time gives its state too, or is refused because it is unknown or a file is lost.
    const others = this.#moments.filter(
      (moment) => !promised.includes(moment) && offset(moment) === offset(this.#moments.at(-1)),
    );
    for (const { wallMillis: timeMillis, states, revision } of isFull ? others : []) {
      await this.#read(this.#store, { timeMillis }).then(
        ({ keys }) => expect(keys).toEqual(states[revision]),
        (error) =>
          expect(backupError(error), String(error)).toHaveProperty(
            'kind',
            expect.stringMatching(/^(failed|io)$/),
          ),
      );
    }
  }

  /**
   * Restores revisions, each with only the key that the listing names. Once the cluster was
   * restored, a revision is chosen together with a file.
   */
  async #expectRevisions(span: ListedSpan, from: number, to: number): Promise<void> {
    type Row = {
      name: string;
      revision: number;
      compactRevision: number;
      key_ids?: string[];
      changes?: { revision: number };
    };
    const rows = this.#earlier.size === 0 ? [] : await this.#listed<Row>();
    const states = this.#earlier.get(`${span.backups[0]}.json`) ?? this.#states;
    for (let revision = from; revision <= to; revision++) {
      const { key = '' } =
        span.keys.find((at) => at.from_revision <= revision && revision <= at.to_revision) ?? {};
      const row = rows.find(
        (at) =>
          (at.key_ids?.[0] ?? 'none') === key &&
          span.backups.includes(at.name) &&
          at.compactRevision <= revision &&
          revision <= (at.changes ?? at).revision,
      );
      const { keys } = await this.#read(
        join(this.#store, row ? `${row.name}.json` : ''),
        { revision },
        [key],
      );
      expect(keys, `revision ${revision} in ${JSON.stringify(span)}`).toEqual(states[revision]);
    }
  }

  /** Restores a state and reads its rows. It has no users if the restore stops for them. */
  async #read(location: string, state: RecoveryTarget, ids = [...this.#identities.keys()]) {
    const directory = await mkdtemp(join(this.#root, 'state'));
    const access = {
      identities: ids
        .flatMap((id) => this.#identities.get(id) ?? [])
        .map((each) => new Secret(each)),
      passphrase: undefined,
    };
    const { path, usersShortfalls } = await recoverSnapshot({
      location,
      state,
      directory,
      keys: access,
    });
    const database = await openDatabase(nodeFs, path);
    const [keys, users] = [new Map<string, string>(), [] as string[]];
    for await (const rows of (await findBucket(database, 'key'))?.rows() ?? []) {
      for (const { key, value, version } of rows.map(([, row]) => KeyValue.decode(row))) {
        if (Number(version) === 0) keys.delete(String(key));
        else keys.set(String(key), String(value));
      }
    }
    for await (const rows of (await findBucket(database, 'authUsers'))?.rows() ?? []) {
      users.push(...rows.map(([name]) => String(name)));
    }
    await database.close();
    return {
      keys: Object.fromEntries(keys),
      users: usersShortfalls.length > 0 ? undefined : users,
    };
  }

  async #startRealEtcd(): Promise<void> {
    const { wallMillis, revision } = this.#moments.at(-2) as Moment;
    const dataDir = await this.#restored(this.#store, `--time=${new Date(wallMillis).toJSON()}`);
    const real = await startRealEtcd({ dataDir });
    onTestFinished(() => real.kill());
    const entries = Object.entries(this.#states[revision] ?? {}).sort();
    expect(String(real.ctl(['get', '/', '--prefix']))).toBe(`${entries.flat().join('\n')}\n`);
  }
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  'a store keeps its promises for months (seed %d)',
  async (seed) => new Life(await tempDir(), seed).live(seed % 2 === 0),
);
