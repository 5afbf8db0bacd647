import { join } from 'node:path';
import { DAY } from '../../base/period.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readBytes } from '../../base/platform/files/whole-file.js';
import { LmdbFile } from '../../storage/backend/lmdb-file.js';
import { LmdbFileError, LOCK_SUFFIX } from '../../storage/backend/lmdb-page.js';

const DATABASE = 'db.lmdb';
/** Name under which the damaged database is kept. */
export const DAMAGED_DATABASE = 'db.lmdb.damaged';
/** The file with the times of recent repairs, one on each line. */
export const REPAIRS = 'repairs';
/** The last line of that file while the last repair is not finished. */
const UNFINISHED = 'unfinished\n';
/** A disk that needs more repairs than this within a day is failing. */
export const MAX_REPAIRS = 3;
export const REPAIR_PERIOD_MILLIS = DAY;
/** The times of {@link MAX_REPAIRS} repairs are much shorter. */
const MAX_REPAIRS_BYTES = 4096;
/** Maximum number of faults that a message lists. */
const MAX_NAMED_FAULTS = 20;

/** Returns the times of the repairs in the last day, in ms since 1970. */
export async function recentRepairs(fs: Fs, directory: string, now: number): Promise<number[]> {
  const lines = (await readRepairs(fs, directory)).split('\n');
  return lines.map(Date.parse).filter((time) => Math.abs(now - time) < REPAIR_PERIOD_MILLIS);
}

/** Lets the last repair count towards the limit for good. */
export async function finishRepair(fs: Fs, directory: string): Promise<void> {
  await writeRepairs(fs, directory, (await readRepairs(fs, directory)).replace(UNFINISHED, ''));
}

/** The next attempt takes the place of an interrupted one, which says nothing more about the disk. */
export async function forgetInterruptedRepair(fs: Fs, directory: string): Promise<void> {
  const lines = (await readRepairs(fs, directory)).split(/(?<=\n)/);
  if (lines.at(-1) === UNFINISHED) await writeRepairs(fs, directory, lines.slice(0, -2).join(''));
}

async function readRepairs(fs: Fs, directory: string): Promise<string> {
  const path = join(directory, REPAIRS);
  if ((await fs.stat(path)) === undefined) return '';
  return (await readBytes(fs, path, MAX_REPAIRS_BYTES)).toString();
}

async function writeRepairs(fs: Fs, directory: string, text: string): Promise<void> {
  const file = await fs.open(join(directory, REPAIRS), {
    write: true,
    create: true,
    truncate: true,
  });
  try {
    if (text !== '') await file.write([Buffer.from(text)], 0);
    await file.sync();
  } finally {
    await file.close();
  }
}

/**
 * Records a repair and moves the database out of the way.
 *
 * @param replacesKept whether it is kept instead of the database of an earlier repair
 */
export async function setAside(
  fs: Fs,
  directory: string,
  now: number,
  replacesKept: boolean,
): Promise<void> {
  const times = [...(await recentRepairs(fs, directory, now)), now];
  const lines = times.map((time) => `${new Date(time).toISOString()}\n`);
  await writeRepairs(fs, directory, lines.join('') + UNFINISHED);
  const [path, kept] = [join(directory, DATABASE), join(directory, DAMAGED_DATABASE)];
  const keeps = replacesKept || (await fs.stat(kept)) === undefined;
  if (keeps && (await fs.stat(path)) !== undefined) await fs.rename(path, kept);
  for (const leftover of [path, path + LOCK_SUFFIX]) {
    if ((await fs.stat(leftover)) !== undefined) await fs.remove(leftover);
  }
  await fs.syncDirectory(directory);
}

/** Lists the damaged rows of the database, and the first damaged page of each bucket. */
export async function listDamage(fs: Fs, directory: string): Promise<string[]> {
  const faults: string[] = [];
  let count = 0;
  const note = (error: unknown): void => {
    if (!(error instanceof LmdbFileError)) throw error;
    if (++count <= MAX_NAMED_FAULTS) faults.push(error.reason);
  };
  let file: LmdbFile | undefined;
  try {
    file = await LmdbFile.open(fs, join(directory, DATABASE));
    for await (const { tree } of file.tables()) {
      try {
        for await (const _ of file.rows(tree, { reuses: true, onDamage: note }));
      } catch (error) {
        note(error);
      }
    }
  } catch (error) {
    note(error);
  } finally {
    await file?.close();
  }
  return count > faults.length ? [...faults, `${count - faults.length} more`] : faults;
}
