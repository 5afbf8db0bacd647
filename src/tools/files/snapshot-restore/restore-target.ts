import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import { quoteGo } from '../../../base/go-format.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { missingDirectories, withoutEndingSeparators } from '../../../base/platform/files/paths.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';

/** A restore was refused or failed. `message` is etcd's text, if etcd has this error. */
export class RestoreError extends Error {
  override readonly name = 'RestoreError';
  /** Advice for the user, unless the message already contains it. */
  readonly hint: string | undefined;

  constructor(message: string, cause?: unknown, hint?: string) {
    super(message, cause === undefined ? {} : { cause });
    this.hint = hint;
  }
}

const STAGE_SUFFIX = '.restore.tmp';
/** The start of the names of our temporary directories in or beside a data directory. */
const TEMPORARY_PREFIX = '.etcdkit-';
/** A new ext4 volume has this directory, and still counts as an empty data directory. */
const LOST_AND_FOUND = 'lost+found';
const DIRECTORY_MODE = 0o700;

/** Locks a directory for one process; see acquireDirectoryLock. */
export type TakeDirectory = (path: string) => Promise<{ release(): Promise<void> }>;

/**
 * Makes a new data directory appear either complete or not at all, for restores and for `export`.
 * The caller writes the member's files into a temporary directory (a stage), and {@link finish}
 * renames that into place.
 *
 * The stage is normally beside the data directory. If the data directory exists and is empty, the
 * stage is inside it, because a mounted volume cannot be replaced by renaming. A separate WAL
 * directory gets a stage of its own, beside its final location. An empty directory with a fixed
 * name is locked, which keeps out a second restore.
 */
export class RestoreTarget {
  /** Temporary paths of the snap directory and the WAL directory. Their parents exist. */
  readonly snapDirectory: string;
  readonly walDirectory: string;
  readonly #fs: Fs;
  /** The renames that complete the restore, in this order. */
  readonly #moves: readonly Move[];
  readonly #handOver: StagePlan['handOver'];
  readonly #cleanups: CleanupStack;

  private constructor(fs: Fs, plan: StagePlan, cleanups: CleanupStack) {
    this.#fs = fs;
    this.#moves = plan.moves;
    this.#handOver = plan.handOver;
    this.#cleanups = cleanups;
    this.snapDirectory = plan.snapDirectory;
    this.walDirectory = plan.walDirectory;
  }

  /**
   * Checks that the data directory is absent or empty, then that the WAL directory does not exist.
   * The order of the checks and the messages are the same as in etcd.
   * @throws RestoreError
   */
  static async check(fs: Fs, dataDirectory: string, walDirectory: string): Promise<void> {
    if (!(await isFree(fs, dataDirectory))) {
      throw new RestoreError(`data-dir ${quoteGo(dataDirectory)} not empty or could not be read`);
    }
    if ((await fs.stat(walDirectory)) !== undefined) {
      throw new RestoreError(`wal-dir ${quoteGo(walDirectory)} exists`);
    }
  }

  /**
   * Creates the temporary directories, and removes those left behind by an earlier run that was
   * killed.
   * @throws RestoreError
   */
  static async prepare(
    fs: Fs,
    dataDirectory: string,
    walDirectory: string,
    takeDirectory?: TakeDirectory,
  ): Promise<RestoreTarget> {
    await removeLeftoversAbove(fs, dataDirectory);
    const cleanups = new CleanupStack();
    try {
      const places = { data: dataDirectory, wal: walDirectory };
      const plan = await makeStages(fs, places, cleanups, takeDirectory);
      await makeDirectory(fs, plan.snapDirectory);
      await makeDirectory(fs, dirname(plan.walDirectory));
      return new RestoreTarget(fs, plan, cleanups);
    } catch (error) {
      await cleanups.unwind();
      throw error;
    }
  }

