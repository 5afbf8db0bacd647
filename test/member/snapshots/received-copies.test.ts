import { mkdirSync, readdirSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger as logger } from '../../../src/base/logger.js';
import { nodeFs as fs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock as clock } from '../../../src/base/platform/time/node-clock.js';
import { ConsistentIndex, storedIndexOf } from '../../../src/member/apply/consistent-index.js';
import { memberDirectories } from '../../../src/member/bootstrap/directories.js';
import { recoverSnapshot } from '../../../src/member/bootstrap/recover-snapshot.js';
import { ReceivedCopies } from '../../../src/member/snapshots/received-copies.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { Backend } from '../../../src/storage/backend/backend.js';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { StateRestorer } from '../../../src/storage/mvcc/restore.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { tempDir } from '../../support/temp-dir.js';

const INDEX = 700;
const ROWS = 400;

async function newMember() {
  const directories = memberDirectories(await tempDir(), '');
  const directory = directories.snap;
  mkdirSync(directory, { recursive: true });
  const backend = await LmdbBackend.open({ directory, clock });
  onTestFinished(() => backend.close());
  const newRestorer = () => new StateRestorer(backend, logger);
  const received = new ReceivedCopies({
    fs,
    clock,
    directory,
    copies: backend.copies,
    newRestorer,
  });
  const leftovers = () => readdirSync(directory).filter((name) => !name.startsWith('db.lmdb'));
  return { backend, directories, received, leftovers };
}

/** Adds a row, and removes the one that is `ROWS` revisions older. */
function write(backend: Backend, revision: number) {
  const value = Buffer.alloc(revision % 2 === 0 ? 100 : 6000, `value ${revision}.`);
  const fields = { createRevision: revision, modRevision: revision, version: 1, value };
  const row = KeyValue.create({ key: Buffer.from(`k${revision}`), ...fields });
  backend.put('key', encodeRevisionKey(revision, 0), KeyValue.encode(row).finish());
  if (revision > ROWS) backend.delete('key', encodeRevisionKey(revision - ROWS, 0));
}

const rowsOf = (backend: Backend) =>
  [...backend.range('key', Buffer.alloc(1))].map((row) => Buffer.concat(row).toString('latin1'));

/** Copies a file with free pages, while commits reuse those pages and remove the copied rows. */
async function copyUnderLoad() {
  const { backend } = await newMember();
  let revision = 0;
  const commitSome = () => {
    for (let row = 0; row < 50; row++) write(backend, ++revision);
    return backend.commit();
  };
  new ConsistentIndex(backend).advance(INDEX, 2, true);
  while (revision < INDEX) await commitSome();
  const rows = rowsOf(backend);
  const view = await backend.snapshot();
  await commitSome();
  const blocks: Buffer[] = [];
  for (const block of view.copy?.()?.blocks() ?? []) {
    blocks.push(block);
    await commitSome();
  }
  view.close();
  return { rows, file: Buffer.concat(blocks) };
}

async function* sent(file: Buffer) {
  yield file;
}

it.each([1, 2])('a copy that arrives %i times has the state of its snapshot', async (times) => {
  const { rows, file } = await copyUnderLoad();
  const { backend, received, leftovers } = await newMember();
  for (let time = 0; time < times; time++) await received.save(INDEX, sent(file));
  const state = await received.take(INDEX);
  await state?.replace(() => {});
  expect(state?.restorer.rows).toBe(ROWS);
  expect(rowsOf(backend)).toEqual(rows);
  expect(leftovers()).toEqual([]);
  for (let revision = INDEX + 1; revision <= INDEX + 100; revision++) write(backend, revision);
  await backend.commit();
  expect(rowsOf(backend).slice(0, -100)).toEqual(rows.slice(100));
});

it('a start installs the copy that was saved before a crash', async () => {
  const { rows, file } = await copyUnderLoad();
  const { backend, directories, received, leftovers } = await newMember();
  await received.save(INDEX, sent(file));
  await recoverSnapshot({ fs, logger, directories }, { index: INDEX, term: 2 }, backend);
  expect(rowsOf(backend)).toEqual(rows);
  expect(storedIndexOf(backend)).toBe(INDEX);
  expect(leftovers()).toEqual([]);
});

it('a copy that is damaged, cut off, empty or too old is refused and leaves nothing', async () => {
  const { file } = await copyUnderLoad();
  const { received, leftovers } = await newMember();
  const damaged = Buffer.from(
    file.toString('latin1').replaceAll('value 601', 'value 666'),
    'latin1',
  );
  await expect(received.save(INDEX, sent(damaged))).rejects.toThrow('checksum');
  await expect(received.save(INDEX, sent(file.subarray(0, 500_000)))).rejects.toThrow('truncated');
  await expect(received.save(INDEX, sent(Buffer.of()))).rejects.toThrow('empty');
  await expect(received.save(INDEX + 1, sent(file))).rejects.toThrow('ends at entry 700');
  expect(leftovers()).toEqual([]);
  expect(await received.take(INDEX)).toBeUndefined();
});

it('a file that is mostly free pages is not copied', async () => {
  const { backend } = await newMember();
  for (let revision = 1; revision <= ROWS; revision++) write(backend, revision);
  await backend.commit();
  for (let revision = 1; revision < ROWS; revision++)
    backend.delete('key', encodeRevisionKey(revision, 0));
  expect((await backend.snapshot()).copy?.()).toBeUndefined();
});
