import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { counted } from '../../../base/counted.js';
import { shownKey } from '../../../base/shown-key.js';
import { glanceAt, partsIn } from '../../sources/abilities.js';
import { inGrowingWindows } from '../../sources/recent-windows.js';
import { joinedRuns, type RevisionRun } from '../touched-keys.js';
import type { WritePolicy } from '../write-policy.js';
import { DoubtfulChangesError, hasPuts, type Reading, textOf } from './earlier-runs.js';
import { changeBefore } from './repeated-change.js';
import { type Commit, type Content, readTrail, restores } from './trail.js';
import { type ChangeSearch, UserChanges } from './user-changes.js';

/*
 * A script deletes a prefix in many steps, so `undelete PREFIX` takes back all deletions since the last
 * write below the prefix: the *series*. The history leaves two things open, and the user then chooses:
 * - Keys from before that write are missing too. It may have come in the middle of the script's work.
 * - The last request has emptied the prefix, but is not the whole series. It may be a script's last
 *   step, or a mistake that has nothing to do with the deletions before it.
 *
 * One request that has deleted all keys of the last write's state leaves nothing open.
 */

type SeriesSearch = ChangeSearch & Pick<WritePolicy, 'overwrites'>;

export interface Series {
  readonly runs: readonly RevisionRun[];
  /** Set if the series may have begun before this revision, where the history begins. */
  readonly cutAt?: number | undefined;
}

/**
 * Returns the deletions of a range that lead up to its last one.
 * @throws DoubtfulChangesError
 */
export async function seriesUpTo(search: SeriesSearch, last: RevisionRun): Promise<Series> {
  const { source, range } = search;
  if (range.rangeEnd.length === 0 || last.first < last.last) return { runs: [last] };
  const walk = new Walk(search, last, await empties(search, last.last));
  const userChanges = await UserChanges.of(search);
  const windows = inGrowingWindows(source, range);
  let [readFrom, isPastWrite] = [last.first, false];
  for (;;) {
    const read = await glanceAt(source, async () => {
      const { value: span } = await windows.next();
      return span && { from: span.from, commits: await readTrail(userChanges, span) };
    });
    if (read === undefined) break;
    if (read.commits === undefined) {
      const message = 'the prefix has too many changes to tell where its deletion began';
      throw new DoubtfulChangesError(message, [walk.narrow]);
    }
    for (const commit of read.commits.toReversed()) {
      await walk.see(commit);
      if (walk.isOneRequest) return { runs: [last] };
    }
    readFrom = read.from;
    // Older backups take long to read. The walk ends with a gap, or one place after that of the write.
    const part = partsIn(source, 0, readFrom).at(-1);
    const isPartRead = readFrom <= last.first && part?.from === readFrom;
    if (isPartRead && (part.isGap || isPastWrite)) break;
    isPastWrite ||= isPartRead && walk.hasEnded;
  }
  walk.requireNoneEarlier();
  const mayGoOn = !walk.hasEnded && walk.runs.length > 1 && readFrom > 2;
  return { runs: joinedRuns(walk.runs), cutAt: mayGoOn ? readFrom : undefined };
}

/** Goes back through the changes of a range, and sorts the deletions whose keys are missing. */
class Walk {
  readonly runs: RevisionRun[] = [];
  /** Whether the write before the series has been passed. */
  hasEnded = false;
  /** Whether the last request has deleted all that the range had after that write. */
  isOneRequest = false;
  readonly #search: SeriesSearch;
  readonly #last: RevisionRun;
  readonly #isEmptied: boolean;
  /** What the keys have now, for those whose changes have been passed. */
  readonly #present = new Map<KeyText, Content | undefined>();
  /** Whether the deletion of a key with this lease was a loss, and not the end of the lease. */
  readonly #isLasting = new Map<bigint, boolean>([[0n, true]]);
  /** The flags without which `undelete --start-rev` would stop at what has been passed. */
  readonly #flags = new Set<string>();
  #keys = 0;
  #narrow: Reading;
  #wide: Reading | undefined;

  constructor(search: SeriesSearch, last: RevisionRun, isEmptied: boolean) {
    this.#isEmptied = isEmptied;
    this.#search = search;
    this.#last = last;
    this.#narrow = { purpose: 'restore the last deletion', run: last, takesDeletions: true };
  }

