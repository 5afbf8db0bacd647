import type { DatabaseView } from '../../../storage/offline/database.js';
import { type Database, readDatabaseFile, rowsOf } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { lastSoundIndex, termAt } from '../../../storage/offline/log-coverage.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { LogContents } from '../state/log-contents.js';
import { Replay } from '../state/replay.js';
import { differentPart } from './compare-buckets.js';
import { compareWithOutcomes } from './compare-with-outcomes.js';
import { differenceText, RowComparison } from './row-comparison.js';

/** What a log proves about a database. */
export interface Agreement {
  /**
   * A phrase that says how the database contradicts the log or itself; undefined if it does not.
   */
  readonly fault: string | undefined;
  /**
   * Whether the database has skipped or repeated entries of the log, and does not just have wrong
   * bytes.
   */
  readonly hasDiverged: boolean;
  /** The last revision whose changes the log does not confirm; 0 if it confirms all. */
  readonly uncheckedRevision: number;
  /**
   * Whether the log has puts that the database should have, and none of them is among its rows.
   * That suggests a database of another history.
   */
  readonly isUnrelated: boolean;
  /** The number of keys that were found to have a put which does not follow from their earlier row. */
  readonly brokenKeys: number;
  /** Whether the leases, users and roles were compared too, which only a replay does. */
  readonly isByReplay: boolean;
}

/**
 * Checks a database of either format against the log that it was made from. This is the one such
 * comparison, for the server and the tools. All rows of the database must be readable.
 *
 * If the log begins with the first entry of its cluster, the server's code makes every row again,
 * and the rows are compared byte by byte. If the log is purged, the state before it is unknown, so
 * `compareWithOutcomes` checks what can be proved without that state.
 */
export async function agreementOf(
  view: DatabaseView,
  { appliedIndex, term }: { readonly appliedIndex: number; readonly term: number },
  given: EntryLog | undefined,
): Promise<Agreement> {
  // Two kinds of logs prove nothing about the database, and are ignored. One has a lower term than
  // the database at the database's last index: it has lost its end, in which a later leader had
  // replaced its last entries. The other is the log of a standby, whose rows were copied from its
  // source and not made by requests.
  const isOutdated = given !== undefined && (termAt(given.outline, appliedIndex) ?? term) < term;
  const log = isOutdated || (await LogContents.of(given)).isOfStandby ? undefined : given;
  const isWhole = log?.outline.beginsEmpty && lastSoundIndex(log.outline, 0) >= appliedIndex;
  const replayed = isWhole
    ? await readDatabaseFile(view.fs, view.path, (base) =>
        replayUpTo(base, log, appliedIndex, term > 0),
      )
    : undefined;
  if (replayed !== undefined) return replayed;
  // Keep only the conclusions, because the comparison has every key of the log in memory.
  const { fault, hasDiverged, uncheckedRevision, isUnrelated, brokenKeys } =
    await compareWithOutcomes(view, log, appliedIndex);
  return {
    fault,
    hasDiverged,
    uncheckedRevision,
    isUnrelated,
    brokenKeys: brokenKeys.size,
    isByReplay: false,
  };
}

/**
 * Returns the revision after which the log proves the rows. It is infinite if the log proves none,
 * 1 if it proves all keys, and 0 if it also proves the leases, users and roles.
 */
export function provedByLogAfter(agreement: Agreement | undefined): number {
  if (agreement === undefined || agreement.fault !== undefined) return Number.POSITIVE_INFINITY;
  return Math.max(agreement.uncheckedRevision, agreement.isByReplay ? 0 : 1);
}

/**
 * Replays the log up to the entry `to`, and compares the result with the database. Returns
 * undefined if the effect of some entry cannot be known.
 * @param isIndexExact false for etcd 3.4, whose database may have later entries than its index
 *   says, if these changed no key
 */
async function replayUpTo(
  database: Database,
  log: EntryLog,
  to: number,
  isIndexExact: boolean,
): Promise<Agreement | undefined> {
  const { valueKeys: kept } = await LogContents.of(log);
  if (kept === undefined) return undefined;
  const keyspace = await openKeyspace(database);
  const comparison = new RowComparison(keyspace);
  const replay = await Replay.open({ kept, onRows: (rows) => comparison.take(rows) });
  let isKnown = true;
  await log.entries(
    (entry) => {
      isKnown &&= entry.status !== 'uncertain' && replay.apply(entry);
      return replay.backpressure();
    },
    { to },
  );
  await replay.finish();
  const difference = await comparison.finish();
  if (!isKnown) return undefined;
  const [stored, logged] = [keyspace.currentRevision, replay.store.currentRevision];
  const hasDiverged = stored !== logged;
  const faults = [
    ...(hasDiverged ? [`it has revision ${stored}, but its entries lead to ${logged}`] : []),
    ...(difference.revision ? [`it is not what the log says ${differenceText(difference)}`] : []),
  ];
  const part = await differentPart(
    (bucket) => rowsOf(database, bucket),
    (bucket) => replay.rowsOf(bucket),
    'replay',
  );
  if (part !== undefined && faults.length === 0) {
    if (!isIndexExact) return undefined;
    faults.push(`its ${part} are not what the log says`);
  }
  return {
    fault: faults.join('; ') || undefined,
    hasDiverged,
    uncheckedRevision: 0,
    isUnrelated: false,
    brokenKeys: 0,
    isByReplay: true,
  };
}
