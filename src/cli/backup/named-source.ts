import { basename } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import { PACKING_HEAD_BYTES, packingOf } from '../../base/packing.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { TemporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { backupOf } from '../../tools/backup/manifest.js';
import type { RecoveryTarget } from '../../tools/backup/segments/recovery-plan.js';
import { DatabaseNotFoundError, databasePath } from '../../tools/offline/database/database.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { OutputFormat } from '../printers/output-format.js';
import { withProgress } from '../reading.js';
import type { Terminal } from '../terminal/terminal.js';
import { decryptionKeysOf } from './key-flags.js';
import type { UnpackSettings } from './recovered-snapshot.js';
import { isLatest, type UnpackFlags } from './source-flags.js';

/*
 * All commands that read snapshots open their sources here. An endpoint, a data directory, a log or
 * a plain database file is read where it is. Everything else is first unpacked into a snapshot.
 */

/** What the user has named for a command to read. */
export interface NamedSource {
  /** The text that the user typed. */
  readonly name: string;
  /**
   * Returns the path of the unpacked snapshot, or the name if there is nothing to unpack.
   * @param directory creates an empty, private directory, which the caller removes
   * @throws CommandFailure
   */
  localPath(directory: () => Promise<string>): Promise<string>;
}

export interface SourceOptions {
  readonly terminal: Terminal;
  readonly flags: UnpackFlags;
  readonly format: OutputFormat;
  /** Default: the latest state. */
  readonly state?: RecoveryTarget | undefined;
  /** Whether the command can read an earlier revision from any source by itself. */
  readonly readsRevisions?: boolean | undefined;
}

export function namedSource(name: string, options: SourceOptions): NamedSource {
  const { state = {}, readsRevisions = false, terminal } = options;
  return {
    name,
    async localPath(directory) {
      if (!(await needsUnpacking(name))) {
        requireNoBackups(name, readsRevisions ? { timeMillis: state.timeMillis } : state);
        return name;
      }
      const { recoverSnapshot } = await import('./recovered-snapshot.js');
      const { path, manifest, revision, isChosen } = await unpacking(options, async (settings) =>
        recoverSnapshot({
          ...settings,
          location: name,
          state,
          readsRevisions,
          directory: await directory(),
        }),
      );
      if (isChosen)
        terminal.error(`reading revision ${revision} of the backup ${manifest?.name}\n`);
      return path;
    },
  };
}

/** @throws CommandFailure if a state is chosen, which only backups have */
export function requireNoBackups(name: string, state: RecoveryTarget): void {
  if (isLatest(state)) return;
  const flag = state.revision === undefined ? '--time' : '--rev';
  const message = `${flag} needs a directory or bucket of backups, which ${name} is not`;
  throw new CommandFailure(ExitCode.BadArguments, message);
}

/**
 * Runs `work` with the keys and limits of the flags.
 * @throws CommandFailure for all known errors of backups
 */
export async function unpacking<T>(
  { flags, terminal, format }: SourceOptions,
  work: (settings: UnpackSettings) => Promise<T>,
): Promise<T> {
  const { backupFailure } = await import('./backup-failure.js');
  try {
    return await work({
      keys: await decryptionKeysOf(flags, terminal),
      maxBytes: flags['max-unpacked-bytes'],
      warn: (warning) => terminal.error(`Warning: ${warning}\n`),
      reading: (label, step) => withProgress(terminal, format, label, step),
    });
  } catch (error) {
    throw backupFailure(error);
  }
}

/** Runs `work` with a local file or directory. An unpacked snapshot is removed afterwards. */
export async function withLocalPath<T>(
  source: NamedSource,
  work: (path: string) => Promise<T>,
): Promise<T> {
  let temporary: TemporaryDirectory | undefined;
  try {
    const path = await source.localPath(async () => {
      const { temporaryDirectory } = await import(
        '../../base/platform/files/temporary-directory.js'
      );
      temporary = await temporaryDirectory('etcdkit-backup-');
      return temporary.path;
    });
    return await work(path).catch((error: unknown) => {
      throw withSourceName(error, path, source.name);
    });
  } finally {
    await temporary?.remove();
  }
}

/** Names the user's source in an error that names the unpacked file. */
export function withSourceName(error: unknown, path: string, name: string): unknown {
  if (path === name || !errorMessage(error).includes(path)) return error;
  const { exitCode = ExitCode.Error, hint } = error instanceof CommandFailure ? error : {};
  const message = errorMessage(error).replaceAll(path, () => name);
  return new CommandFailure(exitCode, message, { cause: error, ...(hint ? { hint } : {}) });
}

/**
 * Whether a name stands for a bucket, a directory of backups, a backup or a packed file.
 * @throws CommandFailure if the file or directory cannot be read
 */
export async function needsUnpacking(name: string): Promise<boolean> {
  try {
    const found = await nodeFs.stat(name);
    if (found === undefined) return name.includes('://') && !(await isEndpoint(nodeFs, name));
    if (found.isDirectory) return await holdsBackups(name);
    // A pipe reports the size 0, and can be read only once.
    return backupOf(basename(name)) !== undefined || (found.size > 0 && (await isPacked(name)));
  } catch (error) {
    if (!isSystemError(error)) throw error;
    throw fileFailure(error.syscall ?? 'open', name, error);
  }
}

async function holdsBackups(directory: string): Promise<boolean> {
  try {
    await databasePath(nodeFs, directory);
    return false;
  } catch (error) {
    if (!(error instanceof DatabaseNotFoundError)) throw error;
  }
  return (await nodeFs.readDirectory(directory)).some((file) => backupOf(file) !== undefined);
}

async function isPacked(path: string): Promise<boolean> {
  const file = await nodeFs.open(path, { read: true });
  try {
    return packingOf(await file.read(0, PACKING_HEAD_BYTES)) !== undefined;
  } finally {
    await file.close();
  }
}
