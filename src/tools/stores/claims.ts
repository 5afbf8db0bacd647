import { mapInParallel } from '../../base/chunks.js';
import { DAY } from '../../base/period.js';
import { backupName, backupOf, manifestFile, snapshotFiles } from './file-names.js';
import {
  type BackupStore,
  type Claim,
  isFileRefusal,
  PARALLEL_REQUESTS,
  type StoredFile,
  StoreError,
  unlessRefused,
} from './store.js';

/*
 * A backup consists of several files, which cannot be created or removed in one step. Two programs
 * may also start a backup in the same millisecond. So a program first creates the hidden file
 * `.NAME.claim`, which only one can do, and removes it when it is done. If the program is killed,
 * the claim hides the incomplete backup, and a later backup cleans up. Both kinds of store use
 * this.
 */

const CLAIM_FILE = /^\.(.+)\.claim$/;
/** Number of names that {@link claimName} tries. Names are timestamps, a millisecond apart. */
const MAX_NAMES = 1000;

/**
 * Age at which an unfinished file or a claim counts as left behind by a process that was killed.
 */
export const ABANDONED_MILLIS = DAY;

/** A file of a store, hidden or not. */
export interface StoreEntry extends StoredFile {
  /** Undefined if the store does not know the file's age. */
  readonly ageMillis: number | undefined;
}

/** What {@link Claims} needs from its store. */
export interface ClaimFiles {
  /** Returns all files, including hidden ones. */
  entries(): Promise<readonly StoreEntry[]>;
  /** Creates an empty file. Returns false if it exists. */
  createExclusively(name: string): Promise<boolean>;
  /** Does nothing if there is no such file. */
  remove(name: string): Promise<void>;
}

/**
 * Manages claims on backup names. A claim is a hidden file that exists while a backup is made or
 * removed. The files of a claimed backup that has no manifest are incomplete, and are not listed.
 */
export class Claims {
  readonly #files: ClaimFiles;
  readonly #abandonedMillis: number;

  constructor(files: ClaimFiles, abandonedMillis = ABANDONED_MILLIS) {
    this.#files = files;
    this.#abandonedMillis = abandonedMillis;
  }

  /** See {@link BackupStore.claim}. */
  async claim(backup: string): Promise<Claim | undefined> {
    const file = claimFile(backup);
    if (!(await this.#files.createExclusively(file))) return undefined;
    const release = () => this.#release(backup);
    const isUsed = (await this.#files.entries()).some(({ name }) => name.startsWith(`${backup}.`));
    if (!isUsed) return { release };
    await release();
    return undefined;
  }

  /**
   * See {@link BackupStore.removeBackup}. Several processes may remove the same backup at once, and
   * a killed process may have left a claim. An existing claim therefore does not prevent the
   * removal.
   */
  async removeBackup(backup: string): Promise<void> {
    await this.#files.createExclusively(claimFile(backup));
    await this.#removeFiles(backup, await this.#files.entries());
  }

  /** Removes the claims of killed processes, with the incomplete backups that belong to them. */
  async removeAbandoned(entries: readonly StoreEntry[]): Promise<void> {
    for (const { name, ageMillis = 0 } of entries) {
      const backup = CLAIM_FILE.exec(name)?.[1];
      if (backup === undefined || ageMillis < this.#abandonedMillis) continue;
      // The process may have been killed between publishing the manifest and releasing the name.
      const hasManifest = (some: readonly StoreEntry[]): boolean =>
        some.some((entry) => entry.name === manifestFile(backup));
      // Or it was only slow, or this clock is ahead, and it has finished since the listing.
      const present = hasManifest(entries) ? entries : await this.#files.entries();
      const isComplete = hasManifest(present);
      const removal = isComplete ? this.#files.remove(name) : this.#removeFiles(backup, present);
      // Ignore a failed removal: this cleanup must not prevent the caller from making a backup.
      const failure = await removal.catch((error: unknown) => unlessRefused(error) ?? error);
      // Credentials that may not delete leave the claim of every backup, so trying them all would
      // make each backup slower than the last.
      if (isComplete && isFileRefusal(failure) && failure.refusal === 'unreadable') return;
    }
  }

  /**
   * Removes the files of a backup. The manifest goes first, because without it the other files are
   * not listed. The manifest is removed again at the end, because another process may have
   * rewritten it meanwhile to record the result of verifying the backup.
   */
  async #removeFiles(backup: string, entries: readonly StoreEntry[]): Promise<void> {
    const manifest = manifestFile(backup);
    await this.#files.remove(manifest);
    const names = entries.map(({ name }) => name).filter((name) => name.startsWith(`${backup}.`));
    const snapshots = names.filter((name) => snapshotFiles(backup).includes(name));
    // The snapshot goes before the stored changes. If the snapshot turns out to be locked, the
    // removal stops there, and the backup keeps its changes.
    for (const some of [snapshots, names.filter((name) => backupOf(name) === undefined)]) {
      await mapInParallel(some, PARALLEL_REQUESTS, (name) => this.#files.remove(name));
    }
    await this.#files.remove(manifest);
    await this.#release(backup);
  }

  /**
   * Removes a claim, unless it is locked. A bucket with a retention period locks every new file,
   * including the claim that was made to remove an old backup. Such a claim does no harm, and
   * {@link removeAbandoned} removes it later.
   */
  async #release(backup: string): Promise<void> {
    await this.#files.remove(claimFile(backup)).catch((error: unknown) => {
      if (!isFileRefusal(error) || error.refusal !== 'locked') throw error;
    });
  }
}

/** Returns the files that are neither hidden nor part of an incomplete backup, sorted by name. */
export function publishedFiles(entries: readonly StoreEntry[]): readonly StoredFile[] {
  const names = new Set(entries.map(({ name }) => name));
  const isIncomplete = (name: string): boolean => {
    const backup = backupOf(name);
    if (backup === undefined) return false;
    return names.has(claimFile(backup)) && !names.has(manifestFile(backup));
  };
  return entries
    .filter(({ name }) => !name.startsWith('.') && !isIncomplete(name))
    .map(({ ageMillis: _age, ...file }) => file)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** A name that was claimed for a new backup. */
export interface ClaimedName extends Claim {
  readonly name: string;
  /** The time that the name encodes. */
  readonly startedAt: Date;
}

/**
 * Claims a name for a backup that starts now. Names are timestamps, so if the name is taken, this
 * tries the following milliseconds.
 * @throws StoreError
 */
export async function claimName(store: BackupStore, wallMillis: number): Promise<ClaimedName> {
  for (let millis = wallMillis; millis < wallMillis + MAX_NAMES; millis++) {
    const name = backupName(millis);
    const claim = await store.claim(name);
    if (claim === undefined) continue;
    return { name, startedAt: new Date(millis), release: () => claim.release() };
  }
  throw new StoreError(`other backups have the name ${backupName(wallMillis)}`, undefined);
}

function claimFile(backup: string): string {
  return `.${backup}.claim`;
}
