import { isVague } from '../../base/time-span.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import type { EntryLog } from '../../storage/offline/merged-log.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import { loggedTimes } from '../sources/logged-times.js';
import { recordOf } from '../sources/recorded-times.js';
import { RevisionChooser } from '../sources/time/choose-revision.js';
import { Chronology } from '../sources/time/chronology.js';
import type { Moment } from '../sources/time/moment.js';

/** The indexes of log entries; both ends are included. */
interface Indexes {
  readonly from: number;
  readonly to: number;
}

export interface PeriodOptions {
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
  readonly decoding: DecodeOptions;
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
  { since, until, decoding, onNotice }: PeriodOptions,
): Promise<Indexes> {
  if (since === undefined && until === undefined) return { from, to };
  const chronology = await chronologyOfEntries(log, decoding);
  const chooser = new RevisionChooser('the log', chronology, 0, 'log position');
  const [start, end] = [since, until].map((moment) => moment && chooser.around(moment));
  for (const note of chooser.notes) onNotice(`Warning: ${note}`);
  for (const estimate of new Set([start?.estimate, end?.estimate])) {
    if (estimate !== undefined) onNotice(`Estimate: what is in doubt is included; ${estimate}`);
  }
  return { from: Math.max(from, start ? start.low + 1 : 0), to: Math.min(to, end?.high ?? to) };
}

/**
 * Returns when the requests of a WAL were sent. Their indexes take the place of revisions.
 * @param part some of the entries, with their outcomes. Default: all.
 */
export async function chronologyOfEntries(
  log: MemberLog,
  decoding: DecodeOptions,
  part?: { readonly entries: EntryLog; readonly outcomes: LogOutcomes },
): Promise<Chronology> {
  const reader = part?.entries ?? log.reader;
  const { requests, record, leases } = await loggedTimes(reader, {
    positionOf: ({ index }) => index,
    recordedTimeOf: await recordOf(log, part?.outcomes),
    datesRequests: true,
    decoding,
  });
  // etcdkit has exact times. The Lease objects of Kubernetes record when they were renewed, which
  // gives only estimates. So the Leases are used only for the entries before the first exact time,
  // which etcd wrote before the member was switched to etcdkit.
  const exact = [requests.spans[0], record.spans.find((span) => !isVague(span))];
  const firstExact = Math.min(...exact.map((span) => span?.first ?? Number.POSITIVE_INFINITY));
  const earlier = { ...leases, spans: leases.spans.filter(({ last }) => last < firstExact) };
  return new Chronology([requests, record, earlier], reader.outline.lastIndex);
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
