import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import DbVerify from '../../../../src/commands/db/verify.js';
import VerifyCommand from '../../../../src/commands/verify.js';
import WalVerify from '../../../../src/commands/wal/verify.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../../src/storage/backend/lmdb.js';
import { verifyFile } from '../../../../src/tools/replay/examination/file-verdict.js';
import { FIXTURES } from '../../../support/fixtures.js';
import { unpackRealEtcd } from '../../../support/recorded-directory.js';
import { runCommand } from '../../../support/run-command.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { startEtcd } from '../../../support/start-etcd.js';
import { tempDir } from '../../../support/temp-dir.js';
import { bboltImage, keyRow, withFile } from '../support.js';

const PAGE = 4096;

/** Enough rows for branch pages in both kinds of files. */
const rows = Array.from({ length: 2000 }, (_, index) =>
  keyRow({ main: index + 2, key: `key-${index % 300}`, value: 'x'.repeat(50 + (index % 90)) }),
);

const APPLIED = [Buffer.from('consistent_index'), Buffer.from('0000000000000bb8', 'hex')] as const;

/**
 * For a valid file, returns `sound` followed by its hash. For a damaged file, returns where the
 * damage is: `row` or `page`.
 */
async function outcome(bytes: Buffer): Promise<string> {
  const verdict = await verifyFile(await withFile(bytes), '/db');
  if (verdict.isSound) return `sound ${verdict.checked.hash}`;
  const { offset, page, row, reason } = verdict.damage;
  expect(reason).not.toBe('');
  if (offset !== undefined) expect(page).toBe(Math.floor(offset / PAGE));
  return row === undefined ? 'page' : 'row';
}

async function damageEverywhere(sound: Buffer, seed: number) {
  const random = seededRandom(seed);
  const counts = new Map<string, number>();
  for (let round = 0; round < 400; round++) {
    const damaged = Buffer.from(sound);
    const at = random.integer(damaged.length);
    // Half of the bit flips hit page headers and element headers.
    const place = round % 2 === 0 ? at : at - (at % PAGE) + (at % 64);
    damaged[place] = (damaged[place] ?? 0) ^ (1 << random.integer(8));
    const what = (await outcome(damaged)).split(' ')[0] ?? '';
    counts.set(what, (counts.get(what) ?? 0) + 1);
  }
  return counts;
}

async function ownFile(): Promise<{ directory: string; path: string }> {
  const directory = await tempDir();
  const backend = await LmdbBackend.open({ directory, clock: nodeClock });
  for (const [key, value] of rows) backend.put('key', key, value);
  const [key, large] = keyRow({ main: 3000, key: 'large', value: 'y'.repeat(30_000) });
  backend.put('key', key, large);
  backend.put('meta', ...APPLIED);
  await backend.close();
  return { directory, path: join(directory, LMDB_FILE_NAME) };
}

describe('the check of a bbolt file', () => {
  const sound = bboltImage({ key: rows, meta: [APPLIED] });

  it('accepts a valid file', async () => {
    const verdict = await verifyFile(await withFile(sound), '/db');
    expect(verdict).toMatchObject({
      isSound: true,
      kind: 'bbolt',
      checked: { revision: 2001, buckets: [{ name: 'key', rows: 2000 }, { name: 'meta' }] },
    });
  });

  it('finds damaged pages and rows after random bit flips', async () => {
    const counts = await damageEverywhere(sound, 5);
    expect(counts.get('page')).toBeGreaterThan(30);
    expect(counts.get('row')).toBeGreaterThan(5);
  });

  it('reports the readable buckets and rows, and the last revision before the damage', async () => {
    const damaged = Buffer.from(sound);
    // The leaves are stored in order, and the tenth page is one of them.
    damaged.fill(0xff, 10 * PAGE + 16, 10 * PAGE + 32);
    const verdict = await verifyFile(await withFile(damaged), '/db');
    if (verdict.isSound) throw new Error('not found');
    expect(verdict.damage).toMatchObject({ page: 10, row: undefined });
    const [key, meta] = verdict.salvage.buckets;
    expect(key).toMatchObject({ name: 'key', isWhole: false });
    expect(key?.rows).toBeGreaterThan(100);
    expect(key?.upToRevision).toBe((key?.rows ?? 0) + 1);
    expect(meta).toMatchObject({ name: 'meta', isWhole: true });
    expect(verdict.salvage.scannedRevision).toBe(2001);
    expect(verdict.salvage.scannedKeyRows).toBeGreaterThan(1900);
  });

  it('reports damage for every truncated file', async () => {
    for (let length = 0; length < sound.length; length += 7919) {
      expect(await outcome(sound.subarray(0, length))).toBe('page');
    }
  });

  it('checks the hash of a snapshot', async () => {
    const hash = createHash('sha256').update(sound).digest();
    expect(await outcome(Buffer.concat([sound, hash]))).toMatch(/^sound/);
    hash[3] = (hash[3] ?? 0) ^ 1;
    const verdict = await verifyFile(await withFile(Buffer.concat([sound, hash])), '/db');
    expect(verdict).toMatchObject({ damage: { page: undefined } });
  });

  it('reports a row whose key and value contradict each other', async () => {
    const [first, second] = [rows[0], rows[1]];
    if (first === undefined || second === undefined) throw new Error('no rows');
    const image = bboltImage({ key: [first, [second[0], first[1]]], meta: [] });
    const verdict = await verifyFile(await withFile(image), '/db');
    expect(verdict).toMatchObject({
      damage: {
        reason: 'its value has revision 2',
        row: { bucket: 'key', key: second[0].toString('hex') },
      },
    });
  });
});

