import { describe, expect, it } from 'vitest';
import type { CallOptions } from '../../../src/client/caller.js';
import { compareKeys, type LargeHashes } from '../../../src/tools/doctor/collect/compare-keys.js';
import type {
  ClusterAccess,
  ExaminedServer,
} from '../../../src/tools/doctor/collect/examined-server.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { cluster, server } from './facts.js';

const access = { callOptions: () => ({ deadlineMillis: 5000 }) } as ClusterAccess;
const calm = cluster([server(1)]);

/** A member that was at revision 10 when the examination began. It adds its calls to `calls`. */
function voter(id: number, revision: number, usedBytes = 1000, calls: string[] = []) {
  const header = { memberId: BigInt(id), revision };
  const maintenance = {
    status: async () => ({ header, raftIndex: revision, raftAppliedIndex: revision }),
    async hashKv(asked: number, { deadlineMillis }: CallOptions) {
      calls.push(`hash ${id} until ${deadlineMillis}`);
      return { header, hash: asked || revision, compactRevision: -1 };
    },
  };
  const kv = { range: async () => calls.push(`read ${id}`) };
  const status = { memberId: String(id), revision: 10, usedBytes };
  return { client: { maintenance, kv }, status } as unknown as ExaminedServer;
}

it.each([
  ['is cut off', 2, [20, 20, 10]],
  ['has answered a read', 3, [10, 10, 10]],
])(
  'beside an old member that %s, hashes are of the newest common revision',
  async (_, caughtUp, revisions) => {
    const all = [voter(1, 20), voter(2, 21), voter(3, 10)];
    const { hashes } = await compareKeys({ all, caughtUp: all.slice(0, caughtUp) }, calm, access);
    expect(hashes?.map(({ revision }) => revision)).toEqual(revisions);
  },
);

describe('a large database', () => {
  async function callsOf(facts: Facts, largeHashes?: LargeHashes): Promise<string[]> {
    const calls: string[] = [];
    const all = [1, 2].map((id) => voter(id, 10, 2e9, calls));
    const { hashes, hashProblem } = await compareKeys(
      { all, caughtUp: all },
      facts,
      access,
      largeHashes,
    );
    expect(hashes === undefined).toBe(hashProblem !== undefined);
    return calls;
  }

  it('gets more time, and a member catches up before the next is hashed', async () => {
    expect(await callsOf(calm, 'unless-slow')).toEqual([
      'hash 1 until 105000',
      'read 1',
      'hash 2 until 105000',
      'read 2',
    ]);
  });

  it('is not hashed for the web UI, which examines again and again', async () => {
    expect(await callsOf(calm)).toEqual([]);
  });

  it('of a slow cluster is hashed only on request', async () => {
    const fsyncs = (count: number) => ({
      etcd_disk_wal_fsync_duration_seconds_count: count,
      etcd_disk_wal_fsync_duration_seconds_sum: count / 2,
    });
    const slow = cluster([server(1, { first: fsyncs(100), last: fsyncs(110) })]);
    expect(await callsOf(slow, 'unless-slow')).toEqual([]);
    expect(await callsOf(slow, 'always')).toHaveLength(4);
  });
});
