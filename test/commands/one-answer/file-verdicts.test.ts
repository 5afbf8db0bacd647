import { createHash } from 'node:crypto';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { BUCKETS, type Row } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { encodeImportRecord, IMPORT_RECORD_KEY } from '../../../src/storage/import-record.js';
import { rowsOf } from '../../../src/storage/offline/database.js';
import { withDatabase } from '../../../src/tools/files/database/database.js';
import { checkFile } from '../../../src/tools/files/database/verify-file.js';
import { damagePhrase } from '../../../src/tools/replay/examination/file-verdict.js';
import { unpackRealEtcd } from '../../support/recorded-directory.js';
import { tempDir } from '../../support/temp-dir.js';
import { bboltImage } from '../../tools/files/support.js';
import { type WrittenMember, writeMember } from '../../tools/replay/written-member.js';
import { etcdkit } from '../stored-state/support.js';

const REQUESTS = ['put /a one', 'put /b two', 'grant 1', 'put /a three', 'del /b', 'put /c four'];

type Buckets = Record<string, readonly Row[]>;
type Place = Pick<WrittenMember, 'path' | 'database'>;

const row = (key: string | Buffer, value: string | Buffer): Row => [
  Buffer.from(key),
  Buffer.from(value),
];

function bucketsOf(path: string): Promise<Buckets> {
  return withDatabase(nodeFs, path, async (database) => {
    const buckets: Buckets = {};
    for (const name of BUCKETS) buckets[name] = await rowsOf(database, name);
    return buckets;
  });
}

/** Returns a member whose database was written anew with a change, so that all pages are valid. */
async function changed(change: (buckets: Buckets) => Buckets, requests = REQUESTS): Promise<Place> {
  const member = await writeMember(requests);
  await writeFile(member.database, bboltImage(change(await bucketsOf(member.database))));
  return member;
}

/** Replaces some rows of the bucket `meta`. Undefined removes one. */
function withMeta(rows: Record<string, string | Buffer | undefined>) {
  return ({ meta = [], ...others }: Buckets): Buckets => {
    const all = { ...Object.fromEntries(meta.map(([key, value]) => [`${key}`, value])), ...rows };
    const kept = Object.entries(all).flatMap(([key, value]) => (value ? [row(key, value)] : []));
    return { ...others, meta: kept.sort(([a], [b]) => a.compare(b)) };
  };
}

const AS_ETCD_34 = { term: undefined, storageVersion: undefined };
const INDEX = Buffer.from('0000000000000010', 'hex');
const blankOfEtcd34 = () => changed(withMeta({ ...AS_ETCD_34, consistent_index: undefined }), []);

/** Returns a member with etcdkit's database, which has this record of its import. */
async function imported(record: Parameters<typeof encodeImportRecord>[0]): Promise<Place> {
  const { path, database } = await writeMember(REQUESTS);
  const buckets = await bucketsOf(database);
  await rm(database);
  const directory = dirname(database);
  const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
  for (const name of BUCKETS) for (const each of buckets[name] ?? []) backend.put(name, ...each);
  backend.put('meta', IMPORT_RECORD_KEY, encodeImportRecord(record));
  await backend.close();
  return { path, database: join(directory, LMDB_FILE_NAME) };
}

/** Returns what `snapshot save` would make of a database. etcdkit's own file is left as it is. */
async function snapshotOf({ database }: Place): Promise<string> {
  if (database.endsWith(LMDB_FILE_NAME)) return database;
  const [bytes, path] = [await readFile(database), join(await tempDir(), 'snapshot.db')];
  await writeFile(path, [bytes, createHash('sha256').update(bytes).digest()]);
  return path;
}

async function restored(member: Promise<Place>, flags = ''): Promise<Place> {
  const path = join(await tempDir(), 'restored');
  const line = `snapshot restore --data-dir=${path} ${flags}`.trim();
  expect(await etcdkit(line, await snapshotOf(await member))).toMatchObject({ exitCode: 0 });
  const name = flags.includes('etcdkit') ? LMDB_FILE_NAME : 'db';
  return { path, database: join(path, 'member/snap', name) };
}

async function recorded(version: string): Promise<Place> {
  const path = unpackRealEtcd(version, await tempDir());
  return { path, database: join(path, 'member/snap/db') };
}

const BUMP = '--bump-revision=1000 --mark-compacted';
const NO_INDEX = 'it has keys, but does not record which entries it has applied';

