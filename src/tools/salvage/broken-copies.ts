import { basename } from 'node:path';
import type { KeyText } from '../../base/bytes.js';
import type { CleanupStack } from '../../base/cleanup-stack.js';
import { etcdkitLine } from '../../base/command-variables.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { isOneKey, isWithin, type RangeBounds } from '../../base/range-bounds.js';
import { loggedRequestOf, operationOf } from '../../member/replay/outcomes/logged-request.js';
import { forEachWrite, keysOf } from '../../protocol/proto/requests/writes.js';
import { lastSoundIndex, termAt } from '../../storage/offline/log-coverage.js';
import { LogReader } from '../../storage/offline/log-reader.js';
import { type EntryLog, mergeLogs } from '../../storage/offline/merged-log.js';
import type { OpenMember } from '../replay/examination/examine-member.js';
import { startOfLog } from '../replay/examination/start-of-log.js';
import type { Losses } from './context/losses.js';
import type { InexactReplay } from './inexact-replay.js';
import type { StartingState } from './starting-state.js';
import { storedCutWrites } from './stored-cut-writes.js';

/*
 * If etcd finds damage in the last file of its log, its start cuts the file off there, and keeps
 * the old file as `NAME.wal.broken`. That is harmless after a torn write. But if the damage was in
 * the middle of the file, committed entries were cut off too, and the member ran on without them. A
 * salvage finds such entries here, and makes those of their writes again that the database lacks.
 */

/**
 * Committed entries that a server's start has cut off its log, and that only `.broken` files have.
 */
export interface CutEntries {
  readonly log: EntryLog;
  /** The index of the first entry that was cut off. */
  readonly from: number;
  readonly paths: readonly string[];
}

/** Cut entries, and which of their writes the starting state already has. */
export interface PlacedCutEntries extends CutEntries {
  /** Returns the last of these entries whose effect on a key the state has; 0 if there is none. */
  lastStoredFor(key: KeyText): number;
}

/**
 * Reads the `.broken` files of all members, and returns the committed entries that only these files
 * have. Returns undefined if there are no such entries.
 * @param live the log that the members have now
 * @param faults gets a sentence for each `.broken` file that has nothing to add
 */
export async function findCutEntries(
  fs: Fs,
  members: readonly OpenMember[],
  live: EntryLog | undefined,
  faults: string[],
  cleanups: CleanupStack,
): Promise<CutEntries | undefined> {
  const found: { copy: LogReader; path: string; from: number }[] = [];
  for (const { reader } of members) {
    for (const path of reader?.files.brokenCopies.filter((each) => each.endsWith('.wal.broken')) ??
      []) {
      const copy = await LogReader.open(fs, path);
      cleanups.add(() => copy.close());
      const { runs, damage, lastIndex, lastTerm } = copy.outline;
      const cut = damage[0]?.offset ?? Number.POSITIVE_INFINITY;
      const from = (runs.findLast(({ offset }) => offset < cut)?.lastIndex ?? 0) + 1;
      if (lastIndex < from || !(await isRefused(fs, copy.files.directory, path))) {
        faults.push(`${path} ends with a torn write, which was never acknowledged to a client`);
      } else if (live !== undefined && termAt(live.outline, lastIndex) === lastTerm) {
        faults.push(`${path} has entries that are back in the log`);
      } else found.push({ copy, path, from });
    }
  }
  const log = mergeLogs(found.map(({ copy }) => copy));
  return (
    log && {
      log,
      from: Math.min(...found.map(({ from }) => from)),
      paths: found.map(({ path }) => path),
    }
  );
}

/**
 * Whether the damage in a `.broken` file is more than a torn write. The server's own rules decide
 * that, on a view of the log's directory in which the `.broken` file is the last file again.
 */
