/**
 * Writes an etcd database file with many keys: `k/000000`, `k/000001` and so on. Their revision
 * order differs from their key order. Runs in its own process (see `buildChildProgram`), because
 * Vitest makes the same code many times slower. Its arguments are the path of the file and the
 * number of keys.
 */
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { encodeKeyValue } from '../../src/protocol/proto/hot/key-value.js';
import { writeBboltFile } from '../../src/storage/bbolt/write-file.js';
import { encodeRevisionKey } from '../../src/storage/mvcc/revision-key.js';

/**
 * A prime step size. Stepping modulo the key count visits every key, unless the key count is a
 * multiple of this prime.
 */
const STEP = 7919;

const [, , file = '', count = '0'] = process.argv;
const total = Number(count);
const value = Buffer.from('x');

await writeBboltFile(nodeFs, file, {
  buckets: ['key', 'meta'],
  *rows(bucket) {
    if (bucket !== 'key') return;
    for (let at = 0; at < total; at++) {
      const key = Buffer.from(`k/${String((at * STEP) % total).padStart(6, '0')}`);
      const revision = at + 2;
      const revisions = { createRevision: revision, modRevision: revision, version: 1 };
      const row = encodeKeyValue({ key, value, ...revisions, lease: 0n });
      yield [encodeRevisionKey(revision, 0), row] as const;
    }
  },
});
