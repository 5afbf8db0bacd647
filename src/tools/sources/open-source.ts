import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Client } from '../../client/client.js';
import { DatabaseNotFoundError, databasePath } from '../offline/database/database.js';
import { walDirectoryOf } from '../offline/logs/log-directory.js';
import { ClusterSource, type ClusterSourceOptions } from './cluster-source.js';
import { DatabaseSource, type DatabaseSourceOptions } from './database-source.js';
import { isEndpoint } from './endpoint-text.js';
import type { KeySource } from './source.js';

export interface OpenSourceOptions
  extends Omit<DatabaseSourceOptions, 'path'>,
    Pick<ClusterSourceOptions, 'callOptions'> {
  /** Returns a client for an endpoint. The caller of {@link openSource} closes it. */
  readonly connect: (endpoint: string) => Promise<Client>;
}

/**
 * Opens the source that a user named: an endpoint, a database file, a snapshot, a data directory or
 * a WAL directory. The files may belong to a running server.
 * @throws the errors of `openDatabase` and `replayLog`
 */
export async function openSource(location: string, options: OpenSourceOptions): Promise<KeySource> {
  const { fs, connect, name = location } = options;
  if (await isEndpoint(fs, location)) {
    return new ClusterSource({ ...options, name, client: await connect(location) });
  }
  const path = (await databaseOfLog(fs, location)) ?? location;
  return DatabaseSource.open({ ...options, name, path: await replayed(path, options) });
}

/**
 * Returns the data directory that contains the WAL directory `path`. Returns undefined if `path` is
 * not a WAL directory, or if the data directory has no database.
 */
async function databaseOfLog(fs: Fs, path: string): Promise<string | undefined> {
  if (!(await isLog(fs, path))) return undefined;
  const dataDirectory = join(path, '..', '..');
  return (await hasDatabase(fs, dataDirectory)) ? dataDirectory : undefined;
}

/** Returns the path of the database. If there is only a log, first builds a database from it. */
async function replayed(path: string, { fs, temporary }: OpenSourceOptions): Promise<string> {
  const isOnlyLog =
    (await isLog(fs, path)) ||
    ((await isLog(fs, walDirectoryOf(path))) && !(await hasDatabase(fs, path)));
  if (!isOnlyLog) return path;
  const { replayLog } = await import('./replay-log.js');
  const directory = join(temporary, 'replay');
  await fs.makeDirectory(directory, { mode: 0o700 });
  return replayLog(fs, path, directory);
}

/** Returns whether a data directory or WAL directory comes with a database. */
export async function logHasDatabase(fs: Fs, path: string): Promise<boolean> {
  return (await isLog(fs, path))
    ? (await databaseOfLog(fs, path)) !== undefined
    : hasDatabase(fs, path);
}

async function isLog(fs: Fs, path: string): Promise<boolean> {
  if ((await fs.stat(path))?.isDirectory !== true) return false;
  return (await fs.readDirectory(path)).some((name) => name.endsWith('.wal'));
}

async function hasDatabase(fs: Fs, path: string): Promise<boolean> {
  try {
    await databasePath(fs, path);
    return true;
  } catch (error) {
    if (error instanceof DatabaseNotFoundError) return false;
    throw error;
  }
}
