import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { encodeRevisionKey } from '../../../../src/storage/mvcc/revision-key.js';
import { isDatabaseDamage } from '../../../../src/storage/offline/database.js';
import { DatabaseRowError } from '../../../../src/storage/offline/row-error.js';
import { SnapshotChecksumError } from '../../../../src/storage/snap/snapshot-checksum.js';
import { fileHashKv } from '../../../../src/tools/files/keys/file-hash-kv.js';
import { FIXTURES } from '../../../support/fixtures.js';
import { unpackRealEtcd } from '../../../support/recorded-directory.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { tempDir } from '../../../support/temp-dir.js';
import { bboltImage, keyRow, withFile } from '../support.js';

function recorded(version: string): { hash: number; compact_revision: number; revision: number } {
  const [first] = JSON.parse(readFileSync(`${FIXTURES}/${version}.hashkv.json`, 'utf8'));
  return { ...first.HashKV, revision: first.HashKV.header.revision };
}

describe('the hash of a file written by a real etcd', () => {
  it.each(['v3.4.23', 'v3.5.30'])('equals the HashKV response of etcd %s', async (version) => {
    const { hash, compact_revision: compactRevision, revision } = recorded(version);
    const directory = await tempDir();
    const data = unpackRealEtcd(version.slice(1), directory);
    const expected = { hash, compactRevision, revision };
    expect(await fileHashKv(nodeFs, data, 0)).toEqual(expected);
    const fs = await withFile(gunzipSync(readFileSync(`${FIXTURES}/${version}.snapshot.db.gz`)));
    expect(await fileHashKv(fs, '/db', 0)).toEqual(expected);
    expect(await fileHashKv(fs, '/db', revision)).toEqual(expected);
  });

  it('is refused for revisions that the file does not have', async () => {
    const fs = await withFile(gunzipSync(readFileSync(`${FIXTURES}/v3.5.30.snapshot.db.gz`)));
    await expect(fileHashKv(fs, '/db', 55)).rejects.toThrow(
      'mvcc: required revision has been compacted',
    );
    await expect(fileHashKv(fs, '/db', 347)).rejects.toThrow(
      'mvcc: required revision is a future revision',
    );
  });

  it('is refused if a bit of a snapshot is flipped, with an error that names the file', async () => {
    const sound = gunzipSync(readFileSync(`${FIXTURES}/v3.5.30.snapshot.db.gz`));
    const random = seededRandom(11);
    for (let round = 0; round < 300; round++) {
      const damaged = Buffer.from(sound);
      const at = Math.floor(random.float() * damaged.length);
      damaged[at] = (damaged[at] ?? 0) ^ (1 << Math.floor(random.float() * 8));
      const error: unknown = await fileHashKv(await withFile(damaged), '/db', 0).catch(
        (reason: unknown) => reason,
      );
      const isKnown =
        isDatabaseDamage(error) ||
        error instanceof DatabaseRowError ||
        error instanceof SnapshotChecksumError;
      if (!isKnown) throw error;
      expect(error.message).toMatch(/^\/db: /);
    }
  });
});

describe('the hash of a file', () => {
  const rows = [
    keyRow({ main: 2, key: 'a', value: '1' }),
    keyRow({ main: 3, key: 'b', value: '1' }),
    keyRow({ main: 4, key: 'a', value: '2', create: 2, version: 2 }),
    keyRow({ main: 5, key: 'b' }),
  ];

  /** Computes the hash of a file with these rows and a compaction at revision 4. */
  const hashWith = async (meta: string, kept: typeof rows) => {
    const mark = [Buffer.from(meta), encodeRevisionKey(4, 0)] as const;
    return fileHashKv(await withFile(bboltImage({ key: kept, meta: [mark] })), '/db', 0);
  };

  it('is the same whether a compaction has finished or was only scheduled', async () => {
    const done = await hashWith('finishedCompactRev', rows.slice(2));
    expect(await hashWith('scheduledCompactRev', rows.slice(2))).toEqual(done);
    expect(done).toMatchObject({ compactRevision: 4, revision: 5 });
    // The old row of key a is not deleted yet, but revision 4 replaced it, so the hash omits it.
    const [first, , ...rest] = rows;
    if (first === undefined) throw new Error('no row');
    expect(await hashWith('scheduledCompactRev', [first, ...rest])).toEqual(done);
  });

  it('is computed at revision 1 for an empty store', async () => {
    const fs = await withFile(bboltImage({ key: [], meta: [] }));
    const expected = { hash: 1084519789, compactRevision: -1, revision: 1 };
    expect(await fileHashKv(fs, '/db', 0)).toEqual(expected);
  });
});
