import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { Client } from '../../../src/client/client.js';
import Doctor from '../../../src/commands/doctor.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import Salvage from '../../../src/commands/salvage.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import Verify from '../../../src/commands/verify.js';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { IMPORT_RECORD_KEY } from '../../../src/storage/import-record.js';
import { parseSegmentName } from '../../../src/storage/wal/segment-name.js';
import { appliedIndexOf } from '../../../src/tools/files/database/applied-index.js';
import { readLogFacts } from '../../../src/tools/files/members/log-facts.js';
import { LogLines } from '../../member/bootstrap/take-over.js';
import { pick } from '../../sim/profile.js';
import { type AgedServer, agedDirectory, copyAged } from '../../support/aged/aged-directory.js';
import { setStoredIndex } from '../../support/aged/lives.js';
import { recutLog } from '../../support/aged/recut-log.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { withClient } from '../../support/etcd-contents.js';
import { startEtcdProcess } from '../../support/etcd-process.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { hasRealEtcd, type RealRelease } from '../../support/real-programs.js';
import { runCommand } from '../../support/run-command.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { differentKeys, keysIn, type SalvageJson } from '../../tools/salvage/support.js';
import { Machine, put, putInTxn, readKeys } from './machine.js';

const SEEDS = scaledSeeds(4);
const OWN = { program: 'etcdkit' } as const;
const MISMATCH = 'the database does not match the WAL';
const ROOT = { user: 'root', password: 'secret' };
const WRITES = ['puts', 'transactions', 'leases'] as const;
const DAMAGE = [
  'changed value',
  'skipped entries',
  'database of another run',
  'old value',
] as const;
/** Least favourable first. */
const SALVAGE_VERDICTS = ['incomplete', 'unchecked', 'proved'];

interface Plan {
  readonly writes: (typeof WRITES)[number];
  readonly damage: (typeof DAMAGE)[number];
  readonly hasAuth: boolean;
  readonly isPurged: boolean;
}

/** A member of etcd that is damaged and then migrated, and the keys that its clients have written. */
class Migration {
  readonly machine: Machine;
  readonly #plan: Plan;
  readonly #random: Random;
  #keys = new Map<string, string>();
  #values = 0;

  constructor(machine: Machine, plan: Plan, random: Random) {
    this.machine = machine;
    this.#plan = plan;
    this.#random = random;
  }

  async runEtcdAndDamage(): Promise<void> {
    const { machine } = this;
    const { damage, hasAuth, isPurged } = this.#plan;
    const begin = async (client: Client) => {
      await this.#write(client, '/old/');
      await this.#fillWal(client);
      if (!hasAuth) return;
      await client.auth.userAdd({ name: ROOT.user, password: ROOT.password });
      await client.auth.userGrantRole(ROOT.user, 'root');
      await client.auth.enable();
    };
    await machine.etcd(begin, { flags: ['--snapshot-count=5'] });
    if (isPurged) await this.#purgeWal();

    const path = join(machine.snap, 'db');
    const writeRecent = () => machine.etcd(this.#asRoot((client) => this.#write(client, '/new/')));
    let stale = await readFile(path);
    if (damage === 'database of another run') {
      const [saved, keys] = [machine.save(), new Map(this.#keys)];
      await writeRecent();
      stale = await readFile(path);
      await machine.replaceWith(saved);
      this.#keys = keys;
    }
    await writeRecent();
    if (damage === 'changed value' || damage === 'old value') {
      const prefix = damage === 'old value' ? '/old/' : '/new/';
      const [, value] = pick(
        this.#random,
        [...this.#keys].filter(([key]) => key.startsWith(prefix)),
      );
      const text = await readFile(path, 'latin1');
      await writeFile(path, text.replaceAll(value, value.replace('value', 'valve')), 'latin1');
      return;
    }
    const index = await appliedIndexOf(nodeFs, path);
    await writeFile(path, stale);
    await setStoredIndex(path, index);
  }

  /** Runs etcdkit until neither the WAL nor etcd's file shows what was imported. */
  async age(): Promise<void> {
    const work = this.#asRoot(async (client) => {
      await this.#fillWal(client);
      const { header } = await client.kv.range({ key: '/' });
      await client.kv.compact({ revision: header?.revision ?? 0, physical: true });
    });
    await this.machine.etcdkit(work, { flags: ['--snapshot-count=5'] });
    await this.#purgeWal();
    await rm(join(this.machine.snap, 'imported-db'));
  }

  async verdicts() {
    const { data } = this.machine;
    const to = join(await tempDir(), 'salvaged');
    const { stdout } = await runCommand(Salvage, [data, `--to=${to}`, '-w=json'], OWN);
    const report: SalvageJson = JSON.parse(stdout);
    return {
      exitCodes: await exitCodesOf(data),
      salvage: SALVAGE_VERDICTS.indexOf(report.verdict),
      areKeysRight: differentKeys(await keysIn(to), this.#keys).length === 0,
      salvaged: to,
      report: stdout,
    };
  }

  #asRoot(work: (client: Client) => Promise<void>) {
    return async (_: Client, endpoint: string): Promise<void> => {
      const login = this.#plan.hasAuth ? ROOT : {};
      const client = new Client({ endpoints: [endpoint], environment: {}, ...login });
      await work(client).finally(() => client.close());
    };
  }

  async #write(client: Client, prefix: string): Promise<void> {
    const { writes } = this.#plan;
    for (let left = 3 + this.#random.integer(8); left > 0; left--) {
      const [key, value] = [prefix + this.#random.integer(8), `value-${this.#values++};`];
      if (writes === 'leases') {
        const { ID: lease } = await client.lease.grant({ TTL: 3600 });
        await client.kv.put({ key, value, lease });
      } else await (writes === 'puts' ? put : putInTxn)(client, key, value);
      this.#keys.set(key, value);
    }
  }

  async #fillWal(client: Client): Promise<void> {
    const value = 'x'.repeat(2000);
    for (let count = 0; count < 20; count++) await put(client, '/filler', value);
    this.#keys.set('/filler', value);
  }

  async #purgeWal(): Promise<void> {
    const wal = join(this.machine.data, 'member/wal');
    await recutLog(wal);
    const { snapshotIndex } = await readLogFacts(nodeFs, wal);
    const segments = (await readdir(wal)).sort().flatMap((name) => parseSegmentName(name) ?? []);
    const old = segments.filter(({ index }) => index <= snapshotIndex).slice(0, -1);
    expect(old).not.toEqual([]);
    for (const { name } of old) await rm(join(wal, name));
  }
}

