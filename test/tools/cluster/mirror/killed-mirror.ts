import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { Random } from '../../../../src/base/platform/random/random.js';
import type { Client } from '../../../../src/client/client.js';
import { operation } from '../../../../src/client/transactions.js';
import { startBinary } from '../../../support/run-binary.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { GaveUp, until } from '../../../support/until.js';
import { CHECKPOINT, clientOf, contentsOf, type Endpoint, makeMirror } from './scene.js';

const FLAGS = [CHECKPOINT, '--with-leases', '--delete-extra'];
const KEYS = 300;
const LONG_SECONDS = 3600;
/** Leases with this TTL expire while the load runs. */
const SHORT_SECONDS = 2;
const MAX_LEASES = 10;

/** Changes keys and leases at random until it is stopped. */
function startLoad(client: Client, random: Random) {
  const leases: bigint[] = [];
  const key = (): string => `a/${String(random.integer(KEYS)).padStart(3, '0')}`;
  const put = (name: string) => {
    const lease = leases[random.integer(2 * leases.length + 1)] ?? 0n;
    return operation.put({ key: name, value: random.bytes(8).toString('hex'), lease });
  };
  const step = async (): Promise<unknown> => {
    const choice = random.integer(100);
    if (choice < 3) {
      leases.push((await client.lease.grant({ TTL: LONG_SECONDS })).ID);
      const [ended] =
        leases.length > MAX_LEASES ? leases.splice(random.integer(MAX_LEASES), 1) : [];
      return ended === undefined || client.lease.revoke(ended);
    }
    if (choice < 5) {
      const { ID } = await client.lease.grant({ TTL: SHORT_SECONDS });
      // On a busy machine the lease may expire before the put.
      return client.put(key(), 'short', { lease: ID }).catch((error: unknown) => {
        expect(String(error)).toContain('lease not found');
      });
    }
    if (choice < 6) return client.kv.deleteRange({ key: key(), rangeEnd: key() });
    if (choice < 20) return client.delete(key());
    if (choice < 25) return client.put('other', 'not mirrored');
    const names = new Set(Array.from({ length: choice < 30 ? 100 : 1 }, key));
    return client.kv.txn({ success: [...names].map(put) });
  };
  let isStopped = false;
  const done = (async () => {
    while (!isStopped) await Promise.all([step(), sleep(10)]);
  })();
  const stop = async (): Promise<void> => {
    isStopped = true;
    await done;
  };
  return { leases, stop };
}

/**
 * Kills a mirror again and again while its source changes, is compacted and loses leases. In the
 * end, both sides must have the same keys, values and leases.
 */
export async function expectEqualAfterKills(from: Endpoint, to: Endpoint, kills: number) {
  const random = seededRandom(kills);
  const [source, destination] = [clientOf(from), clientOf(to)];
  const writer = async () => String((await destination.get('mirror'))?.value).split('"writer"')[1];
  const load = startLoad(source, seededRandom(1));
  try {
    for (let round = 0; round < kills; round++) {
      const earlier = (await writer())?.split('-')[0];
      const argv = [`--endpoints=${from.endpoint}`, 'make-mirror', to.endpoint, '--prefix=a/'];
      // With this limit, many revisions are written in parts.
      const { child, done } = startBinary('etcdctl', [...argv, ...FLAGS, '--max-txn-ops=20']);
      const writes = random.integer(round % 2 === 0 ? 5 : 60);
      try {
        await until('the mirror has made some writes', async () => {
          if (child.exitCode !== null) throw new GaveUp((await done).stderr);
          const [run, count = ''] = (await writer())?.split('-') ?? [];
          return run !== earlier && Number.parseInt(count, 10) >= writes;
        });
      } finally {
        child.kill('SIGKILL');
      }
      expect((await done).exitCode).toBe('SIGKILL');
      // The last rounds have no compaction, so that no comparison makes up for earlier mistakes.
      if (round % 5 === 0 && round < kills - 2) {
        const { header } = await source.put('other', 'compacted');
        await source.kv.compact({ revision: header?.revision ?? 0 });
      }
      // As if the mirror had been down for longer than the TTL.
      const [lease] = round % 3 === 1 ? (await destination.lease.list()).leases : [];
      if (lease !== undefined && load.leases.includes(lease.ID)) {
        await destination.lease.revoke(lease.ID);
      }
    }
  } finally {
    await load.stop();
  }
  // A short load may end without a leased key.
  const { ID: lease } = await source.lease.grant({ TTL: LONG_SECONDS });
  load.leases.push(lease);
  await source.put('a/leased', 'last', { lease });
  await until('the short leases have expired', async () => {
    return (await source.lease.list()).leases.length === load.leases.length;
  });
  const { stderr, exitCode } = await makeMirror(from, to, ...FLAGS, '--once', '--verify');
  expect(exitCode, stderr).toBe(0);
  expect(stderr).not.toContain('instead of');
  const contents = await contentsOf(source);
  expect(contents.some((line) => line.includes('@'))).toBe(true);
  expect(await contentsOf(destination)).toEqual(contents);
  for (const ID of new Set((await source.list('a/')).map(({ lease }) => lease))) {
    const { grantedTTL } = await destination.lease.timeToLive({ ID });
    expect(grantedTTL).toBe(ID === 0n ? 0 : LONG_SECONDS);
  }
}
