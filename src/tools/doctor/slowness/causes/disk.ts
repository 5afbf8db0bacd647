/** Finds a slow disk behind an incident, by the durations of its syncs. */

import { many } from '../../../../base/counted.js';
import { durationText } from '../../../../base/period.js';
import { moveLeaderSteps } from '../../rejoin-steps.js';
import { CHANGE_FACTOR } from '../../series/baseline.js';
import { sum } from '../../series/numbers.js';
import { either, SIGNALS, stalledFsyncsIn, stalledSecondsIn } from '../../series/signals.js';
import type { Step } from '../../verdict.js';
import { measureOf } from '../digest/tally.js';
import { pausesOf } from '../evidence/probes.js';
import { hasSlowSyncs } from '../evidence/symptoms.js';
import {
  type Detector,
  isExplained,
  MAJOR_SHARE,
  MINOR_SHARE,
  measuredShare,
  type Scene,
  shareOf,
  unsyncedSince,
  type Witness,
  wasIdle,
} from './scene.js';
import { namesText, rangeText, whenText } from './wording.js';

interface Sign {
  readonly witness: Witness;
  readonly text: string;
  readonly share: number;
  /** Whether the process is known to have run meanwhile. A pause lengthens the sync that it interrupts. */
  readonly wasRunning: boolean;
}

export const slowDisk: Detector = (scene, found) => {
  const paused = found.filter(({ id }) => id === 'member-paused');
  const signs = scene.witnesses
    .filter((witness) => !isExplained(witness, paused))
    .flatMap((witness) => [
      ...loggedStalls(scene, witness),
      ...slowFsyncs(scene, witness),
      // A commit also takes long if it has much to write.
      ...(isExplained(witness, found) ? [] : slowCommits(scene, witness)),
    ]);
  const slow = [...new Set(signs.map(({ witness }) => witness))];
  if (slow.length === 0) return [];
  const hasLogged = ({ tally }: Witness): boolean => measureOf(tally, 'fsync').count > 0;
  const hasStalls = slow.some((each) => hasLogged(each) || stalledFsyncsIn(each.span) > 0);
  const others = scene.witnesses.filter(
    (each) => each.hasLog && !slow.includes(each) && !hasLogged(each),
  );
  const isCertain = signs.some(({ wasRunning, share }) => wasRunning && share >= MAJOR_SHARE);
  const [disks, were] = slow.length > 1 ? ['disks', 'were'] : ['disk', 'was'];
  return [
    {
      id: 'slow-disk',
      title: `The ${disks} of ${namesText(slow)} ${hasStalls ? 'stalled' : `${were} slow`}`,
      confidence: isCertain ? 'certain' : 'likely',
      at: slow,
      isMinor: signs.every(({ share }) => share < MINOR_SHARE),
      evidence: [
        ...signs.map(({ witness, text }) => `${witness.name}: ${text}`),
        ...(slow.some(hasLogged) && others.length > 0
          ? [`${namesText(others)} logged no slow fsync`]
          : []),
      ],
      next: stepsFor(scene, slow),
    },
  ];
};

/** Whether a member's syncs were measured, and were as fast as on a sound disk. */
export function hadFastDisk(witness: Witness): boolean {
  const { span, during } = witness;
  if (unsyncedSince(witness) !== undefined) return false;
  // With --unsafe-no-fsync there are commits, but no fsyncs.
  const hadFastFsyncs =
    span.increase('fsyncSeconds') <= SIGNALS.fsync.floor * span.increase('fsyncs');
  return hadFastFsyncs && during.commit < SIGNALS.commit.floor && !(during.stalls > 0);
}

function loggedStalls(scene: Scene, witness: Witness): Sign[] {
  const fsyncs = measureOf(witness.tally, 'fsync');
  if (fsyncs.count === 0) return [];
  const text = `${many(fsyncs.count, 'WAL fsync')} took ${rangeText(fsyncs)}`;
  const wasRunning = measureOf(witness.tally, 'fsyncWhileRunning').count > 0;
  return [{ witness, text, share: shareOf(scene, fsyncs.total), wasRunning }];
}

function slowFsyncs(scene: Scene, witness: Witness): Sign[] {
  const { span, during, live, tally } = witness;
  if (measureOf(tally, 'fsync').count > 0 && witness.source !== 'sample') return [];
  const wasRunning =
    live === undefined
      ? during.scrape - either(witness.before.scrape, 0) < SIGNALS.scrape.floor
      : pausesOf(live).length === 0;
  const text = `${many(span.increase('fsyncs'), 'WAL fsync')} took ${durationText(1000 * during.fsync)} on average${whenText(witness)}`;
  const share = addedShare(scene, witness, 'fsync');
  if (hasSlowSyncs(span)) return [{ witness, text, share: 1, wasRunning }];
  // A few long syncs may come from a process that had to wait for a CPU to stop the clock.
  if (share >= MAJOR_SHARE && wasRunning && wasIdle(scene, witness))
    return [{ witness, text, share, wasRunning }];
  const stalls = stalledFsyncsIn(span);
  if (!(stalls > 0)) return [];
  const seconds = Math.max(
    stalledSecondsIn(span),
    sum(witness.intervals.map((each) => either(stalledSecondsIn(each), 0))),
  );
  const counted = `${many(stalls, 'WAL fsync')} took over 1 s${whenText(witness)}, at least ${durationText(1000 * seconds)} in all`;
  return [
    { witness, text: counted, share: measuredShare(scene, witness, seconds), wasRunning: false },
  ];
}

function slowCommits(scene: Scene, witness: Witness): Sign[] {
  const { span, during } = witness;
  const share = addedShare(scene, witness, 'commit');
  if (!(share >= MAJOR_SHARE && wasIdle(scene, witness))) return [];
  const text = `${many(span.increase('commits'), 'database commit')} took ${durationText(1000 * during.commit)} on average${whenText(witness)}`;
  return [{ witness, text, share, wasRunning: false }];
}

/** Returns the part of the slow time by which the syncs took longer than usual. */
function addedShare(scene: Scene, witness: Witness, id: 'fsync' | 'commit'): number {
  const { span, during, before } = witness;
  const usual = either(before[id], SIGNALS[id].floor);
  if (during[id] < Math.max(CHANGE_FACTOR * usual, SIGNALS[id].floor)) return 0;
  return measuredShare(scene, witness, (during[id] - usual) * span.increase(`${id}s`));
}

function stepsFor({ facts }: Scene, slow: readonly Witness[]): Step[] {
  const steps: Step[] = [];
  if (slow.some(({ live }) => live !== undefined && live.status?.leaderId === live.memberId)) {
    const slowIds = slow.flatMap(({ memberId }) => memberId ?? []);
    steps.push(...moveLeaderSteps(facts, slowIds));
  }
  if (slow.some(({ events }) => events.some(({ kind }) => kind === 'snapshot'))) {
    steps.push({ text: "If that snapshot is saved to etcd's disk, save it to another one" });
  }
  if (slow.length > 1) steps.push({ text: 'Check whether these members share a host or storage' });
  if (slow.some(({ live }) => live !== undefined)) {
    steps.push({ text: 'Check on that machine how busy the disk is', command: 'iostat -x 1 5' });
  }
  return [
    ...steps,
    {
      text: 'Find what else used the disk, and whether the volume reached its IOPS limit. Give etcd an SSD of its own',
    },
  ];
}