async function exitCodesOf(data: string): Promise<number[]> {
  const codes = [];
  for (const command of [Verify, Doctor, PickSurvivor]) {
    codes.push((await runCommand(command, [data], OWN)).exitCode);
  }
  return codes;
}

/** Starts and stops etcdkit. */
async function start(machine: Machine) {
  const log = new LogLines();
  await machine.etcdkit(async () => {}, { logger: log.logger });
  return {
    reportsMismatch: log.of(MISMATCH).length > 0,
    hasCompared: log.of('compared the database with the WAL').length > 0,
  };
}

async function damaged(plan: Plan, random: Random, release?: RealRelease): Promise<Migration> {
  const migration = new Migration(new Machine(await tempDir(), release), plan, random);
  await migration.runEtcdAndDamage();
  return migration;
}

describeReleases('a migration', ALL_RELEASES, (release) => {
  it.each(SEEDS)('makes no verdict on damage more favourable (seed %i)', async (seed) => {
    const random = seededRandom(10 * seed + release.minor);
    const plan = {
      damage: DAMAGE[seed % DAMAGE.length],
      writes: WRITES[(seed + release.minor) % WRITES.length],
      hasAuth: random.integer(2) === 0,
      isPurged: random.integer(2) === 0,
    } as Plan;
    const migration = await damaged(plan, random, release);
    const before = await migration.verdicts();
    const isFound = before.exitCodes[0] !== 0;
    if (!plan.isPurged) expect(before.exitCodes, JSON.stringify(plan)).toEqual([1, 1, 1]);
    const expectNoBetter = async () => {
      const { exitCodes, salvage, areKeysRight, report } = await migration.verdicts();
      const context = `${JSON.stringify(plan)}\n${before.report}\n${report}`;
      if (isFound) expect(exitCodes, context).toEqual(before.exitCodes);
      // Once damage is proven, wrong keys are a loss.
      if (!areKeysRight) expect(salvage, context).toBeLessThanOrEqual(isFound ? 0 : before.salvage);
      return areKeysRight;
    };

    expect(await start(migration.machine)).toEqual({ reportsMismatch: isFound, hasCompared: true });
    const areKeysRight = await expectNoBetter();
    if (before.areKeysRight) expect(areKeysRight, JSON.stringify(plan)).toBe(true);
    await migration.age();
    expect(await start(migration.machine)).toEqual({
      reportsMismatch: isFound,
      hasCompared: false,
    });
    await expectNoBetter();
  });

  it.each(['whole', 'purged', 'restored'] as const)(
    'of a healthy, %s member raises no alarm',
    async (shape) => {
      const aged = await agedDirectory(`etcd-3.${release.minor}` as AgedServer, shape);
      const root = await tempDir();
      const machine = new Machine(root);
      await rename((await copyAged(aged, root)).members[0].dataDirectory, machine.data);
      expect(await start(machine)).toEqual({ reportsMismatch: false, hasCompared: true });
      expect(await exitCodesOf(machine.data)).toEqual([0, 0, 0]);
      const salvage = await runCommand(Salvage, [machine.data, `--to=${root}/new`, '-w=json'], OWN);
      expect(JSON.parse(salvage.stdout)).toMatchObject({ exact: true, faults: [], losses: [] });
    },
  );
});

