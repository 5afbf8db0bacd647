import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { type ClusterMember, ClusterProcesses } from '../../support/cluster-processes.js';
import { databaseOf, overwrite, REPAIRED, timesLogged } from '../../support/damaged-member.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const FAULTS = scaled(6);
const FAULT_MILLIS = 90_000;
const PAGE = 4096;
const KEYS = 300;
/** Without the read cache, every read goes to the file. */
const FLAGS = ['--snapshot-count=100', '--read-cache-bytes=0'];
const ALL = { key: Buffer.from('key'), rangeEnd: Buffer.from('kez') };
const KINDS = ['flip', 'zeroed page', 'truncation', 'flip'] as const;
const STATES = ['running', 'stopped', 'killed'] as const;

function harm(path: string, kind: (typeof KINDS)[number], random: Random): void {
  const at = random.integer(statSync(path).size);
  if (kind === 'truncation') truncateSync(path, at);
  else if (kind === 'zeroed page') overwrite(path, at - (at % PAGE), Buffer.alloc(PAGE));
  else overwrite(path, at, Buffer.of(readFileSync(path).readUInt8(at) ^ (1 << random.integer(8))));
}

/** A fault of the medium does not change the file's ctime, which the record of a clean stop has. */
function keepCleanStop(path: string): void {
  const record = join(dirname(path), 'clean-stop');
  writeFileSync(
    record,
    readFileSync(record, 'utf8').replace(/ \S+ /, ` ${statSync(path).ctimeMs} `),
  );
}

/**
 * Makes a member read every row, and then copy its file. No harmless fault is then left for the next
 * round, and few free pages. Returns false if the member fails.
 */
async function isRewritten({ client }: ClusterMember): Promise<boolean> {
  const bounds = { deadlineMillis: client.deadlineIn(10_000) };
  const { maintenance } = client;
  const rewriting = maintenance.hash(bounds).then(() => maintenance.defragment(bounds));
  return rewriting.then(
    () => true,
    () => false,
  );
}

/** The keys that the cluster must have. */
class Model {
  readonly #values = new Map<string, string>();
  readonly #random: Random;
  #writes = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Repeats a write until it is acknowledged. A late duplicate is harmless, as keys take turns. */
  async write({ client }: ClusterMember, number = (this.#writes * 7) % KEYS): Promise<void> {
    const key = `key-${String(number).padStart(3, '0')}`;
    const length = this.#random.integer(20) === 0 ? 5000 : this.#random.integer(300);
    const value = `${this.#writes++}-`.padEnd(length, 'x');
    await until(`${key} is written`, async () => {
      const deadlineMillis = client.deadlineIn(1000);
      await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) }, { deadlineMillis });
      return true;
    });
    this.#values.set(key, value);
  }

  /** Reads all keys. Returns false if the member gives no answer; a wrong one fails the test. */
  async check({ client }: ClusterMember): Promise<boolean> {
    const bounds = { deadlineMillis: client.deadlineIn(1000) };
    const answer = await client.kv.range(ALL, bounds).catch(() => undefined);
    if (answer === undefined) return false;
    const found = answer.kvs.map(({ key, value }) => [String(key), String(value)]);
    expect(found).toEqual([...this.#values].sort(([a], [b]) => (a < b ? -1 : 1)));
    return true;
  }
}

it(`${FAULTS} random faults in the database of a member cause no wrong answer, and are repaired`, async () => {
  const random = seededRandom(SEED);
  const cluster = await ClusterProcesses.start(await tempDir(), { kinds: 'ooo', flags: FLAGS });
  onTestFinished(() => cluster.stop());
  const member = (number: number) => cluster.members[number % 3] as ClusterMember;
  const model = new Model(random);
  await Promise.all(Array.from({ length: KEYS }, (_, key) => model.write(member(0), key)));
  const tally = { repaired: 0, harmless: 0, signals: 0 };

  // Which pages are free depends on timing. If too many faults hit those, more faults follow.
  const needsMore = (fault: number) => fault < (tally.repaired < FAULTS / 3 ? 2 * FAULTS : FAULTS);
  for (let fault = 0; needsMore(fault); fault++) {
    const number = random.integer(3);
    const [victim, healthy] = [member(number), member(number + 1)];
    const kind = KINDS[fault % KINDS.length] ?? 'flip';
    const state = STATES[fault % STATES.length];
    const path = databaseOf(victim);
    rmSync(join(dirname(path), 'repairs'), { force: true });
    if (state !== 'running') await victim.end(state === 'stopped' ? 'SIGTERM' : 'SIGKILL');
    for (const each of cluster.members) each.log = '';
    harm(path, kind, random);
    if (state === 'stopped') keepCleanStop(path);
    if (state !== 'running') victim.start();

    await model.check(victim);
    for (let write = 0; write < 5; write++) await model.write(healthy);
    const title = `fault ${fault} (${kind}, ${state})`;
    for (let isWell = false, began = Date.now(); !isWell;) {
      expect(Date.now() - began, `${title}\n${victim.lastLines()}`).toBeLessThan(FAULT_MILLIS);
      if (!victim.isRunning) {
        // Only LMDB itself may end the process, and not in silence. The next start recovers.
        expect(String(await victim.exit), `${title}\n${victim.lastLines()}`).toMatch(
          /SIG(BUS|SEGV|ABRT)/,
        );
        expect(state, title).toBe('running');
        tally.signals++;
        victim.log = '';
        victim.start();
        await victim.until('says why it ended', () => victim.log.includes('was not closed'));
      }
      isWell = (await model.check(victim)) && (await isRewritten(victim));
      if (!isWell) await new Promise((resolve) => setTimeout(resolve, 50));
    }
    const { revision } = await cluster.requireEqualHashes();
    expect(cluster.running, title).toHaveLength(3);
    tally[timesLogged(victim, REPAIRED) > 0 ? 'repaired' : 'harmless']++;
    if (fault % 20 === 19) await healthy.client.kv.compact({ revision, physical: true });
  }
  console.log(`${FAULTS} faults with seed ${SEED}: ${JSON.stringify(tally)}`);
  expect(tally.repaired).toBeGreaterThanOrEqual(FAULTS / 3);
});