async function isRefused(fs: Fs, directory: string, copy: string): Promise<boolean> {
  const name = basename(copy, '.broken');
  const names = (await fs.readDirectory(directory)).filter((each) => each < name);
  const open: Fs['open'] = (path, options) =>
    fs.open(basename(path) === name ? copy : path, options);
  const view: Fs = Object.assign(Object.create(fs), {
    open,
    readDirectory: async () => [...names, name],
  });
  return (await startOfLog(view, directory)) instanceof Error;
}

/**
 * Finds out which of the cut entries the database had applied before they were cut off. Returns
 * also the starting state, corrected so that the present WAL does not overwrite their rows.
 */
export async function placeCutEntries(
  entries: CutEntries,
  live: EntryLog,
  start: StartingState,
): Promise<{ cut: PlacedCutEntries; start: StartingState }> {
  const { base, comparison, hasLostRows } = start;
  const byRows = base
    ? await storedCutWrites(base, { cut: entries.log, live }, entries.from)
    : new Map<KeyText, number>();
  let lastStored = endsInCutEntries(start, entries, live) ? start.index : 0;
  for (const index of byRows.values()) lastStored = Math.max(lastStored, index);
  // Entries are applied in order, so a database that has one has all before it, unless it is damaged.
  const lastStoredFor = (key: KeyText): number =>
    hasLostRows ? (byRows.get(key) ?? 0) : lastStored;
  const cut = { ...entries, lastStoredFor };
  if (lastStored === 0 || comparison === undefined) return { cut, start };

  // To the present WAL, the rows of cut entries look wrong, and the writes that they have replaced
  // look missing. Such a key can only lack what was written after the cut.
  const lacking = new Map(comparison.lacking);
  for (const [key, first] of lacking) {
    if (lastStoredFor(key) > 0) lacking.set(key, Math.max(first, entries.from));
  }
  return { cut, start: { ...start, wrongRows: [], comparison: { ...comparison, lacking } } };
}

/** Whether the last entry that a state has applied is one that was cut off. */
function endsInCutEntries(
  { index, term }: StartingState,
  { log, from }: CutEntries,
  { outline }: EntryLog,
): boolean {
  if (index < from || term > log.outline.lastTerm) return false;
  const isTermKnown = term > 0;
  return index > outline.lastIndex || (isTermKnown && termAt(outline, index) !== term);
}

/**
 * Applies the entries that were cut off, but only their writes of single keys, and only to keys
 * that the members' present log (`live`) has not written since, because those writes are newer. If
 * the present log has a gap, nothing tells which keys it has written, and the entries are only
 * reported as a loss.
 */
export async function applyCutEntries(
  { log, from, paths, lastStoredFor }: PlacedCutEntries,
  live: EntryLog,
  inexact: InexactReplay,
  losses: Losses,
): Promise<void> {
  const keys = new Map<KeyText, number>();
  await eachWrite(log, from, (range) => {
    if (isOneKey(range)) keys.set(range.start, Math.max(from, lastStoredFor(range.start) + 1));
  });
  await eachWrite(live, from, (range) => {
    for (const key of isOneKey(range) ? [range.start] : keys.keys()) {
      if (isWithin(key, range)) keys.delete(key);
    }
  });
  const isKnown = lastSoundIndex(live.outline, from - 1) >= live.outline.lastIndex;
  const fate = isKnown
    ? 'Writes that the database lacks are reapplied for single keys that were not written since'
    : 'They are left out, because the log does not show what was written since';
  for (const path of paths) {
    const text = `committed entries from ${from} on were truncated from the log at startup. ${fate}; "${etcdkitLine(['wal', 'grep', path])}" shows them`;
    losses.addChanges('entries', text, 0);
  }
  if (!isKnown) return;
  await log.entries((entry) => inexact.applyTo(keys, entry.index, loggedRequestOf(entry)), {
    from,
  });
}

function eachWrite(
  log: EntryLog,
  from: number,
  take: (keys: RangeBounds) => unknown,
): Promise<void> {
  return log.entries(
    (entry) => forEachWrite(operationOf(loggedRequestOf(entry)), (write) => take(keysOf(write))),
    { from },
  );
}
