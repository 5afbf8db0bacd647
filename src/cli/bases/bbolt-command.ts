import { argumentBytes } from '../../base/argument-bytes.js';
import { etcdkitLine } from '../../base/command-variables.js';
import { errorMessage } from '../../base/errors.js';
import type { Flags, NoFlags } from '../../base/flags/declaration.js';
import { clampToSafe, parseGoUint } from '../../base/flags/flag-values.js';
import { quoteGo } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isLmdbFile } from '../../storage/offline/database.js';
import {
  type BboltBucket,
  type BboltFile,
  readBboltFile,
} from '../../tools/files/bbolt/read-bbolt.js';
import type { ProgramName } from '../catalog/programs.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { DatabaseCommand } from './database-command.js';

/**
 * Base of the commands of `etcdutl bbolt`, which read the files of etcd's storage engine (bbolt:
 * cmd/bbolt). They do not lock the file, so they also work while a server is using it.
 */
export abstract class BboltCommand<
  Declared extends Flags = NoFlags,
> extends DatabaseCommand<Declared> {
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdutl'];

  /** @throws CommandFailure with cobra's message */
  protected requireExactly(positionals: readonly string[], count: number): void {
    if (positionals.length === count) return;
    throw new CommandFailure(
      ExitCode.Error,
      `accepts ${count} arg(s), received ${positionals.length}`,
    );
  }

  /** @throws CommandFailure with cobra's message */
  protected requireAtLeast(positionals: readonly string[], count: number): void {
    if (positionals.length >= count) return;
    throw new CommandFailure(
      ExitCode.Error,
      `requires at least ${count} arg(s), only received ${positionals.length}`,
    );
  }

  /**
   * Opens a file for `work` and closes it afterwards.
   * @throws CommandFailure if the file does not exist
   */
  protected async withFile<Result>(
    path: string,
    work: (file: BboltFile) => Promise<Result>,
  ): Promise<Result> {
    await this.requireFile(path);
    return readBboltFile(nodeFs, path, work);
  }

  /** @throws CommandFailure if there is no such file, or it is a database of etcdkit */
  protected async requireFile(path: string): Promise<void> {
    const name = quoteGo(argumentBytes(path));
    const own = await ownDatabaseAt(path);
    if (own !== undefined) {
      const what = own === path ? name : `${name} doesn't exist; ${quoteGo(argumentBytes(own))}`;
      const message = `${what} is an etcdkit database, whose format is LMDB and not bbolt`;
      throw new CommandFailure(ExitCode.Error, message, {
        hint: `"${etcdkitLine(['db', 'verify', own])}" checks it, and "etcdkit dump-db" reads it`,
      });
    }
    const stat = await nodeFs.stat(path);
    if (stat === undefined)
      throw new CommandFailure(ExitCode.Error, `source database file ${name} doesn't exist`);
    if (stat.isDirectory) {
      throw new CommandFailure(ExitCode.Error, `open ${path}: is a directory`, {
        hint: 'the database of a member is member/snap/db in its data directory',
      });
    }
  }

  /**
   * Finds a bucket by its name. Buckets within buckets are not supported, because etcd has none.
   * @throws CommandFailure if there is no such bucket, or several names are given
   */
  protected async bucketAt(file: BboltFile, names: readonly string[]): Promise<BboltBucket> {
    const [name = ''] = names;
    // Bucket names are compared byte by byte.
    const bucket = await file.bucket(argumentBytes(name).toString('latin1'));
    if (bucket !== undefined && names.length === 1) return bucket;
    throw new CommandFailure(ExitCode.Error, 'bucket not found');
  }
}

/** Returns the database of etcdkit that a path names, or that stands in place of a missing `db`. */
async function ownDatabaseAt(path: string): Promise<string | undefined> {
  const file = (await nodeFs.stat(path)) === undefined ? `${path}.lmdb` : path;
  const stat = await nodeFs.stat(file);
  // A pipe has no size, and reading its beginning would use that up.
  const hasBytes = stat?.isDirectory === false && stat.size > 0;
  return hasBytes && (await isLmdbFile(nodeFs, file)) ? file : undefined;
}

/** Parses page numbers. @throws CommandFailure with Go's message */
export function pageNumbers(texts: readonly string[]): number[] {
  try {
    return texts.map((text) => clampToSafe(parseGoUint(text, 10)));
  } catch (error) {
    throw new CommandFailure(ExitCode.Error, errorMessage(error), { cause: error });
  }
}
