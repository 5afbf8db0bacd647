/**
 * The doctor's rule for a cluster that is slow now. Each cause of an incident that is still going on
 * is a verdict. Incidents that are over leave the exit code alone, and one whose end is unknown fails
 * a check (`conclude.ts`).
 */

import { CATALOGUE } from '../catalogue/catalogue.js';
import type { Cause } from '../incident.js';
import { momentText } from '../slowness/causes/wording.js';
import { incidentsOf } from '../slowness/incidents.js';
import { normalTexts } from '../slowness/summary.js';
import type { DraftVerdict, SymptomRule } from '../verdict.js';
import { largeReads, runawayWatcher } from './clients.js';
import { noisyClient } from './noisy-client.js';

export const slowNow: SymptomRule = (facts, earlier) => {
  const ofMetrics = [...largeReads(facts)];
  // An outage or a greedy client makes requests slow, and a guess at another cause would mislead.
  const isExplained =
    earlier.some(({ id }) => CATALOGUE[id].severity === 'critical') ||
    [largeReads, runawayWatcher, noisyClient].some((rule) => rule(facts).length > 0);
  const isWorthSaying = ({ id, confidence }: Cause): boolean =>
    confidence === 'certain' || ofMetrics.some((verdict) => verdict.id === id) || !isExplained;

  const verdicts: DraftVerdict[] = [];
  for (const incident of incidentsOf(facts)) {
    const { state, causes, effects, start, requests } = incident;
    if (state !== 'ongoing') continue;
    const since =
      requests.length > 0 || facts.history
        ? `it began ${start <= (facts.period?.since ?? 0) ? 'by' : 'at'} ${momentText(start, facts.atMillis)} and`
        : 'it';
    for (const [at, { id, title, evidence, next }] of causes.filter(isWorthSaying).entries()) {
      // The rules for metrics know more about the present, such as the process of a client.
      const known = ofMetrics.findIndex((verdict) => verdict.id === id);
      const [base = { id, title, next, evidence: [] }] =
        known < 0 ? [] : ofMetrics.splice(known, 1);
      const suffered =
        at === 0 ? [...normalTexts(incident), ...effects, `${since} is still going on`] : [];
      verdicts.push({ ...base, evidence: [...base.evidence, ...evidence, ...suffered] });
    }
  }
  return [...verdicts, ...ofMetrics];
};