/** Each damaged database, with the words for its fault, is followed by its harmless twins. */
const TABLE: readonly (readonly [string, string | undefined, () => Promise<Place>])[] = [
  ['a lost applied index', NO_INDEX, () => changed(withMeta({ consistent_index: undefined }))],
  [
    'an applied index of 0',
    NO_INDEX,
    () => changed(withMeta({ consistent_index: Buffer.alloc(8) })),
  ],
  [
    'a changed name of the applied index in etcd 3.4',
    NO_INDEX,
    () =>
      changed(withMeta({ ...AS_ETCD_34, consistent_index: undefined, consistent_indey: INDEX })),
  ],
  ['no term and no version, as in etcd 3.4', undefined, () => changed(withMeta(AS_ETCD_34))],
  ['no keys and no applied index, as in a new etcd 3.4', undefined, blankOfEtcd34],
  ['a restore of that with a bump', undefined, () => restored(blankOfEtcd34(), BUMP)],
  ['a restore', undefined, () => restored(writeMember(REQUESTS))],
  [
    "a bumped restore in etcdkit's format",
    undefined,
    () => restored(writeMember(REQUESTS), `${BUMP} --format=etcdkit`),
  ],
  ['all keys compacted away', undefined, () => writeMember(['put /a 1', 'del /a', 'compact 3'])],

  [
    'a changed name of a bucket',
    'the bucket lease has lost its name',
    () => changed(({ lease = [], ...others }) => ({ ...others, leasd: lease })),
  ],
  ['a further bucket', undefined, () => changed((all) => ({ ...all, notes: [row('a', 'b')] }))],
  ['an absent empty bucket', undefined, () => changed(({ alarm: _, ...others }) => others)],

  [
    'a member under another id',
    'its value contains 1',
    () => changed((all) => ({ ...all, members: all.members?.map(([, it]) => row('3', it)) ?? [] })),
  ],
  [
    'a member that is no JSON',
    'JSON',
    () => changed((all) => ({ ...all, members: [row('1', '{"id":1,!')] })),
  ],
  [
    'a removed member',
    undefined,
    () => changed((all) => ({ ...all, members_removed: [row('3', 'removed')] })),
  ],

  [
    'a storage version that is none',
    'version "3.!.0" is not supported',
    () => changed(withMeta({ storageVersion: '3.!.0' })),
  ],
  [
    'a storage version that no release has written',
    'version "3.3.0" is not supported',
    () => changed(withMeta({ storageVersion: '3.3.0' })),
  ],
  ['the storage version 3.6', undefined, () => changed(withMeta({ storageVersion: '3.6.0' }))],

  [
    'damage that an import has recorded',
    'was damaged when etcdkit imported it: a row differs',
    () =>
      imported({
        provedAfter: 6,
        mismatch: { reason: 'a row differs', hasDiverged: false, firstIndex: 1 },
      }),
  ],
  ['an import without damage', undefined, () => imported({ provedAfter: 6 })],

  [
    'a row under another revision',
    'its value has revision 2',
    () =>
      changed(({ key = [], ...others }) => ({
        ...others,
        key: key.map(([revision, value]) => row(revision, key[0]?.[1] ?? value)),
      })),
  ],
  ['the files of a killed etcd 3.4', undefined, () => recorded('3.4.23')],
  ['the files of a killed etcd 3.5', undefined, () => recorded('3.5.30')],
];

/** Expects a command to fail with the words of a fault, or to succeed if there is none. */
async function expectVerdict(fault: string | undefined, line: string, path: string) {
  const { stdout, stderr, exitCode } = await etcdkit(line, path);
  expect(exitCode, `${line}: ${stdout}${stderr}`).toBe(fault === undefined ? 0 : 1);
  expect(`${stdout}${stderr}`.replace(/\s+/g, ' '), line).toContain(fault ?? '');
}

describe('a database has one verdict', () => {
  it.each(TABLE)('with %s', async (_name, fault, make) => {
    const member = await make();
    const snapshot = await snapshotOf(member);
    await expectVerdict(fault, 'doctor', member.path);
    await expectVerdict(fault, 'db verify', member.path);
    await expectVerdict(fault, 'db verify', member.database);
    await expectVerdict(fault, 'db verify', snapshot);
    await expectVerdict(fault, 'backup verify', snapshot);
  });

  it('and says "damaged" once', async () => {
    const { database } = await changed(withMeta({ consistent_index: undefined }));
    expect((await etcdkit('db verify', database)).stdout).toContain(`DAMAGED: ${NO_INDEX}`);
  });

  it.each(['db verify', 'backup verify'])('and %s says what that leaves open', async (line) => {
    const member = await writeMember(REQUESTS);
    const warnings = async (path: string) => {
      const { stderr, exitCode } = await etcdkit(line, path);
      return [exitCode, /no hash/.test(stderr), /meta pages/.test(stderr)];
    };
    expect(await warnings(await snapshotOf(member))).toEqual([0, false, false]);
    expect(await warnings(member.database)).toEqual([0, true, false]);
    const sound = await readFile(member.database);
    for (const at of [40, 4096 + 40]) {
      await writeFile(member.database, sound.with(at, (sound[at] ?? 0) ^ 1));
      expect(await warnings(member.database)).toEqual([0, true, true]);
    }
  });

  it('when a snapshot is added to a store', async () => {
    const line = `backup run --to=${await tempDir()} --from`;
    const damaged = await changed(withMeta({ consistent_index: undefined }));
    await expectVerdict(NO_INDEX, line, await snapshotOf(damaged));
    await expectVerdict(undefined, line, await snapshotOf(await writeMember(REQUESTS)));
  });
});

