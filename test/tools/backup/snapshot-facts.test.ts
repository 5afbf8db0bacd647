import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Row } from '../../../src/storage/backend/backend.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { ContentHash } from '../../../src/tools/backup/content-hash.js';
import { snapshotFacts } from '../../../src/tools/backup/snapshot-facts.js';
import { fileHashKv } from '../../../src/tools/files/keys/file-hash-kv.js';
import { bboltImage, keyRow, withFile } from '../files/support.js';

describe('the facts of a snapshot', () => {
  it('are those of `hashkv` and of a set of keys, wherever the history was compacted', async () => {
    const change = fc.record({
      key: fc.constantFrom('a', 'b', 'c', 'long'.repeat(40)),
      bytes: fc.option(fc.nat(3000), { freq: 2 }),
    });
    await fc.assert(
      fc.property(
        fc.array(change, { maxLength: 30 }),
        fc.option(fc.nat(14)),
        async (changes, compacted) => {
          const live = new Set<string>();
          const key = changes.map(({ key, bytes }, index) => {
            if (bytes === null) live.delete(key);
            else live.add(key);
            return keyRow({
              main: index + 2,
              key,
              ...(bytes !== null && { value: 'v'.repeat(bytes) }),
            });
          });
          const meta: Row[] =
            compacted === null
              ? []
              : [[Buffer.from('scheduledCompactRev'), encodeRevisionKey(compacted + 1, 0)]];
          const fs = await withFile(bboltImage({ key, meta }));
          const { hash: hashKv, revision, compactRevision } = await fileHashKv(fs, '/db', 0);
          expect(await snapshotFacts(fs, '/db')).toMatchObject({
            hashKv,
            revision,
            compactRevision,
            keys: live.size,
          });
        },
      ),
      { numRuns: 200 },
    );
  });

  it('give the content the hash that earlier releases gave it, so that their files are shared', async () => {
    const key = [
      keyRow({ main: 2, key: 'a', value: '1' }),
      keyRow({ main: 3, key: 'b', value: 'x'.repeat(200_000) }),
    ];
    const meta = ['consistent_index', 'storageVersion', 'term'].map(
      (name): Row => [Buffer.from(name), Buffer.alloc(8, 1)],
    );
    const content = new ContentHash();
    await snapshotFacts(await withFile(bboltImage({ key, lease: [], meta })), '/db', { content });
    expect(content.digest()).toBe(
      '2a063974d6d3380347451095363a9705a227d584fd46fdf115cd1cd4f58f8798',
    );
  });
});
