import { join, resolve } from 'node:path';
import { etcdkitLine } from '../../../base/command-variables.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isKnownDirectory } from '../../../base/platform/files/whole-file.js';
import { shellWord } from '../../../base/shell-word.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { databasePath, withDatabase } from '../../files/database/database.js';
import type { Lag } from '../examination/database-lag.js';

/*
 * A data directory means its database together with its WAL, which has the changes that a crashed
 * member had acknowledged but not yet stored. This file gives that state to the commands that need
 * it as one database file, such as a restore. The code that reads a WAL is large, and is loaded only
 * for a directory.
 */

export interface MemberStateOptions {
  /** What the user calls the directory, if its path is that of a temporary copy. */
  readonly name?: string | undefined;
  /** Returns an empty directory that the caller removes. */
  readonly temporaryDirectory: () => Promise<string>;
  /** The last revision that the caller reads. The WAL is not needed if the database has it. */
  readonly revision?: number | undefined;
}

export interface MemberState {
  /** The path that was given, or a temporary database with the changes of the WAL. */
  readonly path: string;
  /** Whether a directory was given. A member's database has no hash at its end, as a snapshot has. */
  readonly isOfDirectory: boolean;
  /** Why the state may not be the member's last. */
  readonly shortfalls: readonly Shortfall[];
}

/**
 * Returns a database with the latest state at a path. Whoever names a file gets it as it is.
 * @throws ErrnoException if the temporary database cannot be written
 */
export async function memberState(
  fs: Fs,
  path: string,
  options: MemberStateOptions,
): Promise<MemberState> {
  if (!(await isKnownDirectory(fs, path))) return { path, isOfDirectory: false, shortfalls: [] };
  const stored = { path, isOfDirectory: true, shortfalls: [] };
  const { lastingLagOf, lagText } = await import('../examination/database-lag.js');
  const lag = await lastingLagOf(fs, path);
  if (lag === undefined || (await hasRevision(fs, path, options.revision))) return stored;

  const { writeLatestState } = await import('../examination/later-changes.js');
  const copy = join(await options.temporaryDirectory(), 'db');
  const latest = lag.fault === undefined ? await writeLatestState(fs, lag, copy) : undefined;
  // The member's own database is then the newer one, and the copy may mix two states.
  if (await lag.hasGoneOn?.()) return stored;
  const hint = await storedHint(fs, path, lag, options.name);
  const salvage = etcdkitLine(['salvage', options.name ?? lag.dataDirectory]);
  if (latest === undefined) {
    const text = lagText(lag, { path, name: options.name, readsWal: false });
    const elsewhere = `if the WAL is elsewhere, "${salvage} --wal-dir WAL_DIR --to NEW.db" makes a snapshot of both\n`;
    const advice = lag.fault?.kind === 'missing' ? `${elsewhere}${hint}` : hint;
    return { ...stored, shortfalls: [{ kind: 'stale-database', text, hint: advice }] };
  }
  const all = `"${salvage} --to NEW.db" makes a snapshot with all that is left`;
  const shortfalls = latest.shortfalls.map(({ kind, text }) => ({
    kind,
    text: text.replaceAll(path, () => options.name ?? path),
    hint: `${all}\n${hint}`,
  }));
  return { ...stored, path: latest.path ?? path, shortfalls };
}

/**
 * For a caller that must read a database as it is stored, because it measures its pages. Returns a
 * shortfall if the path is a data directory whose WAL has, or may have had, later changes.
 */
export async function storedShortfalls(fs: Fs, path: string, name: string): Promise<Shortfall[]> {
  if (!(await isKnownDirectory(fs, path))) return [];
  const { lastingLagOf, lagText } = await import('../examination/database-lag.js');
  const lag = await lastingLagOf(fs, path);
  if (lag === undefined || (await lag.hasGoneOn?.())) return [];
  const text = lagText(lag, { path, name, readsWal: false });
  return [{ kind: 'stale-database', text, hint: await storedHint(fs, path, lag, name) }];
}

async function storedHint(fs: Fs, path: string, lag: Lag, name = path): Promise<string> {
  const isCopy = resolve(name) !== resolve(path);
  const file = isCopy ? 'in member/snap' : shellWord(await databasePath(fs, lag.dataDirectory));
  // A restore refuses the file itself if it is known to lack changes.
  return `to use the database as it is, name ${lag.lastIndex ? 'a copy of ' : ''}the file ${file}`;
}

async function hasRevision(fs: Fs, path: string, revision: number | undefined): Promise<boolean> {
  if (revision === undefined) return false;
  return revision <= (await withDatabase(fs, path, openKeyspace)).currentRevision;
}
