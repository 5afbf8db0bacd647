import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { hasSoundRows } from '../../../src/storage/backend/leaf-checksums.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { LeafCursor } from '../../../src/storage/backend/lmdb-leaf.js';
import { LmdbFileError } from '../../../src/storage/backend/lmdb-page.js';
import { isSoundRow } from '../../../src/storage/backend/row-checksum.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';

const PAGE = 4096;

/** Returns a leaf with keys and values of odd and even lengths, and one value on its own pages. */
async function leafPage(): Promise<Buffer> {
  const directory = await tempDir();
  const backend = await LmdbBackend.open({ directory, clock: new ManualClock(), noSync: true });
  for (const [at, length] of [0, 1, 2, 3, 17, 9000, 300, 501].entries()) {
    backend.put('lease', Buffer.alloc(1 + at, 97 + at), Buffer.alloc(length, at));
  }
  backend.put('lease', Buffer.from('z'), Buffer.from('the last value'));
  await backend.close();
  const file = readFileSync(join(directory, LMDB_FILE_NAME));
  const at = file.lastIndexOf('the last value');
  return file.subarray(at - (at % PAGE), at - (at % PAGE) + PAGE);
}

/** Returns undefined if the structure of the page is damaged. */
function cursorOf(bytes: Buffer): LeafCursor | undefined {
  try {
    return new LeafCursor({ file: 'db', number: 9, bytes }, { from: undefined, below: undefined });
  } catch (error) {
    if (error instanceof LmdbFileError) return undefined;
    throw error;
  }
}

function areSoundOneByOne(leaf: LeafCursor): boolean {
  return Array.from({ length: leaf.rows }).every((_, row) => {
    leaf.moveTo(row);
    const stored = leaf.page.bytes.subarray(leaf.valueAt, leaf.end);
    return leaf.large !== undefined || isSoundRow('lease', leaf.key(), stored);
  });
}

it('agrees with the checksums of the single rows, whichever bit of the page is flipped', async () => {
  const page = await leafPage();
  expect(hasSoundRows('lease', cursorOf(page) as LeafCursor)).toBe(true);
  expect(hasSoundRows('auth', cursorOf(page) as LeafCursor)).toBe(false);
  const different: number[] = [];
  let damaged = 0;
  for (let bit = 0; bit < 8 * PAGE; bit++) {
    const flipped = Buffer.from(page);
    flipped.writeUInt8(page.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
    const leaf = cursorOf(flipped);
    if (leaf === undefined) continue;
    const isSound = areSoundOneByOne(leaf);
    if (!isSound) damaged++;
    if (hasSoundRows('lease', leaf) !== isSound) different.push(bit);
  }
  expect(different).toEqual([]);
  expect(damaged).toBeGreaterThan(8 * 800);
});

it('notices the same flip in two rows, and a row of zeros', async () => {
  const page = await leafPage();
  const [one, other] = [page.indexOf(Buffer.alloc(200, 6)), page.indexOf(Buffer.alloc(200, 7))];
  const twice = Buffer.from(page).fill(2, one, one + 1);
  twice.fill(3, other, other + 1);
  const zeroed = Buffer.from(page).fill(0, one, one + 304);
  for (const each of [twice, zeroed]) {
    expect(hasSoundRows('lease', cursorOf(each) as LeafCursor)).toBe(false);
  }
});
