import { isVague, type TimeEvidence } from '../../base/time-span.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import type { EntryLog } from '../../storage/offline/merged-log.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import { loggedTimes } from '../sources/logged-times.js';
import { recordOf } from '../sources/recorded-times.js';
import { noTimesHint, RevisionChooser } from '../sources/time/choose-revision.js';
import { Chronology } from '../sources/time/chronology.js';
import type { Moment } from '../sources/time/moment.js';
import { beyondKnown } from '../sources/time/read-chronology.js';

/** The indexes of log entries; both ends are included. */
interface Indexes {
  readonly from: number;
  readonly to: number;
}

/** Reads what backups tell about the times of a log's entries. */
export type StoredTimes = () => Promise<TimeEvidence>;

const NO_TIMES_HINT = noTimesHint(
  'with --from, beside the WAL, or with --context after "etcdkit context set --backups"',
);
const NO_STORED_TIMES_HINT =
  'the backups give none; "etcdkit backup follow" records them for the changes that it stores. --rev and --last select entries without times';

export interface PeriodOptions {
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
  readonly decoding: DecodeOptions;
  readonly storedTimes: StoredTimes | undefined;
  /** Receives lines for the user: which times are estimates, and what is wrong with the clocks. */
  readonly onNotice: (line: string) => void;
}

/**
 * Narrows a range of log entries to those whose requests were sent in a period, for
 * `wal grep --since` and `--until`. The times are often estimates, so every entry that may lie
 * within the period is included. It reuses the code that finds the revision at a time, and gives
 * that code the indexes of entries in place of revisions.
 * @throws ToolError if the log has no times
 */
export async function entriesOfPeriod(
  log: MemberLog,
  { from, to }: Indexes,
  { since, until, decoding, storedTimes, onNotice }: PeriodOptions,
): Promise<Indexes> {
  if (since === undefined && until === undefined) return { from, to };
  const chronology = await chronologyOfEntries(log, decoding, { storedTimes });
  const chooser = new RevisionChooser('the log', chronology, 0, {
    unit: 'log position',
    noTimesHint: storedTimes === undefined ? NO_TIMES_HINT : NO_STORED_TIMES_HINT,
  });
  const [start, end] = [since, until].map((moment) => moment && chooser.around(moment));
  for (const note of chooser.notes) onNotice(`Warning: ${note}`);
  for (const estimate of new Set([start?.estimate, end?.estimate])) {
    if (estimate !== undefined) onNotice(`Estimate: what is in doubt is included; ${estimate}`);
  }
  return { from: Math.max(from, start ? start.low + 1 : 0), to: Math.min(to, end?.high ?? to) };
}

interface ChronologyOptions {
  /** Some of the entries, with their outcomes. Default: all. */
  readonly part?: { readonly entries: EntryLog; readonly outcomes: LogOutcomes };
  readonly storedTimes?: StoredTimes | undefined;
}

/** Returns when the requests of a WAL were sent. Their indexes take the place of revisions. */
export async function chronologyOfEntries(
  log: MemberLog,
  decoding: DecodeOptions,
  { part, storedTimes }: ChronologyOptions = {},
): Promise<Chronology> {
  const reader = part?.entries ?? log.reader;
  const { requests, record, leases } = await loggedTimes(reader, {
    positionOf: ({ index }) => index,
    recordedTimeOf: await recordOf(log, part?.outcomes),
    datesRequests: true,
    decoding,
  });
  // etcdkit has exact times. So backups, and the estimates from the renewals of Kubernetes' Leases,
  // are used only for the entries before the first exact time, which etcd wrote before the member
  // was switched to etcdkit.
  const exact = [requests.spans[0], record.spans.find((span) => !isVague(span))];
  const firstExact = Math.min(...exact.map((span) => span?.first ?? Number.POSITIVE_INFINITY));
  const earlier = (evidence: TimeEvidence): TimeEvidence => ({
    ...evidence,
    spans: evidence.spans.filter(({ last }) => last < firstExact),
  });
  const { lastIndex } = reader.outline;
  if (storedTimes === undefined || !mayHaveChangesBefore(await log.outcomes(), firstExact))
    return new Chronology([requests, record, earlier(leases)], lastIndex);
  const recorded = [requests, record, earlier(await storedTimes())];
  const estimates = beyondKnown(new Chronology(recorded, lastIndex), earlier(leases));
  return new Chronology([...recorded, estimates], lastIndex);
}

function mayHaveChangesBefore(outcomes: LogOutcomes, index: number): boolean {
  const [before] = (Number.isFinite(index) && outcomes.revisionsAround(index)) || [];
  return before === undefined || before.high > outcomes.revisions.first.low;
}

/** The first and the last entry whose times are known. */
interface DatedPeriod extends Indexes {
  readonly startMillis: number;
  readonly endMillis: number;
}

/** Returns undefined if the chronology has no times. */
export function datedPeriod(chronology: Chronology): DatedPeriod | undefined {
  const lowerBound = (index: number) => chronology.certainBoundsOf(index, index).notBefore;
  const from = chronology.revisionsAt(0).high + 1;
  const [startMillis, endMillis] = [lowerBound(from), lowerBound(chronology.current)];
  if (startMillis === undefined || endMillis === undefined) return undefined;
  return { from, to: chronology.revisionsAt(endMillis - 1).high + 1, startMillis, endMillis };
}
