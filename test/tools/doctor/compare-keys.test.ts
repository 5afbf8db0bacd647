import { expect, it } from 'vitest';
import { compareKeys } from '../../../src/tools/doctor/collect/compare-keys.js';
import type {
  ClusterAccess,
  ExaminedServer,
} from '../../../src/tools/doctor/collect/examined-server.js';
import { Omissions } from '../../../src/tools/doctor/collect/omissions.js';

/** A member that was at revision 10 when the examination began. */
function voter(id: number, revision: number): ExaminedServer {
  const header = { memberId: BigInt(id), revision };
  const maintenance = {
    status: async () => ({ header, raftIndex: revision, raftAppliedIndex: revision }),
    hashKv: async (asked: number) => ({ header, hash: asked || revision, compactRevision: -1 }),
  };
  const status = { memberId: String(id), revision: 10, usedBytes: 1000 };
  return { client: { maintenance }, status } as unknown as ExaminedServer;
}

it.each([
  ['is cut off', 2, [20, 20, 10]],
  ['has answered a read', 3, [10, 10, 10]],
])(
  'beside an old member that %s, hashes are of the newest common revision',
  async (_, caughtUp, revisions) => {
    const voters = [voter(1, 20), voter(2, 21), voter(3, 10)];
    const access = { callOptions: () => ({}) } as ClusterAccess;
    const { hashes } = await compareKeys(
      voters,
      voters.slice(0, caughtUp),
      access,
      new Omissions(),
    );
    expect(hashes?.map(({ revision }) => revision)).toEqual(revisions);
  },
);