describe('the check of an etcdkit file', () => {
  it('accepts a valid file, and finds damaged pages after random bit flips', async () => {
    const { path } = await ownFile();
    const sound = await readFile(path);
    const verdict = await verifyFile(nodeFs, path);
    expect(verdict).toMatchObject({ isSound: true, kind: 'lmdb', checked: { revision: 3000 } });
    const counts = await damageEverywhere(sound, 9);
    expect(counts.get('page')).toBeGreaterThan(30);
  });

  it('makes `db verify` fail for a damaged file and name the page', async () => {
    const { path, directory } = await ownFile();
    const good = await runCommand(DbVerify, [directory, '-w', 'json']);
    expect(JSON.parse(good.stdout)).toMatchObject({ path, sound: true, revision: 3000 });
    expect(good.exitCode).toBe(0);
    const bytes = await readFile(path);
    const isLeaf = (page: number) => bytes.readUInt16LE(page * PAGE + 18) === 2;
    const page = Array.from({ length: bytes.length / PAGE }, (_, index) => index)
      .slice(20)
      .find(isLeaf);
    if (page === undefined) throw new Error('no leaf');
    bytes.fill(0xee, page * PAGE + 24, page * PAGE + 60);
    await writeFile(path, bytes);
    const bad = await runCommand(DbVerify, [path]);
    expect(bad.stdout).toContain(`${path}: DAMAGED: `);
    expect(bad.stdout).toMatch(new RegExp(`page ${page}\\b`));
    expect(bad.stdout).toMatch(/ {2}key: only the first \d+ rows, up to revision \d+\n/);
    expect(bad.exitCode).toBe(1);
  });
});

describe('the check of files written by a real etcd', () => {
  it.each(['v3.4.23', 'v3.5.30'])('accepts snapshots and directories (%s)', async (version) => {
    const snapshot = gunzipSync(readFileSync(`${FIXTURES}/${version}.snapshot.db.gz`));
    expect(await outcome(snapshot)).toMatch(/^sound/);
    const directory = await tempDir();
    const data = unpackRealEtcd(version.slice(1), directory);
    expect((await verifyFile(nodeFs, join(data, 'member/snap/db'))).isSound).toBe(true);
    const { stdout, exitCode } = await runCommand(VerifyCommand, ['--data-dir', data]);
    expect(stdout).toMatch(/\nthe log and the database are consistent\n$/);
    expect(exitCode).toBe(0);
    expect(await runCommand(VerifyCommand, [data])).toMatchObject({ stdout, exitCode });
  });

  it('calls nothing consistent without a database', async () => {
    const data = unpackRealEtcd('3.5.30', await tempDir());
    const ofWal = await runCommand(WalVerify, [join(data, 'member/wal')]);
    expect(ofWal.exitCode).toBe(0);
    expect(await runCommand(VerifyCommand, [join(data, 'member/wal')])).toMatchObject({
      stdout: ofWal.stdout,
      exitCode: 0,
    });

    // This WAL begins with the first entry, so a start would build the database again.
    const young = join(await tempDir(), 'young');
    await (await startEtcd({ storage: { directory: young } })).stop();
    await rm(join(young, 'member/snap/db.lmdb'));
    const { stdout, exitCode } = await runCommand(VerifyCommand, [young]);
    expect([stdout, exitCode]).toEqual([expect.stringMatching(/no database to compare/), 0]);
    expect(stdout).not.toMatch(/consistent/);
  });

  it.each([[[]], [['a', 'b']], [['a', '--data-dir=b']]])(
    'needs one directory: %j',
    async (argv) => {
      const { stderr, exitCode } = await runCommand(VerifyCommand, argv);
      expect(stderr).toContain('verify requires exactly one argument');
      expect(exitCode).toBe(128);
    },
  );

  it('reports a database that does not belong to its log', async () => {
    const directory = await tempDir();
    const data = unpackRealEtcd('3.5.30', directory);
    const index = Buffer.alloc(8);
    const term = Buffer.alloc(8);
    term.writeBigUInt64BE(9n);
    const write = async (consistentIndex: bigint) => {
      index.writeBigUInt64BE(consistentIndex);
      const meta = [
        [Buffer.from('consistent_index'), index],
        [Buffer.from('storageVersion'), Buffer.from('3.9.0')],
        [Buffer.from('term'), term],
      ] as const;
      await writeFile(join(data, 'member/snap/db'), bboltImage({ key: [], meta: [...meta] }));
      return runCommand(VerifyCommand, ['--data-dir', data, '-w', 'json']);
    };
    const ahead = await write(5000n);
    expect(JSON.parse(ahead.stdout)).toMatchObject({
      commit: 364,
      consistentIndex: 5000,
      problems: [
        'version "3.9.0" is not supported',
        'backend.ConsistentIndex (5000) must be <= WAL.HardState.commit (364)',
        'backend.Term (9) must be <= WAL.HardState.term (2)',
      ],
    });
    expect(ahead.exitCode).toBe(1);
    expect((await write(3n)).stderr).toContain(
      'backend.ConsistentIndex (3) must be >= last snapshot index (201)',
    );
  });
});
