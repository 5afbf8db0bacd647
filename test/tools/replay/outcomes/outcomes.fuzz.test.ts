import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../../src/client/client.js';
import { compare, operation } from '../../../../src/client/transactions.js';
import type { Outcome } from '../../../../src/member/replay/outcomes/outcome.js';
import { EtcdError } from '../../../../src/protocol/proto/errors.js';
import { Permission_Type } from '../../../../src/protocol/proto/gen/authpb/auth.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  type RequestOp,
  type TxnRequest,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { MemberLog } from '../../../../src/tools/replay/outcomes/member-log.js';
import { Completeness } from '../../../../src/tools/sources/completeness.js';
import { withSource } from '../../../../src/tools/sources/open/open-source.js';
import { ALL_KEYS, keyPages } from '../../../../src/tools/sources/source.js';
import { recutLog } from '../../../support/aged/recut-log.js';
import { scaled } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { startEtcd } from '../../../support/start-etcd.js';
import { tempDir } from '../../../support/temp-dir.js';

const LIVES = scaled(3);
const VARIANTS = 12;

type Random = ReturnType<typeof seededRandom>;

/** What the server did with an entry, as its answer and its revision show. */
interface Truth {
  readonly isRefused: boolean;
  readonly succeeded: boolean | undefined;
  readonly revision: number | undefined;
}

interface Life {
  readonly directory: string;
  /** The member at an earlier stop. */
  readonly older: string;
  readonly truths: Map<number, Truth>;
  /** The keys and values after each revision. */
  readonly states: Map<number, string[]>;
}

/** Returns the next request. `reader` may read all keys. */
type Workload = (clients: readonly Client[], reader: Client, revision: number) => Promise<unknown>;

const pairsOf = (kvs: readonly { key: Buffer; value: Buffer }[]) =>
  kvs.map(({ key, value }) => `${key}=${value}`);

async function live(steps: number, hasUsers: boolean, next: Workload): Promise<Life> {
  const parent = await tempDir();
  const [directory, older] = [join(parent, 'data'), join(parent, 'older')];
  const life: Life = { directory, older, truths: new Map(), states: new Map() };
  for (const isFirst of [true, false]) {
    const etcd = await startEtcd({ storage: { directory } });
    const clients = ['root', 'some', 'none'].map(
      (user) =>
        new Client({ endpoints: [etcd.endpoint], ...(hasUsers && { user, password: 'p' }) }),
    );
    const root = clients[0] as Client;
    try {
      if (hasUsers && isFirst) await addUsers(etcd.endpoint);
      for (const client of clients) await client.maintenance.alarmList().catch(() => undefined);
      let before = await root.maintenance.status();
      for (let step = 0; step < steps / 2; step++) {
        const old = before.header?.revision ?? 0;
        const answer = await next(clients, root, old).catch((error: unknown) => {
          if (error instanceof EtcdError) return error;
          throw error;
        });
        const after = await root.maintenance.status();
        const revision = after.header?.revision ?? 0;
        if (after.raftIndex > before.raftIndex && answer !== 'other') {
          life.truths.set(Number(after.raftIndex), {
            isRefused: answer instanceof EtcdError,
            succeeded: (answer as { succeeded?: boolean }).succeeded,
            revision: revision > old ? revision : undefined,
          });
        }
        if (revision > old) life.states.set(revision, pairsOf((await root.kv.range(ALL_KEYS)).kvs));
        before = after;
      }
    } finally {
      for (const client of clients) client.close();
      await etcd.stop();
    }
    await recutLog(join(directory, 'member/wal'));
    if (isFirst) await cp(directory, older, { recursive: true });
  }
  return life;
}

async function addUsers(endpoint: string): Promise<void> {
  const client = new Client({ endpoints: [endpoint] });
  for (const name of ['root', 'some', 'none']) {
    await client.auth.userAdd({ name, password: 'p' });
    await client.auth.roleAdd(name);
    await client.auth.userGrantRole(name, name);
  }
  await client.auth.enable();
  client.close();
}

