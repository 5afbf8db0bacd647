import { constants } from 'node:fs';
import { access, chmod, rm, stat, writeFile } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { getSystemErrorName } from 'node:util';
import type { RootDatabase, RootDatabaseOptions } from 'lmdb';
import type { KeyText } from '../../base/bytes.js';
import { errorMessage, isError } from '../../base/errors.js';
import { errnoError, isErrno } from '../../base/platform/errno.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { withPrivateUmask } from '../../base/platform/files/private-umask.js';
import { freeAddressSpace } from '../../base/platform/process/address-space.js';
import { nativeModuleFailure } from '../../base/platform/process/native-module.js';
import { BackendOpenError } from './backend.js';
import { diskRefusal } from './disk-refusal.js';
import { ADDRESS_SPACE_ADVICE, mapBytesFor } from './lmdb-map.js';
import { LMDB_PAGE_BYTES, LmdbFileError, LOCK_SUFFIX } from './lmdb-page.js';

export type LmdbRoot = RootDatabase<Buffer, KeyText | Uint8Array>;

/**
 * Maximum number of named databases. It exceeds the number of buckets, so that later versions can
 * add some.
 */
const MAX_DATABASES = 32;

/** Maximum number of open snapshots. */
export const MAX_SNAPSHOTS = 500;

/** Maximum number of tools for which a server holds a read transaction. */
export const MAX_PINS = 32;

/** Number of slots in LMDB's reader table, for the snapshots, the backend's own reads and tools. */
const MAX_READERS = MAX_SNAPSHOTS + MAX_PINS + 12;
/** Length of the slots of a complete reader table. Its header takes less than a page. */
const READER_SLOTS_BYTES = MAX_READERS * 64;

/**
 * Opens or creates an LMDB file for writing. No other process may write to it.
 *
 * @throws any error; {@link openFailure} explains it
 */
export async function openLmdb(path: string, options: RootDatabaseOptions): Promise<LmdbRoot> {
  const lmdb = await import('lmdb').catch((error: unknown) => {
    // Without V8's own API the module also fits later releases of Node.js.
    const reason = nativeModuleFailure('lmdb', error, ['ENABLE_V8_FUNCTIONS=false']);
    throw new BackendOpenError(path, reason, { cause: error });
  });
  const file = await stat(path).catch((error: unknown) => {
    if (isErrno(error, 'ENOENT')) return undefined;
    throw error;
  });
  if (file?.isFile() === false) throw new BackendOpenError(path, 'it is not a regular file');
  const mapSize = mapBytesFor(file?.size ?? 0, freeAddressSpace());
  if (!(await hasReaderTable(path))) await createReaderTable(path);
  // lmdb-js keeps every table that it has opened, by the name of its file, and never reads that
  // list. Each snapshot from a leader has a new name.
  (lmdb as typeof lmdb & { allDbs: Map<string, unknown> }).allDbs.clear();
  return lmdb.open(path, {
    ...options,
    noSubdir: true,
    pageSize: LMDB_PAGE_BYTES,
    mapSize,
    maxDbs: MAX_DATABASES,
    maxReaders: MAX_READERS,
    overlappingSync: false,
    // Without this, lmdb-js would add other writes of the same turn to our transaction.
    eventTurnBatching: false,
    ...{ permissionsMode: 0o600 },
  });
}

/** Copies the newest commit without its free pages. LMDB would let everybody read the copy. */
export async function copyCompacted(root: LmdbRoot, path: string): Promise<void> {
  await withPrivateUmask(() => root.backup(path, true));
  await chmod(path, 0o600);
}

/**
 * Whether the file has a complete reader table that this process may use. It does not open the
 * table, because closing any descriptor of a file drops all POSIX locks that the process has on it.
 */
async function hasReaderTable(path: string): Promise<boolean> {
  try {
    await access(path + LOCK_SUFFIX, constants.R_OK | constants.W_OK);
    const table = await stat(path + LOCK_SUFFIX);
    return table.isFile() && table.size >= READER_SLOTS_BYTES;
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'EACCES', 'EPERM', 'EROFS', 'ELOOP')) return false;
    throw error;
  }
}

/**
 * The reader table holds no data, so an unusable one is replaced, for example one that belongs to
 * another user. LMDB itself would create a sparse file and write to it through a map, which kills
 * the process if the disk is full.
 */
async function createReaderTable(path: string): Promise<void> {
  const table = path + LOCK_SUFFIX;
  await rm(table, { force: true });
  const zeros = Buffer.alloc(READER_SLOTS_BYTES + LMDB_PAGE_BYTES);
  await writeFile(table, zeros, { mode: 0o600 }).catch((error: NodeJS.ErrnoException) => {
    error.path ??= table;
    throw error;
  });
}

const FILE_SYSTEM_ADVICE =
  'the database needs a file system with file locks and shared memory maps, such as a local disk';

/** Advice for the errors of system calls that only LMDB makes. */
const ADVICE: Readonly<Record<string, string>> = {
  ENOMEM: `the file cannot be mapped into memory; ${ADDRESS_SPACE_ADVICE}`,
  ENODEV: FILE_SYSTEM_ADVICE,
  EINVAL: FILE_SYSTEM_ADVICE,
  ENOLCK: FILE_SYSTEM_ADVICE,
  ENOSYS: FILE_SYSTEM_ADVICE,
  ENOTSUP: FILE_SYSTEM_ADVICE,
};

/** Turns an error from the opening of a file into one that says what the user can do. */
export async function openFailure(path: string, error: unknown): Promise<BackendOpenError> {
  if (error instanceof BackendOpenError) return error;
  if (error instanceof LmdbFileError) {
    return new BackendOpenError(path, `${error.reason} (offset ${error.offset})`, { cause: error });
  }
  // lmdb-js passes on the number of a system error as `code`. LMDB's own codes are negative.
  const number: unknown = isError(error) && 'code' in error ? error.code : undefined;
  if (typeof number !== 'number' || number <= 0) {
    return new BackendOpenError(path, failureText(error), { cause: error });
  }
  const code = number === system.errno.ENOLCK ? 'ENOLCK' : getSystemErrorName(-number);
  const advice = ADVICE[code];
  if (advice !== undefined) {
    return new BackendOpenError(path, `${errorMessage(error)}; ${advice}`, { cause: error });
  }
  const own = errnoError(code, 'open', path);
  own.message = errorMessage(error);
  const cause = (code === 'EIO' ? await diskRefusal(nodeFs, path) : undefined) ?? own;
  return new BackendOpenError(path, failureText(cause), { cause });
}
