/** Finds a process that did not run: it was throttled, frozen or killed. */

import { many } from '../../../../base/counted.js';
import { durationText } from '../../../../base/period.js';
import type { MemberEvent } from '../../slowness-facts.js';
import { RESTART_MILLIS } from '../digest/severity.js';
import { measureOf } from '../digest/tally.js';
import { pausesOf } from '../evidence/probes.js';
import { hasSlowSyncs } from '../evidence/symptoms.js';
import {
  type Detector,
  type Explanation,
  isExplained,
  MAJOR_SHARE,
  MINOR_SHARE,
  measuredShare,
  type Scene,
  shareOf,
  type Witness,
  wasBusy,
  wasIdle,
} from './scene.js';
import { clockText, rangeText, valueText, whenText } from './wording.js';

/** A member that runs learns of a new leader within milliseconds. Clocks differ by less than this. */
const LATE_NEWS_MILLIS = 1000;
/** etcd counts a late heartbeat once for each follower, after a gap of at least this by default. */
const MIN_GAP_SECONDS = 0.2;
/** Had the leader waited for an fsync during a gap of this length, it would have logged that. */
const LOGGED_GAP_MILLIS = 1500;
/** A throttled process runs now and then, so it shows signs of life in a few of its gaps. */
const MAX_LIVELY_SHARE = 0.2;

/** Blames a process that was late with something for which it needs nothing but a CPU. */
export const pausedProcess: Detector = (scene, found) =>
  scene.witnesses.flatMap((witness): Explanation[] => {
    if (isExplained(witness, found) || wasBusy(scene, witness)) return [];
    const finders = [slowProbes, lateHeartbeats, missedElection];
    const signs = finders.flatMap((find) => find(scene, witness));
    if (signs.length === 0) return [];
    const { name, live, during } = witness;
    // Slow probes alone could also come from the doctor's own link.
    const isCertain = pausesOf(live).length > 0 && signs.length > 1;
    const cpu = `it used only ${valueText(during.cpu, 'number')} cores${whenText(witness)}`;
    return [
      {
        id: 'member-paused',
        title: `The process of ${name} was paused or starved of CPU`,
        confidence: isCertain ? 'certain' : 'likely',
        at: [witness],
        evidence: [
          ...signs.map((text) => `${name}: ${text}`),
          ...(wasIdle(scene, witness) ? [cpu] : []),
        ],
        next: [
          {
            text: "If it has a CPU limit, raise or remove it; nr_throttled in its cgroup's cpu.stat counts the pauses. Otherwise look for CPU steal, swapping, or a snapshot or migration of its virtual machine",
          },
        ],
      },
    ];
  });

function slowProbes(scene: Scene, witness: Witness): string[] {
  const { live, span } = witness;
  const pauses = pausesOf(live);
  if (pauses.length === 0 || !wasIdle(scene, witness) || hasSlowSyncs(span)) return [];
  return [
    `${pauses.length} of the doctor's ${live?.probes?.localMillis.length} requests that need neither disk nor peers took up to ${durationText(Math.max(...pauses))}`,
  ];
}

/** A leader's heartbeats are late while it syncs its WAL, is overloaded, or does not run. */
function lateHeartbeats(scene: Scene, witness: Witness): string[] {
  const { tally, span } = witness;
  const gaps = measureOf(tally, 'heartbeatGap');
  const count = span.increase('lateHeartbeats');
  const countedSeconds = (count * MIN_GAP_SECONDS) / Math.max(scene.witnesses.length - 1, 2);
  const lateShare =
    gaps.count > 0 ? shareOf(scene, gaps.total) : measuredShare(scene, witness, countedSeconds);
  if (!(lateShare >= MAJOR_SHARE)) return [];
  const late =
    gaps.count > 0
      ? `as the leader it sent no heartbeat for ${rangeText(gaps)}${gaps.count > 1 ? `, ${many(gaps.count, 'time')}` : ''}`
      : `it sent ${many(count, 'heartbeat')} late${whenText(witness)}`;
  const loggedSyncs = measureOf(tally, 'fsync').total;
  if (loggedSyncs >= MAJOR_SHARE * gaps.total && loggedSyncs > 0) return [];
  const syncShare = measuredShare(scene, witness, span.increase('fsyncSeconds'));
  // A disk that hangs completes no sync at all.
  const hasSynced = span.increase('fsyncs') > 0;
  if (hasSynced && syncShare < MAJOR_SHARE * lateShare && wasIdle(scene, witness)) {
    return [`${late}, and spent little of that time in fsyncs`];
  }
  const lively = measureOf(tally, 'heartbeatGapWhileRunning').count;
  const wasSilent = gaps.max > LOGGED_GAP_MILLIS && lively < MAX_LIVELY_SHARE * gaps.count;
  return wasSilent ? [`${late}, and was silent meanwhile`] : [];
}

/** A leader that is cut off steps down and logs that. A frozen one only hears of its successor. */
function missedElection(
  { witnesses, start }: Scene,
  { memberId, events, tally }: Witness,
): string[] {
  const hasRestarted = events.some(({ kind, end }) => kind === 'start' && end >= start);
  if (memberId === undefined || hasRestarted || measureOf(tally, 'fsync').count > 0) return [];
  const elections = witnesses.flatMap((each) => each.events);
  return events
    .filter(({ formerLeaderId }) => formerLeaderId === memberId)
    .flatMap((own) => {
      const times = elections.filter(({ term }) => term === own.term).map(({ end }) => end);
      const late = own.start - Math.min(...times);
      const text = `it noticed nothing until ${durationText(late)} after the others had replaced it as leader`;
      return late < LATE_NEWS_MILLIS ? [] : text;
    })
    .slice(0, 1);
}

/** Blames a leader that started again without having shut down. */
export const crashedMember: Detector = (scene) =>
  scene.witnesses.flatMap((witness) => {
    const { name, memberId, events } = witness;
    const crash = events.find(({ kind, end }) => kind === 'crash' && end >= scene.start);
    if (crash === undefined || memberId === undefined) return [];
    const replacesIt = ({ formerLeaderId, start, end }: MemberEvent): boolean =>
      formerLeaderId === memberId &&
      start <= crash.end + RESTART_MILLIS &&
      end >= Math.max(crash.start, scene.start);
    if (!scene.witnesses.some((each) => each.events.some(replacesIt))) return [];
    return {
      id: 'member-crashed',
      title: `${name} crashed or was killed while it was the leader`,
      confidence: 'likely',
      at: [witness],
      // Requests wait for the election and for their time-outs, but no longer.
      isMinor: shareOf(scene, RESTART_MILLIS) < MINOR_SHARE,
      evidence: [`its last line before the restart is from ${clockText(crash.start)}`],
      next: [
        {
          text: 'The kubelet or systemd knows why it exited. To check for an OOM kill, search the kernel log on its machine',
          command: "journalctl _TRANSPORT=kernel | grep -i 'out of memory'",
        },
      ],
    };
  });
