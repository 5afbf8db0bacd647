/** Chooses the causes of an incident: measured ones, or else the best suspect, or else none. */

import type { Cause, Incident } from '../../incident.js';
import { measureOf, merged } from '../digest/tally.js';
import { hasFastDisk, measuredDisk, suspectedDisk } from './disk.js';
import { FSYNCS, ROUND_TRIPS } from './live-sample.js';
import { backgroundWork, defragmentation, pastDefragmentation } from './maintenance.js';
import { secondVoter } from './membership.js';
import { brokenLinks, slowNetwork } from './network.js';
import { crashedMember, pausedProcess, starvedLeader } from './process.js';
import { costlyCalls, largeDeletions, largeLists, largeScans, writeFlood } from './requests.js';
import type { Detector, Explanation, Scene } from './scene.js';

/** Causes that leave a trace of their own. All are reported; among equals, in this order. */
const DIRECT: readonly Detector[] = [
  defragmentation,
  largeDeletions,
  measuredDisk,
  largeLists,
  crashedMember,
  pausedProcess,
];
/** Causes that are inferred from symptoms which the direct ones have too. Only one is reported. */
const INDIRECT: readonly Detector[] = [
  secondVoter,
  brokenLinks,
  slowNetwork,
  backgroundWork,
  pastDefragmentation,
  costlyCalls,
  suspectedDisk,
  starvedLeader,
  largeScans,
  writeFlood,
];
/** If the direct causes account for less of the slow time than this, something else was at work. */
const ENOUGH_SHARE = 0.25;
/** A cause below this share must not pass for the explanation, even if there is no other. */
const MINOR_SHARE = 0.1;

export function explain(scene: Scene): Incident['causes'] {
  const direct = detect(DIRECT, scene);
  const isExplained = direct.some(({ share }) => share >= ENOUGH_SHARE);
  const suspects = isExplained ? [] : detect(INDIRECT, scene).slice(0, 1);
  const [first = unexplained(scene), ...others] = joined([...suspects, ...direct]);
  const isMinor =
    suspects.length === 0 && direct.length > 0 && direct.every(({ share }) => share < MINOR_SHARE);
  return isMinor ? [unexplained(scene), first, ...others] : [first, ...others];
}

function detect(detectors: readonly Detector[], scene: Scene): Explanation[] {
  return detectors.flatMap((detector) => detector(scene)).sort((a, b) => b.share - a.share);
}

/** Makes one cause of a disk that was both measured and suspected, and marks the guesses. */
function joined(explanations: readonly Explanation[]): Cause[] {
  const disks = explanations.filter(({ id }) => id === 'slow-disk');
  return explanations
    .filter((each) => disks.indexOf(each) <= 0)
    .map(({ id, title, confidence, evidence, next }) => ({
      id,
      title: confidence === 'likely' ? `${title} (likely cause)` : title,
      confidence,
      evidence: id === 'slow-disk' ? disks.flatMap((disk) => disk.evidence) : evidence,
      next,
    }));
}

function unexplained(scene: Scene): Cause {
  const { witnesses, isAlone, facts } = scene;
  const all = merged(witnesses.map(({ tally }) => tally));
  const waitShare =
    measureOf(all, 'raftWait').total /
    (measureOf(all, 'read').total + measureOf(all, 'write').total);
  const hasOwnSigns = measureOf(all, 'apply').count + measureOf(all, 'heartbeatGap').count > 0;
  const network = isAlone ? [] : ['the network between the members'];
  const disk = witnesses.every((each) => hasFastDisk(scene, each)) ? [] : ['a slow disk'];
  const local = [...disk, 'a lack of CPU'];
  const candidates = [
    ...(hasOwnSigns ? [...local, ...network] : [...network, ...local]),
    ...(facts.slowness === undefined ? ['expensive requests'] : []),
  ];
  return {
    id: 'slow-requests',
    title: 'Requests were slow, and the evidence does not show why',
    confidence: 'unknown',
    evidence: [
      ...(waitShare >= 0.8
        ? ['they spent their time waiting for Raft, not on their own work']
        : []),
      `candidates: ${candidates.join(', ')}`,
    ],
    next: [{ text: decidingStep(scene) }],
  };
}

function decidingStep({ witnesses, isAlone }: Scene): string {
  if (witnesses.some(({ hasLog }) => !hasLog)) {
    return "Add every member's server log with --log: it has the times, and the slow requests themselves";
  }
  if (witnesses.every(({ sinceStart }) => sinceStart !== undefined)) {
    return "Look at the CPU use and throttling of the members' machines at that time, or run the doctor while it happens";
  }
  const network = isAlone ? '' : `, and ${ROUND_TRIPS} a slow network`;
  return `The metrics decide: ${FSYNCS} shows a slow disk${network}. Add --endpoints, and the doctor reads them`;
}
