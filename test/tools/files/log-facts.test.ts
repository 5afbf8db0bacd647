import { expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { InternalRaftRequest } from '../../../src/protocol/proto/gen/etcdserverpb/raft_internal.js';
import { readLogFacts } from '../../../src/tools/files/members/log-facts.js';
import { createWriter, entry, state, WAL } from '../../storage/wal/support.js';

it.each([
  [['3.4.0'], '3.5.0'],
  [['3.7.0', '3.6.0'], '3.7.0'],
  [['3.6.0', '3.10.0'], '3.10.0'],
  [['3.7.0', 'not_decided'], '3.7.0'],
])('a log whose entries demand %j needs etcd %s', async (demands, needed) => {
  const fs = new MemoryFs();
  const writer = await createWriter(fs);
  const entries = demands.map((ver, at) => {
    const request = InternalRaftRequest.create({ downgradeVersionTest: { ver } });
    return entry(at + 1, Buffer.from(InternalRaftRequest.encode(request).finish()));
  });
  await writer.save(state(1, entries.length), entries);
  await writer.close();
  expect((await readLogFacts(fs, WAL)).neededVersion).toBe(needed);
});
