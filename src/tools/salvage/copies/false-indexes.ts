import type { DatabaseView } from '../../../storage/offline/database.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { placeInLog } from './backup-place.js';
import { type Copy, indexOf } from './copy.js';

/*
 * A database whose stored index is too low has the effects of more entries than it says, so a
 * salvage would apply these entries twice. The log shows that only if it has entries up to that
 * index which wrote keys. Otherwise another copy or the later entries may show it, which is what
 * this file looks for.
 */

/**
 * Returns the copies, and takes the position in the log from each member's copy whose index another
 * copy refutes. The merge then finds out from the rows which entries that copy has.
 */
export function withoutFalseIndexes(copies: readonly Copy[]): Copy[] {
  const placed = copies.filter((copy) => copy.condition === 'sound' && hasProvedRows(copy));
  return copies.map((copy) =>
    placed.some((other) => refutesIndex(other, copy)) ? { ...copy, position: undefined } : copy,
  );
}

/**
 * Suppose that the log confirms a backup with revision 105 after entry 130. A database with
 * revision 110 then cannot end at entry 121, because revisions never fall along a log.
 */
function refutesIndex(placed: Copy, copy: Copy): boolean {
  if (copy.origin !== 'member' || copy.position === undefined || hasProvedRows(copy)) return false;
  if (indexOf(placed) <= indexOf(copy)) return false;
  // With equal revisions, the log confirms the same last row in one copy and not in the other. For
  // a sound copy, that means that the entry which made the row comes after the copy's index.
  if (copy.condition === 'sound') return placed.revision <= copy.revision;
  return copy.condition === 'damaged' && placed.revision < copy.revision;
}

/**
 * Whether the entries that follow a database's index lead to its last rows, in their order. Either
 * the index is too low, or clients have sent the same writes again. Nothing tells which, and entries
 * that are applied twice can leave old values, because their conditions fail the second time.
 * @param view a database of which the log up to `index` confirms no row
 */
export async function hasRowsOfLaterEntries(
  view: DatabaseView,
  index: number,
  log: EntryLog,
): Promise<boolean> {
  if (index >= log.outline.lastIndex) return false;
  const place = await placeInLog(view, log);
  return place !== undefined && place.comparison.lastIndex > index;
}

export function hasProvedRows({ provedAfter, revision }: Copy): boolean {
  return provedAfter < revision;
}
