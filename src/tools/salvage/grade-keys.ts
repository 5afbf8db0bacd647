import type { KeyText } from '../../base/bytes.js';
import { FROM_KEY } from '../../base/key-range.js';
import type { IndexEntry } from '../../storage/mvcc/key-index.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import { type KeyGrades, type NamedKey, NO_SECOND_COPY } from '../replay/examination/key-grades.js';
import type { FinalState } from './apply-log.js';
import type { StartingState } from './starting-state.js';

/*
 * The last step of a salvage: decides for each key of the result whether it is confirmed, unchecked
 * or doubtful, and which keys are lost. `key-grades.ts` defines these grades.
 */

const KEYS_PER_CHUNK = 10_000;
const MAY_BE_STALE = 'a write that is lost may have changed them';
const ESTIMATED = 'the log has their values, but not their versions and creation revisions';
const IMPOSSIBLE_CONDITION =
  'they depend on a condition that names a revision that its key never had';
const ONLY_IN_BACKUP =
  'only the backup has them, and a lost write may have changed or deleted them';
const ON_LOOSE_PAGES =
  'the backup and a page of unknown age have them; they may have been deleted since';
const NOT_ON_PAGES =
  'comes only from the backup: the remaining pages lack it, so it may have been deleted since';
/** What can confirm a key, in the order in which the report names them. */
const CONFIRMERS = ['checksums', 'the log', 'the backup', 'another member'];

export interface SalvagedGrades extends KeyGrades {
  /** The doubtful and unchecked keys that only the backup has, and that may be deleted since. */
  readonly onlyInBackup: readonly KeyText[];
}

/**
 * Grades each key of the result by its last row, and by the losses that may have followed it.
 * @param estimatedKeys keys that were rebuilt from the log without their earlier rows
 */
export function gradeKeys(
  start: StartingState,
  final: FinalState,
  estimatedKeys: ReadonlySet<KeyText>,
): SalvagedGrades {
  const { findings, uncheckedRevision } = start;
  const { replay, losses, mismatchKeys } = final;
  const doubtfulKeys = new Map(losses.doubtfulKeys);
  const onLoosePages = new Set<KeyText>();
  // A row that was found doubtful when the copies were merged no longer matters if a later entry has
  // written its key, or if the log has confirmed the row after all.
  for (const [key, { revision, reason, isOnlyPageAge }] of findings.doubtfulKeys) {
    const atStart = replay.store.reader.lookUp(key, final.startRevision)?.main ?? 0;
    const isUnchanged = replay.modRevisionOf(key) === atStart;
    if (!isUnchanged || isInLog(start, revision)) continue;
    // A lost branch page puts most keys into this doubt, which would hide the few with a real one.
    // They stay doubtful if nothing else would tell the user that the result may be wrong.
    if (isOnlyPageAge && losses.hasLostChanges) onLoosePages.add(key);
    else doubtfulKeys.set(key, reason);
  }
  const mayBeRevived = ({ key, main }: IndexEntry): boolean =>
    findings.onlyInBackup.get(key) === main &&
    (main <= losses.staleRevision || (findings.borrowed.has(key) && doubtfulKeys.has(key)));
  // Returns why a key that is not doubtful is unchecked, or undefined if it is confirmed.
  const reasonOf = (entry: IndexEntry): string | undefined => {
    const { key, main } = entry;
    if (mismatchKeys.has(key)) return IMPOSSIBLE_CONDITION;
    if (onLoosePages.has(key)) return ON_LOOSE_PAGES;
    if (mayBeRevived(entry)) return ONLY_IN_BACKUP;
    if (main <= uncheckedRevision && findings.unchecked.has(key)) return NO_SECOND_COPY;
    if (main <= losses.staleRevision) return MAY_BE_STALE;
    return estimatedKeys.has(key) ? ESTIMATED : undefined;
  };
  const unchecked = new Map<string, KeyText[]>();
  const onlyInBackup: KeyText[] = [];
  let confirmed = 0;
  let hasLoggedKeys = false;
  for (const entry of keysOf(replay.store)) {
    if (mayBeRevived(entry)) {
      onlyInBackup.push(entry.key);
      if (entry.main < findings.lastLooseRow) doubtfulKeys.set(entry.key, NOT_ON_PAGES);
    }
    if (doubtfulKeys.has(entry.key)) continue;
    const reason = reasonOf(entry);
    if (reason === undefined) {
      confirmed += 1;
      hasLoggedKeys ||= entry.main > final.startRevision || findings.unchecked.has(entry.key);
    } else if (unchecked.has(reason)) unchecked.get(reason)?.push(entry.key);
    else unchecked.set(reason, [entry.key]);
  }
  const named = [...doubtfulKeys].map(([key, reason]) => ({ key, reason })).sort(byKey);
  const exists = ({ key }: NamedKey): boolean => replay.modRevisionOf(key) > 0;
  return {
    confirmed,
    confirmers: CONFIRMERS.filter(
      (name) => findings.confirmers.has(name) || (name === 'the log' && hasLoggedKeys),
    ),
    unchecked: [...unchecked].map(([reason, keys]) => ({ reason, keys })),
    doubtful: named.filter(exists),
    lost: named.filter((each) => !exists(each) && !losses.deletedKeys.has(each.key)),
    onlyInBackup,
  };
}

/** Whether the comparison of the merged rows with the log has confirmed a revision. */
function isInLog({ comparison }: StartingState, revision: number): boolean {
  return comparison?.fits === true && revision > comparison.uncheckedRevision;
}

function* keysOf({ reader, currentRevision }: MvccStore): Generator<IndexEntry> {
  // Begin behind the empty key. A restore with `--bump-revision` leaves a row with that key.
  let next: KeyText | undefined = '\0';
  while (next !== undefined) {
    const chunk = reader.selectChunk(next, FROM_KEY, currentRevision, 0, KEYS_PER_CHUNK);
    yield* chunk.entries;
    next = chunk.next;
  }
}

function byKey(a: NamedKey, b: NamedKey): number {
  return a.key < b.key ? -1 : 1;
}