it.skipIf(!hasRealEtcd).each([
  ['database of another run', { salvage: 0, areKeysRight: false }],
  ['changed value', { salvage: 1, areKeysRight: true }],
] as const)('a purged log cannot vouch for the keys before it: %s', async (damage, expected) => {
  // With these numbers the other run has more writes, so all the log's puts find a revision.
  const random = seededRandom(316_305);
  const [hasAuth, isPurged] = [random.integer(2) === 0, random.integer(2) === 0];
  const migration = await damaged({ damage, writes: 'puts', hasAuth, isPurged }, random);
  expect(await migration.verdicts()).toMatchObject(expected);
});

describe.skipIf(!hasRealEtcd)('imported damage', () => {
  async function imported(): Promise<Migration> {
    const plan = {
      writes: 'transactions',
      damage: 'changed value',
      hasAuth: false,
      isPurged: false,
    } as const;
    const migration = await damaged(plan, seededRandom(1));
    await start(migration.machine);
    return migration;
  }

  it('is found if an earlier release has made the import', async () => {
    const { machine } = await imported();
    const backend = await LmdbBackend.open({
      fs: nodeFs,
      clock: nodeClock,
      directory: machine.snap,
    });
    backend.delete('meta', IMPORT_RECORD_KEY);
    await backend.close();
    expect(await exitCodesOf(machine.data)).toEqual([1, 1, 1]);
    expect(await start(machine)).toEqual({ reportsMismatch: true, hasCompared: true });
    expect(await start(machine)).toEqual({ reportsMismatch: true, hasCompared: false });
  });

  it('does not stop a second migration after a rollback', async () => {
    const plan = {
      writes: 'puts',
      damage: 'skipped entries',
      hasAuth: false,
      isPurged: false,
    } as const;
    const { machine } = await damaged(plan, seededRandom(1));
    const saved = machine.save();
    await start(machine);
    machine.copyOver(saved);
    expect(await start(machine)).toEqual({ reportsMismatch: true, hasCompared: true });
  });

  it('is reported while the member runs, and ends with a salvage', async () => {
    const migration = await imported();
    const { machine } = migration;
    const running = await machine.etcdkit(() => runCommand(Verify, [machine.data], OWN));
    expect(running.stderr).toContain('was damaged when etcdkit imported it');
    expect((await runCommand(Doctor, [machine.data], OWN)).stdout).toContain('etcdkit salvage');
    const { salvaged, areKeysRight } = await migration.verdicts();
    expect(areKeysRight).toBe(true);
    await machine.replaceWith(salvaged);
    expect(await start(machine)).toMatchObject({ reportsMismatch: false });
    expect(await exitCodesOf(machine.data)).toEqual([0, 0, 0]);
  });

  it('is reported from the endpoint and the server log, also of a member that gets a copy', async () => {
    const { machine } = await imported();
    const [firstPeer, secondPeer] = [await stablePort(), await stablePort()].map(
      (port) => `http://127.0.0.1:${port}`,
    );
    const serve = async (data: string, peer = '', ...flags: string[]) => {
      const urls = [`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`];
      const server = await startEtcdProcess(data, [...urls, ...flags]);
      onTestFinished(async () => void (await server.kill('SIGKILL')));
      return server;
    };
    const first = await serve(machine.data, firstPeer, '--name=first');
    const live = await runCommand(Doctor, [first.endpoint, ...PATIENT_FLAGS], OWN);
    expect(live.stdout).toContain('does not match its WAL');
    await withClient(first.endpoint, async ({ cluster }) => {
      const { members } = await cluster.memberList();
      await cluster.memberUpdate({ ID: members[0]?.ID ?? 0n, peerURLs: [`${firstPeer}`] });
      await cluster.memberAdd({ peerURLs: [`${secondPeer}`], isLearner: true });
    });
    const second = await serve(
      await tempDir(),
      secondPeer,
      '--name=second',
      '--initial-cluster-state=existing',
      `--initial-cluster=first=${firstPeer},second=${secondPeer}`,
    );
    for (const server of [second, first]) {
      const { stderr: stdin } = await server.kill('SIGKILL');
      const logged = await runCommand(Doctor, ['--log=-', server.endpoint], { ...OWN, stdin });
      expect(logged.stdout).toContain('does not match its WAL');
    }
  });

  it('is named by a restore and an export, whose advice gives etcd the right keys', async () => {
    const { machine } = await imported();
    const refusal = { exitCode: 1, stderr: expect.stringContaining('does not match its WAL') };
    expect(await machine.export()).toMatchObject(refusal);
    const words = [machine.data, `--data-dir=${machine.data}.restored`, '--skip-hash-check'];
    expect(await runCommand(SnapshotRestore, words, OWN)).toMatchObject(refusal);
    const to = `${machine.data}.new`;
    await runCommand(Salvage, [machine.data, `--to=${to}`, '--format=etcd'], OWN);
    await machine.replaceWith(to);
    const values = Object.values(await machine.etcd(readKeys)).join();
    expect(values).toContain('value');
    expect(values).not.toContain('valve');
  });
});
