/** The doctor's rule for outages that metrics or etcdctl's saved output show, if no member says how it is now. */

import { many } from '../../../base/counted.js';
import { humanizeBytes } from '../../../base/go-format.js';
import { durationText, MINUTE } from '../../../base/period.js';
import type { Facts } from '../facts.js';
import { answering } from '../member-state.js';
import { intervalsOf, type Span } from '../series/span.js';
import { type Track, tracksOf } from '../slowness/evidence/tracks.js';
import { hasReachedQuota, isFull } from '../slowness/full-database.js';
import { reachesPresent } from '../slowness/measured-periods.js';
import type { Step, SymptomRule, Verdict } from '../verdict.js';

/** The kubelet waits up to five minutes before each start. An upgrade takes one or two restarts. */
const LOOP = { restarts: 4, withinMillis: 25 * MINUTE, lastWithinMillis: 6 * MINUTE };

const ASK_CLUSTER: Step = { text: 'Run the doctor against the cluster for the steps to recover' };

const ALARM_VERDICTS = { NOSPACE: 'quota-full', CORRUPT: 'keys-differ' } as const;

export const measuredOutages: SymptomRule = (facts, earlier) => {
  if (answering(facts).length > 0) return [];
  const measured = tracksOf(facts).flatMap((track) => [
    ...restartLoop(facts, track),
    ...(track.totals ? savedOutage(track.name, track.totals) : []),
  ]);
  const isNewBeside = (known: readonly Pick<Verdict, 'id'>[]) => (verdict: Verdict) =>
    known.every(({ id }) => id !== verdict.id);
  return [...measured, ...savedAlarms(facts).filter(isNewBeside(measured))].filter(
    isNewBeside(earlier),
  );
};

function savedAlarms({ savedAlarms = [], savedMetrics = [] }: Facts): Verdict[] {
  return Object.entries(ALARM_VERDICTS).flatMap(([kind, id]) => {
    const evidence = [
      ...savedAlarms
        .filter((alarm) => alarm.kind === kind)
        .map(({ source }) => `etcdctl shows it in ${source === '-' ? 'the input' : source}`),
      ...savedMetrics
        .filter(({ alarms }) => alarms?.includes(kind))
        .map(({ name }) => `the saved metrics of ${name} show it`),
    ];
    const title = `The ${kind} alarm was active when this was saved, so the cluster refused writes`;
    return evidence.length === 0 ? [] : { id, title, evidence, next: [ASK_CLUSTER] };
  });
}

function restartLoop(facts: Facts, { name, history, logAt }: Track): Verdict[] {
  const now = facts.atMillis;
  // A log says why each run ended, and has rules of its own.
  if (history === undefined || logAt !== undefined || !reachesPresent(facts)) return [];
  const restarts = intervalsOf(history, now - LOOP.withinMillis, now).filter(
    ({ hasRestart }) => hasRestart,
  );
  const age = now - (restarts.at(-1)?.end ?? 0);
  if (restarts.length < LOOP.restarts || age > LOOP.lastWithinMillis) return [];
  return [
    {
      id: 'restart-loop',
      title: `${name} keeps restarting`,
      evidence: [
        `its metrics show ${many(restarts.length, 'restart')} in ${durationText(now - (restarts[0]?.start ?? now))}, the last about ${durationText(age)} ago`,
      ],
      next: [{ text: `The server log of ${name} says how each run ended: add it with --log` }],
    },
  ];
}

function savedOutage(name: string, totals: Span): Verdict[] {
  if (totals.highest('hasLeader') === 0) {
    const title = `${name} had no leader when its metrics were saved`;
    return [
      { id: 'quorum-lost', title, evidence: ['etcd_server_has_leader is 0'], next: [ASK_CLUSTER] },
    ];
  }
  const [size, quota] = [totals.highest('databaseBytes'), totals.highest('quotaBytes')];
  const hasRefused = isFull(totals) && totals.increase('refusedWrites') > 0;
  if (!hasRefused && !hasReachedQuota(totals)) return [];
  const title = `The database of ${name} was full when its metrics were saved`;
  const evidence = [`it had ${humanizeBytes(size)}, and a quota of ${humanizeBytes(quota)}`];
  return [{ id: 'quota-full', title, evidence, next: [ASK_CLUSTER] }];
}
