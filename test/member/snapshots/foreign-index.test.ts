import { afterEach, expect, it } from 'vitest';
import type { LocalMember } from '../../../src/member/local-member.js';
import { PutRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { BackendSnapshot } from '../../../src/storage/backend/backend.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { MemoryCluster } from '../../support/memory-cluster.js';

const INDEX_KEY = Buffer.from('consistent_index');
/**
 * Number of entries at the end of the log that the sender's release doesn't include in its
 * consistent index.
 */
const UNCOUNTED = 3;

let cluster: MemoryCluster | undefined;

afterEach(async () => {
  await cluster?.stopAll();
  cluster = undefined;
});

it("a received snapshot's index is on disk even if the sender stored a lower consistent index", async () => {
  cluster = new MemoryCluster(['a', 'b', 'c'], { snapshotCatchUpEntries: 20 });
  const members = (await cluster.startAll()).map(({ member }) => member);
  for (const member of members) await member.whenLeader();
  const late = members.find(({ isLeader }) => !isLeader) as LocalMember;
  const others = members.filter((member) => member !== late);
  for (const { backend } of others) sendLowerIndex(backend as MemoryBackend);
  cluster.network.isolate(late.cluster.localMemberId);
  const leader = others.find(({ isLeader }) => isLeader) as LocalMember;
  for (let i = 0; i < 300; i++) await put(leader, `k${i}`);
  cluster.network.heal();
  while (late.appliedIndex < 100) await new Promise((resolve) => setImmediate(resolve));
  expect(storedIndex(late)).toBe(late.appliedIndex);
  expect(cluster.failures.size).toBe(0);
});

async function put(member: LocalMember, key: string): Promise<void> {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.from('v') });
  await member.propose('put', request, PutRequest.encode(request).finish());
}

/** The consistent index that would be left on disk after a crash. */
function storedIndex({ backend }: LocalMember): number {
  const { disk } = backend as MemoryBackend;
  return Number(new MemoryBackend({ disk }).get('meta', INDEX_KEY)?.readBigUInt64BE(0));
}

/**
 * Lowers the consistent index in the snapshots of a member, like a release that does not count
 * empty entries.
 */
function sendLowerIndex(backend: MemoryBackend): void {
  const original = backend.snapshot.bind(backend);
  backend.snapshot = async () => {
    const view = await original();
    const range: BackendSnapshot['range'] = function* (bucket, ...bounds) {
      for (const [key, value] of view.range(bucket, ...bounds)) {
        yield [key, bucket === 'meta' && key.equals(INDEX_KEY) ? lowered(value) : value];
      }
    };
    return Object.assign(Object.create(view), { range, close: () => view.close() });
  };
}

function lowered(value: Buffer): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(value.readBigUInt64BE(0) - BigInt(UNCOUNTED));
  return bytes;
}