describe.each([
  'snapshot restore --data-dir',
  'snapshot restore --format=etcdkit --data-dir',
  'backup restore --data-dir',
  'backup restore --to-snapshot',
])('%s', (command) => {
  const renamed =
    (name: string) =>
    ({ [name]: rows = [], ...others }: Buckets): Buckets => ({ ...others, [`${name}!`]: rows });

  async function expectRestore(fault: string | undefined, change: (all: Buckets) => Buckets) {
    const directory = await tempDir();
    const line = `${command}=${join(directory, 'restored')}`;
    await expectVerdict(fault, line, await snapshotOf(await changed(change)));
    expect(await readdir(directory)).toEqual(fault === undefined ? ['restored'] : []);
  }

  it.each(['key', 'lease', 'auth', 'meta'])(
    'refuses to go without the rows of the bucket %s',
    (name) => expectRestore(`the bucket ${name} has lost its name`, renamed(name)),
  );

  it.each([
    ['a renamed bucket of alarms', renamed('alarm')],
    ['a renamed bucket that it replaces', renamed('members_removed')],
    ['a further bucket', (all: Buckets) => ({ ...all, notes: [row('a', 'b')] })],
    ['an absent bucket', ({ authRoles: _, ...others }: Buckets) => others],
  ])('accepts %s', (_name, change) => expectRestore(undefined, change));
});

it('takes a snapshot for sound whose keys were added to that of a new etcd 3.4', async () => {
  const bumped = join(await tempDir(), 'bumped.db');
  const blank = await snapshotOf(await blankOfEtcd34());
  await expectVerdict(undefined, `backup restore ${BUMP} --to-snapshot=${bumped}`, blank);
  // Stored changes are added to such a backup in the same way, as rows of the bucket `key`.
  const keys = await changed(withMeta({ ...AS_ETCD_34, consistent_index: undefined }));
  for (const line of ['db verify', 'backup verify']) {
    await expectVerdict(undefined, line, bumped);
    await expectVerdict(undefined, line, await snapshotOf(keys));
    // A member writes its index with its first key, so its own file never looks like this.
    await expectVerdict(NO_INDEX, line, keys.database);
  }
  await expectVerdict(NO_INDEX, 'doctor', keys.path);
});

it('does not call the snapshot of a later etcd damaged, but its member unusable', async () => {
  const member = await changed(withMeta({ storageVersion: '3.10.0' }));
  await expectVerdict(undefined, 'db verify', await snapshotOf(member));
  await expectVerdict(undefined, 'backup verify', await snapshotOf(member));
  await expectVerdict('cannot be used: version "3.10.0" is not supported', 'doctor', member.path);
});

it('reads only a few pages more for the verdict than for the check of pages and rows', async () => {
  const requests = Array.from({ length: 500 }, (_, at) => `put /k${at} ${'v'.repeat(4000)}`);
  const snapshot = await snapshotOf(await writeMember(requests));
  const bytesRead = async (check: typeof damagePhrase | typeof checkFile): Promise<number> => {
    let bytes = 0;
    const open: typeof nodeFs.open = async (...words) => {
      const file = await nodeFs.open(...words);
      const read = file.read.bind(file);
      vi.spyOn(file, 'read').mockImplementation((position, length, ...rest) => {
        bytes += length;
        return read(position, length, ...rest);
      });
      return file;
    };
    await check({ ...nodeFs, open }, snapshot);
    return bytes;
  };
  const { length } = await readFile(snapshot);
  const ofPages = await bytesRead(checkFile);
  expect(ofPages).toBeGreaterThanOrEqual(length - 4096);
  expect((await bytesRead(damagePhrase)) - ofPages).toBeLessThan(length / 2);
});
