import type { TimeEvidence, TimeSpan } from '../../../base/time-span.js';
import type { KeySource, TimesRequest } from '../source.js';
import { isExact, Timeline } from './timeline.js';

/**
 * Finds out when the revisions of a source were made. etcd stores no such times, so they come from
 * evidence, such as the times that an etcdkit member has recorded, or the renewals of Kubernetes'
 * Leases. A source yields its best evidence first. Further evidence can be costly to read, so it is
 * read only while some revision lacks an exact time, and it is used only where it agrees with what
 * is known already.
 */
export async function readTimeline(
  source: KeySource,
  request: TimesRequest = {},
): Promise<Timeline> {
  const revisions = await source.revisions();
  const { current, compacted } = revisions;
  const used: TimeEvidence[] = [];
  let timeline = new Timeline(used, current);
  for await (const evidence of source.times(revisions, request)) {
    const known = timeline;
    const addsDetail = ({ first, last, notBefore, notAfter }: TimeSpan): boolean => {
      const [start, end] = [known.boundsOf(first), known.boundsOf(last)];
      if (isExact(start) && isExact(end)) return false;
      return notBefore <= (start.notAfter ?? notBefore) && notAfter >= (end.notBefore ?? 0);
    };
    used.push({ ...evidence, spans: evidence.spans.filter(addsDetail) });
    timeline = new Timeline(used, current);
    if (timeline.isExactAfter(Math.max(1, compacted))) break;
  }
  return timeline;
}
