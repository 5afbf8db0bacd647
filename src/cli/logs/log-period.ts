import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { loggedTimes } from '../../tools/sources/logged-times.js';
import { RevisionChooser } from '../../tools/sources/time/choose-revision.js';
import { Timeline } from '../../tools/sources/time/timeline.js';
import type { Period } from '../frame/args/time-flags.js';
import type { LogDisplay } from './log-reading.js';

interface Indexes {
  readonly from: number;
  readonly to: number;
}

/**
 * Narrows a range of entries to those of a period. Entries whose time is in doubt are included.
 * @throws ToolError if the log has no times
 */
export async function entriesOfPeriod(
  { reader }: MemberLog,
  display: LogDisplay,
  { since, until, from, to, decoding }: Period & Indexes & { readonly decoding: DecodeOptions },
): Promise<Indexes> {
  const positionOf = ({ index }: { readonly index: number }) => index;
  const [requests, leases] = await loggedTimes(reader, {
    positionOf,
    datesRequests: true,
    decoding,
  });
  // Leases date what etcd has written before etcdkit took over.
  const known = requests?.spans[0]?.first ?? Number.POSITIVE_INFINITY;
  const earlier = leases && { ...leases, spans: leases.spans.filter(({ last }) => last < known) };
  const evidence = [requests, earlier].filter((each) => each !== undefined);
  const timeline = new Timeline(evidence, reader.outline.lastIndex);
  const chooser = new RevisionChooser('the log', timeline, 0, 'log position');
  const [start, end] = [since, until].map((moment) => moment && chooser.around(moment));
  for (const note of chooser.notes) display.tell(`Warning: ${note}\n`);
  for (const estimate of new Set([start?.estimate, end?.estimate])) {
    if (estimate !== undefined)
      display.tell(`Estimate: what is in doubt is included; ${estimate}\n`);
  }
  return { from: Math.max(from, start ? start.low + 1 : 0), to: Math.min(to, end?.high ?? to) };
}