  /** The series as a choice. */
  get narrow(): Reading {
    return this.#narrow;
  }

  /** Call it for each commit, the newest first. */
  async see(commit: Commit): Promise<void> {
    const isEarlier = commit.last < this.#last.last;
    if (isEarlier && !this.hasEnded && hasPuts(commit)) {
      this.hasEnded = true;
      this.isOneRequest = this.#isEmptied && !this.#wide && !(await this.#bringsKeyBack(commit));
    }
    const { lost, missing } = await this.#deletionsOf(commit);
    if (commit.last > this.#last.last || (isEarlier && lost === 0)) return;
    if (commit.isGap) this.#flags.add('--allow-incomplete');
    // A gap hides whether a write came between its deletions and the series.
    const isInSeries = !isEarlier || !(this.hasEnded || this.#isEmptied || commit.isGap);
    this.#keys += isInSeries ? lost : missing.length;
    const what = `was deleted since revision ${commit.first}`;
    const run = { first: commit.first, last: this.#last.last };
    const reading = { run, takesDeletions: true, flags: [...this.#flags] };
    if (isInSeries) {
      this.runs.push({ first: commit.first, last: commit.last });
      this.#narrow =
        this.#keys > 0
          ? { ...reading, purpose: `restore only what ${what} (${counted(this.#keys, 'key')})` }
          : {
              ...reading,
              purpose: 'restore only what has ended with its lease',
              flags: ['--without-leases'],
            };
    } else if (missing[0] !== undefined) {
      const keys = `${counted(this.#keys, 'key')}, such as ${shownKey(keyBytes(missing[0]))}`;
      this.#wide = { ...reading, purpose: `restore all that ${what} (${keys})` };
    }
  }

  /** @throws DoubtfulChangesError if a key that was deleted before the series is missing too */
  requireNoneEarlier(): void {
    if (this.#wide === undefined) return;
    const message = `keys were deleted in ${textOf(this.#narrow.run)}, and others before that; it is not known which you mean`;
    throw new DoubtfulChangesError(message, [this.#narrow, this.#wide]);
  }

  /** Returns how many keys a commit has deleted that were not meant to expire, and the missing ones. */
  async #deletionsOf({ changes }: Commit): Promise<{ lost: number; missing: KeyText[] }> {
    const missing: KeyText[] = [];
    let lost = 0;
    for (const { key, before, after } of changes) {
      const isLastChange = !this.#present.has(key);
      if (isLastChange) this.#present.set(key, after);
      if (after !== undefined || before === undefined) continue;
      if (!(await this.#outlives(before.lease))) {
        this.#flags.add('--skip-lost-leases');
        continue;
      }
      lost++;
      const present = this.#present.get(key);
      const isReplaced = present !== undefined && !restores(present, before);
      if (isLastChange || (isReplaced && this.#search.overwrites)) missing.push(key);
      if (isReplaced) this.#flags.add('--keep-existing');
    }
    // A lease that a key got back, as by an earlier run, had not ended at the earlier deletions.
    for (const { after } of changes) if (after) this.#isLasting.set(after.lease, true);
    return { lost, missing };
  }

  async #outlives(lease: bigint): Promise<boolean> {
    if (!this.#isLasting.has(lease))
      this.#isLasting.set(lease, (await this.#search.source.leaseSeconds(lease)) !== undefined);
    return this.#isLasting.get(lease) === true;
  }

  /** A prefix that an earlier run had only begun to restore was not whole when it was deleted again. */
  async #bringsKeyBack({ changes, first, isGap }: Commit): Promise<boolean> {
    const put = changes.find(({ after }) => after !== undefined);
    if (put === undefined || put.before !== undefined || isGap) return false;
    const search = this.#search;
    const deletion =
      put.earlier ?? (await glanceAt(search.source, () => changeBefore(put.key, first, search)));
    return deletion !== undefined && restores(put.after, deletion.before);
  }
}

/** Whether a revision has deleted several keys, and all that the range had. */
async function empties({ source, range }: ChangeSearch, revision: number): Promise<boolean> {
  return (
    (await source.count(range, revision)) === 0 && (await source.count(range, revision - 1)) > 1
  );
}