/** Few keys and values, so that many requests look alike. */
function anyRequests(random: Random): Workload {
  const pick = <T>(...items: T[]): T => items[random.integer(items.length)] as T;
  const key = () => pick('a', 'b', 'c', 'd', 'e');
  const value = () => pick('x', 'y', 'z'.repeat(300), `${random.integer(1000)}`.repeat(60));
  const lease = () => pick(1n, 2n, 3n);
  const put = (name = key()) =>
    pick<Parameters<typeof operation.put>[0]>(
      { key: name, value: value() },
      { key: name, value: value() },
      { key: name, value: value() },
      { key: name, value: value(), lease: lease() },
      { key: name, ...pick({ ignoreValue: true }, { value: value(), ignoreLease: true }) },
    );
  const range = () => ({ key: key(), rangeEnd: pick('', '', 'd') });
  const txn = (revision: number, depth: number): Partial<TxnRequest> => {
    const sign = pick('=', '=', '!=', '<', '>' as const);
    const near = Math.max(0, revision - random.integer(6));
    const branch = (): RequestOp[] =>
      pick<() => RequestOp[]>(
        () => [],
        () => [operation.put(put())],
        () => [operation.put(put('a')), operation.deleteRange({ key: 'b' })],
        () => [operation.deleteRange(range())],
        () => [operation.range({ key: key(), revision: near + 1 }), operation.put(put())],
        () => (depth > 0 ? [] : [operation.txn(txn(revision, 1))]),
      )();
    const comparison = pick(
      compare(key(), 'modRevision', sign as '=', pick(0, near), pick('', '', 'e')),
      compare(key(), 'createRevision', sign as '=', pick(0, near)),
      compare(key(), 'version', sign as '=', random.integer(3)),
      compare(key(), 'value', sign as '=', pick('x', 'y')),
      compare(key(), 'lease', sign as '=', lease()),
    );
    return { compare: [comparison], success: branch(), failure: branch() };
  };
  let isFull = false;
  return async (clients, root, revision) => {
    const client = pick(root, ...clients, clients[1] as Client);
    const dice = random.integer(100);
    if (dice < 25) return client.kv.put(put());
    if (dice < 40) return client.kv.deleteRange(range());
    if (dice < 78) return client.kv.txn(txn(revision, 0));
    if (dice < 86) return client.lease.grant({ ID: lease(), TTL: 100_000 });
    if (dice < 92) return client.lease.revoke(lease());
    if (dice < 94)
      return root.kv.compact({ revision: revision + 2 - random.integer(20), physical: true });
    if (dice < 95 || isFull) {
      isFull = !isFull;
      const action = isFull ? AlarmAction.ACTIVATE : AlarmAction.DEACTIVATE;
      return root.maintenance.alarm({ action, memberID: 1n, alarm: AlarmType.NOSPACE });
    }
    const permType = pick<Permission_Type>(
      Permission_Type.READWRITE,
      Permission_Type.READWRITE,
      Permission_Type.READ,
    );
    const perm = { permType, key: Buffer.from('a'), rangeEnd: Buffer.from(pick('c', 'f')) };
    return root.auth.roleGrantPermission('some', perm);
  };
}

/** Only conditional writes, some with a stale read, and regular compactions. */
function kubernetesRequests(random: Random): Workload {
  const read = new Map<string, number>();
  let count = 0;
  return async (_, client, revision) => {
    if (++count % 100 === 80) return client.kv.compact({ revision, physical: true });
    const key = `/registry/pods/p${random.integer(random.integer(3) === 0 ? 5 : 120)}`;
    const current = (await client.kv.range({ key })).kvs[0]?.modRevision ?? 0;
    const seen = random.integer(12) === 0 ? (read.get(key) ?? current) : current;
    read.set(key, seen);
    const write =
      seen > 0 && random.integer(8) === 0
        ? operation.deleteRange({ key })
        : operation.put({ key, value: `${count}`.padEnd(100, 'x') });
    const comparison = compare(key, 'modRevision', '=', seen);
    return client.kv.txn({
      compare: [comparison],
      success: [write],
      failure: [operation.range({ key })],
    });
  };
}