  /**
   * Renames the directories to their final names. The log is renamed first, because a server would
   * treat a data directory without a log as a new member.
   * @throws RestoreError
   */
  async finish(): Promise<void> {
    const done: Move[] = [];
    try {
      for (const move of this.#moves) {
        await makeDirectory(this.#fs, dirname(move.to));
        await this.#fs.rename(move.from, move.to);
        done.push(move);
        await this.#fs.syncDirectory(dirname(move.to));
      }
    } catch (error) {
      for (const { to } of done) await this.#fs.removeTree(to);
      const [failed] = this.#moves.slice(done.length);
      throw new RestoreError(fileErrorText('rename', failed?.from ?? '', error), error);
    }
    await this.discard();
    await this.#handOver();
  }

  /** Removes all temporary directories. */
  async discard(): Promise<void> {
    await this.#cleanups.unwind();
  }
}

interface Move {
  readonly from: string;
  readonly to: string;
}

interface StagePlan {
  readonly snapDirectory: string;
  readonly walDirectory: string;
  readonly moves: readonly Move[];
  /**
   * If root runs the restore, gives the new files to the owner of the directory that they are in,
   * so that a member which runs as that user can open them.
   */
  readonly handOver: () => Promise<void>;
}

/** Locks the data directory's name, and makes the stages. */
async function makeStages(
  fs: Fs,
  { data, wal }: { readonly data: string; readonly wal: string },
  cleanups: CleanupStack,
  takeDirectory: TakeDirectory | undefined,
): Promise<StagePlan> {
  const exists = (await fs.stat(data)) !== undefined;
  const locked = exists
    ? join(data, STAGE_SUFFIX)
    : `${withoutEndingSeparators(data)}${STAGE_SUFFIX}`;
  const root = exists ? join(data, 'member') : data;
  const topOf = async (path: string) => (await missingDirectories(fs, path)).at(-1) ?? path;
  const tops = [await topOf(root), await topOf(wal)] as const;
  const handOver = async () => fs.giveToOwner?.(dirname(tops[0]), tops, !exists);
  await makeDirectory(fs, locked);
  const lock = await takeDirectory?.(locked);
  cleanups.add(() => fs.removeTree(locked));
  cleanups.add(async () => lock?.release());
  const made = await stageBeside(fs, locked, cleanups);
  const member = exists ? made : join(made, 'member');
  const snapDirectory = join(member, 'snap');
  const below = relative(root, wal);
  if (below !== '' && !below.startsWith('..') && !isAbsolute(below)) {
    const moves = [{ from: made, to: root }];
    return { snapDirectory, walDirectory: join(made, below), moves, handOver };
  }
  const walName = `${withoutEndingSeparators(wal)}${STAGE_SUFFIX}`;
  cleanups.add(() => fs.removeTree(walName));
  await makeDirectory(fs, walName);
  const walDirectory = await stageBeside(fs, walName, cleanups);
  const moves = [
    { from: walDirectory, to: wal },
    { from: made, to: root },
  ];
  return { snapDirectory, walDirectory, moves, handOver };
}

/** Returns a free path on the file system of a directory with a fixed name. */
async function stageBeside(fs: Fs, fixed: string, cleanups: CleanupStack): Promise<string> {
  const inFixed = join(fixed, 'made');
  // A killed run on a simulated disk, or one of release 0.2.0, has left its files there.
  await fs.removeTree(inFixed);
  // Only the machine's own file system has temporary directories.
  if (fs.hold === undefined) return inFixed;
  const options = { parent: dirname(fixed), leavesRoom: false };
  const stage = await temporaryDirectory(`${TEMPORARY_PREFIX}restore-`, options).catch(
    (error: unknown) => {
      throw new RestoreError(fileErrorText('mkdir', fixed, error), error);
    },
  );
  cleanups.add(() => stage.remove());
  return join(stage.path, 'made');
}

/** A killed run has unpacked in the nearest directory that existed then, which may be any above. */
async function removeLeftoversAbove(fs: Fs, data: string): Promise<void> {
  for (let at = resolve(data); dirname(at) !== at; at = dirname(at)) {
    await fs.removeLeftovers?.(dirname(at));
  }
}

/** Whether a server has run in a data directory, or a restore into it is complete. */
export async function hasMember(fs: Fs, dataDirectory: string): Promise<boolean> {
  return (await fs.stat(join(dataDirectory, 'member')))?.isDirectory === true;
}

/** Returns whether a directory is absent or empty, ignoring leftovers from an earlier run. */
async function isFree(fs: Fs, directory: string): Promise<boolean> {
  const stat = await fs.stat(directory);
  if (stat === undefined) return true;
  if (!stat.isDirectory) return false;
  const names = await fs.readDirectory(directory).catch(() => undefined);
  const isIgnored = (name: string): boolean =>
    name === LOST_AND_FOUND || name.endsWith(STAGE_SUFFIX) || name.startsWith(TEMPORARY_PREFIX);
  return names?.every(isIgnored) ?? false;
}

/**
 * Returns the path prefix for a temporary directory in which a backup is unpacked before a restore.
 * It is in the data directory or its nearest existing parent, and so on the same file system: the
 * restore can then move the snapshot instead of copying it. Returns undefined if the data directory
 * is not empty or cannot be examined, which the restore itself will report.
 */
export async function unpackingPrefix(fs: Fs, dataDirectory: string): Promise<string | undefined> {
  try {
    if (!(await isFree(fs, dataDirectory))) return undefined;
    let parent = resolve(dataDirectory);
    while ((await fs.stat(parent)) === undefined && dirname(parent) !== parent)
      parent = dirname(parent);
    return join(parent, `${TEMPORARY_PREFIX}unpacked-`);
  } catch (error) {
    if (isSystemError(error)) return undefined;
    throw error;
  }
}

/**
 * Creates a directory and its missing parents, and syncs them. On failure, removes the directories
 * that it created.
 */
async function makeDirectory(fs: Fs, path: string): Promise<void> {
  const made: string[] = [];
  try {
    made.push(...(await missingDirectories(fs, path)));
    await fs.makeDirectory(path, { recursive: true, mode: DIRECTORY_MODE });
    for (const directory of made.toReversed()) await fs.syncDirectory(dirname(directory));
  } catch (error) {
    // Another restore may have created the same parents meanwhile, and filled them.
    for (const directory of made) {
      const names = await fs.readDirectory(directory).catch(() => undefined);
      if (names?.length === 0) await fs.removeTree(directory);
    }
    throw new RestoreError(fileErrorText('mkdir', path, error), error);
  }
}
