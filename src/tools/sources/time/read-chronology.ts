import type { TimeEvidence, TimeSpan } from '../../../base/time-span.js';
import type { KeySource, TimesRequest } from '../source.js';
import { Chronology, isExact } from './chronology.js';

/**
 * Finds out when the revisions of a source were made. etcd stores no such times, so they come from
 * evidence, such as the times that an etcdkit member has recorded, or the renewals of Kubernetes'
 * Leases. A source yields its best evidence first. Further evidence can be costly to read, so it is
 * read only while some revision lacks an exact time, and it is used only where it agrees with what
 * is known already.
 */
export async function readChronology(
  source: KeySource,
  request: TimesRequest = {},
): Promise<Chronology> {
  const revisions = await source.revisions();
  const { current, compacted } = revisions;
  const used: TimeEvidence[] = [];
  let chronology = new Chronology(used, current);
  for await (const evidence of source.times(revisions, request)) {
    used.push(beyondKnown(chronology, evidence));
    chronology = new Chronology(used, current);
    if (chronology.isExactAfter(Math.max(1, compacted))) break;
  }
  return chronology;
}

/** Returns the part of some evidence that agrees with the known times, and may make them finer. */
export function beyondKnown(known: Chronology, evidence: TimeEvidence): TimeEvidence {
  const addsDetail = ({ first, last, notBefore, notAfter }: TimeSpan): boolean => {
    const [start, end] = [known.boundsOf(first), known.boundsOf(last)];
    if (isExact(start) && isExact(end)) return false;
    return notBefore <= (start.notAfter ?? notBefore) && notAfter >= (end.notBefore ?? 0);
  };
  return { ...evidence, spans: evidence.spans.filter(addsDetail) };
}