/** Checks all that is claimed about a log. Returns the unknown share of the requests from an index on. */
async function check(directory: string, { truths }: Life, what: string, from = 0): Promise<number> {
  const log = await MemberLog.open(nodeFs, directory);
  try {
    const outcomes = await log.outcomes();
    if (log.facts !== undefined) expect(outcomes.facts, what).toBe(log.facts);
    let [all, unknown] = [0, 0];
    await log.reader.entries((entry) => {
      const truth = truths.get(entry.index);
      if (truth === undefined) return;
      const outcome = outcomes.of(entry);
      if (entry.index >= from) {
        all += 1;
        if (outcome.kind === 'unknown' || outcome.revision !== truth.revision) unknown += 1;
      }
      if (!agrees(outcome, truth)) expect(outcome, `${what}, entry ${entry.index}`).toEqual(truth);
    });
    return unknown / all;
  } finally {
    await log.close();
  }
}

function agrees({ kind, revision, changesKeys, succeeded }: Outcome, truth: Truth): boolean {
  const writes = truth.revision !== undefined;
  return (
    (revision === undefined || revision === truth.revision) &&
    (changesKeys === undefined || changesKeys === writes) &&
    (succeeded === undefined || succeeded === truth.succeeded) &&
    (kind === 'unknown' || (kind === 'refused') === truth.isRefused) &&
    (kind !== 'comparison-failed' || truth.succeeded === false) &&
    kind !== 'not-committed'
  );
}

/** Checks that keys from the log are right at each revision, unless the source says otherwise. */
async function checkKeys(directory: string, { states }: Life, random: Random, what: string) {
  await withSource({ location: join(directory, 'member/wal') }, async (source) => {
    const keys = await source.keys();
    const { compacted, current } = await keys.revisions();
    const revisions = [...states.keys()].filter((each) => each >= compacted && each <= current);
    for (const revision of revisions.filter(() => random.integer(8) === 0).reverse()) {
      const found: string[] = [];
      for await (const page of keyPages(keys, { range: ALL_KEYS, revision })) {
        found.push(...pairsOf(page.keyValues));
      }
      const missing = Completeness.soFar(keys).texts('missing-in-log');
      if (missing.some((line) => line.includes('for certain'))) return;
      const expected = states.get(revision) ?? [];
      const isPartial = missing.length > 0;
      expect(found, `${what}, revision ${revision}`).toEqual(
        expected.filter((pair) => !isPartial || found.includes(pair)),
      );
    }
  });
}

async function copyOf({ directory }: Life): Promise<{ copy: string; segments: string[] }> {
  const copy = join(await tempDir(), 'data');
  await cp(directory, copy, { recursive: true });
  const wal = join(copy, 'member/wal');
  return { copy, segments: (await readdir(wal)).sort().map((name) => join(wal, name)) };
}

describe('the outcomes of requests', () => {
  const seeds = Array.from({ length: LIVES }, (_, at) => at + 1);

  it.each(seeds)(
    'are all known in a whole log, and never wrong in any other (%i)',
    async (seed) => {
      const random = seededRandom(seed);
      const life = await live(400, true, anyRequests(random));
      expect(await check(life.directory, life, 'whole')).toBe(0);
      for (let variant = 0; variant < VARIANTS; variant++) {
        const { copy, segments } = await copyOf(life);
        const purged = random.integer(segments.length);
        for (const path of segments.splice(0, purged)) await rm(path);
        if (variant % 2 === 1) {
          const path = segments[random.integer(segments.length)] as string;
          const bytes = await readFile(path);
          const at = random.integer(Math.min(bytes.length, 8000));
          await writeFile(path, bytes.fill(0, at, Math.min(bytes.length, at + 200)));
        }
        const database = ['own', 'own', 'own', 'own', 'older', 'none'][variant >> 1];
        const snap = join(copy, 'member/snap');
        if (database !== 'own') await rm(snap, { recursive: true });
        if (database === 'older')
          await cp(join(life.older, 'member/snap'), snap, { recursive: true });
        const what = `variant ${variant}, ${purged} files purged`;
        await check(copy, life, what);
        if (database === 'own') await checkKeys(copy, life, random, what);
      }
    },
  );

  it('are known for most requests of Kubernetes in a purged log, although they are compacted', async () => {
    const random = seededRandom(1);
    const life = await live(800, false, kubernetesRequests(random));
    const { copy, segments } = await copyOf(life);
    for (const path of segments.slice(0, segments.length >> 1)) await rm(path);
    // What a key held before its first request in the log is unknown, so the start is less clear.
    expect(await check(copy, life, 'purged', 600)).toBeLessThan(0.1);
    await checkKeys(copy, life, random, 'purged');
  });
});
