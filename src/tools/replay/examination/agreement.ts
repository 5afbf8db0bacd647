import { type Database, readDatabase, rowsOf } from '../../files/database/database.js';
import { openKeyspace } from '../../files/database/keyspace.js';
import { lastSoundIndex, termAt } from '../../logs/log-coverage.js';
import type { EntryLog } from '../../logs/merged-log.js';
import { LogContents } from '../state/log-contents.js';
import { Replay } from '../state/replay.js';
import type { DatabaseView } from '../state/replayed-file.js';
import { differenceText, RowComparison } from '../state/row-comparison.js';
import { differentPart } from './compare-buckets.js';
import { compareWithOutcomes } from './compare-with-outcomes.js';

/** What a log proves about a database of etcd, which has no checksums. */
export interface Agreement {
  /** How the database contradicts the log or itself; undefined if it does not. */
  readonly fault: string | undefined;
  /** Whether it has skipped or repeated entries, and not just got wrong bytes. */
  readonly hasSlipped: boolean;
  /** The last revision whose changes the log does not confirm; 0 if it confirms all. */
  readonly uncheckedRevision: number;
  /** Whether the log has puts before the database's last entry, and no row comes from one. */
  readonly isUnrelated: boolean;
}

/**
 * Compares a database whose rows can all be decoded with the log that it was made from. If that log
 * begins with its cluster, the server's code makes each row again. Otherwise the state before it is
 * known only in part, and so are the outcomes of its requests.
 */
export async function agreementOf(
  view: DatabaseView,
  { appliedIndex, term }: { readonly appliedIndex: number; readonly term: number },
  given: EntryLog | undefined,
): Promise<Agreement> {
  // A log that has lost its end may have entries that were replaced later.
  const isOutdated = given !== undefined && (termAt(given.outline, appliedIndex) ?? term) < term;
  const log = isOutdated || (await LogContents.of(given)).isOfFollower ? undefined : given;
  const isWhole = log?.outline.beginsEmpty && lastSoundIndex(log.outline, 0) >= appliedIndex;
  const replayed = isWhole
    ? await readDatabase(view.fs, view.path, (base) =>
        replayUpTo(base, log, appliedIndex, term > 0),
      )
    : undefined;
  return replayed ?? compareWithOutcomes(view, log, appliedIndex);
}

/**
 * Returns undefined if the effect of an entry cannot be known.
 * @param isIndexExact false for etcd 3.4, which may have later entries if they changed no key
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
      isKnown &&= entry.status !== 'doubtful' && replay.apply(entry);
      return replay.backpressure();
    },
    { to },
  );
  await replay.finish();
  const difference = await comparison.finish();
  if (!isKnown) return undefined;
  const [stored, logged] = [keyspace.currentRevision, replay.store.currentRevision];
  const hasSlipped = stored !== logged;
  const faults = [
    ...(hasSlipped ? [`it has revision ${stored}, but its entries lead to ${logged}`] : []),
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
    hasSlipped,
    uncheckedRevision: 0,
    isUnrelated: false,
  };
}
