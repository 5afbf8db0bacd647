/** Finds a defragmentation, a compaction or a snapshot behind an incident. */

import { many } from '../../../../base/counted.js';
import { humanizeBytes } from '../../../../base/go-format.js';
import { durationText } from '../../../../base/period.js';
import { sum } from '../../series/numbers.js';
import { overlapOf } from '../../series/runs.js';
import { either } from '../../series/signals.js';
import type { MemberEvent } from '../../slowness-facts.js';
import { STALL_MILLIS } from '../digest/severity.js';
import { longestRequestIn, measureOf } from '../digest/tally.js';
import {
  type Detector,
  MAJOR_SHARE,
  MINOR_SHARE,
  measuredShare,
  type Scene,
  shareOf,
  type Witness,
} from './scene.js';
import { clockText, namesText, rangeText, whenText } from './wording.js';

const MAX_NAMED_EVENTS = 5;
/** Work that does not block is a cause if the slowness began and ended with it, to this degree. */
const COINCIDENT_SHARE = 0.6;

interface Sign {
  readonly witness: Witness;
  readonly text: string;
  readonly share: number;
}

export const defragmentation: Detector = (scene) => {
  const logged = scene.witnesses.flatMap((witness) => loggedBlocks(scene, witness));
  const signs =
    logged.length > 0
      ? logged
      : scene.witnesses.flatMap((witness) => measuredBlocks(scene, witness));
  if (signs.length === 0) return [];
  const members = [...new Set(signs.map(({ witness }) => witness))];
  return [
    {
      id: 'blocking-defrag',
      title: `A defragmentation blocked ${namesText(members)}`,
      confidence: logged.length > 0 ? 'certain' : 'likely',
      at: members,
      isMinor: sum(signs.map(({ share }) => share)) < MINOR_SHARE,
      evidence: signs.slice(0, MAX_NAMED_EVENTS).map(({ text }) => text),
      next: [
        {
          text: 'etcd serves nothing while it defragments. Do it at a quiet time, one member at a time, and only when it frees a lot of space',
        },
      ],
    },
  ];
};

function loggedBlocks(scene: Scene, witness: Witness): Sign[] {
  return witness.events.flatMap((event) => {
    const millis = overlapOf(scene, event);
    if (event.kind !== 'defragmentation' || millis < STALL_MILLIS / 2) return [];
    // If it blocks, some request waits for a good part of it.
    if (longestRequestIn(witness.tally) < Math.min(millis / 2, STALL_MILLIS)) return [];
    return { witness, text: eventText(witness, event), share: shareOf(scene, millis) };
  });
}

function measuredBlocks(scene: Scene, witness: Witness): Sign[] {
  const { name, span, live, hasLog } = witness;
  if (live?.metrics?.last.etcd_disk_defrag_inflight)
    return [{ witness, text: `${name} is defragmenting now`, share: 1 }];
  const seconds = span.increase('defragmentationSeconds');
  const share = measuredShare(scene, witness, seconds);
  if (!(share >= MAJOR_SHARE) || (hasLog && witness.source === 'totals')) return [];
  return [
    {
      witness,
      text: `${name} defragmented for ${durationText(1000 * seconds)}${whenText(witness)}`,
      share,
    },
  ];
}

export const compaction: Detector = (scene) => {
  const signs = scene.witnesses.flatMap((witness) => {
    const text = loggedCompactions(scene, witness) ?? measuredCompactions(scene, witness);
    return text === undefined ? [] : { witness, text };
  });
  if (signs.length === 0) return [];
  const members = signs.map(({ witness }) => witness);
  return [
    {
      id: 'slow-maintenance',
      title: `Compaction slowed ${namesText(members)}`,
      confidence: 'likely',
      at: members,
      evidence: signs.map(({ witness, text }) => `${witness.name}: ${text}`),
      next: [
        {
          text: 'Requests wait for each batch of a compaction. Lower --compaction-batch-limit (before etcd 3.6, --experimental-compaction-batch-limit), or compact more often',
        },
      ],
    },
  ];
};

function loggedCompactions(scene: Scene, { tally }: Witness): string | undefined {
  const compactions = measureOf(tally, 'compaction');
  const slowMillis = measureOf(tally, 'slowInCompaction').total;
  const share = shareOf(scene, slowMillis);
  // A short stall falls into a long compaction by chance.
  if (share < COINCIDENT_SHARE || slowMillis < MAJOR_SHARE * compactions.total) return undefined;
  return `${Math.round(100 * share)}% of the slow time fell into ${many(compactions.count, 'compaction')} of ${rangeText(compactions)}`;
}

function measuredCompactions(scene: Scene, witness: Witness): string | undefined {
  const { span, source, during, before } = witness;
  const seconds = (during.compaction - either(before.compaction, 0)) * span.seconds;
  if (source === 'totals' || !(measuredShare(scene, witness, seconds) >= COINCIDENT_SHARE))
    return undefined;
  return `compactions held the database for ${durationText(1000 * seconds)}${whenText(witness)}`;
}

export const snapshot: Detector = (scene, found) => {
  const coincides = (event: MemberEvent): boolean =>
    event.kind === 'snapshot' &&
    overlapOf(scene, event) >=
      COINCIDENT_SHARE * Math.max(scene.end - scene.start, event.end - event.start);
  const members = scene.witnesses.filter(({ events }) => events.some(coincides));
  // Beside another cause, the snapshot is named among the things that happened meanwhile.
  if (members.length === 0 || found.some(({ isMinor }) => !isMinor)) return [];
  return [
    {
      id: 'slow-maintenance',
      title: `A snapshot slowed ${namesText(members)}`,
      confidence: 'likely',
      at: members,
      evidence: members.flatMap((each) =>
        each.events
          .filter(coincides)
          .slice(0, 1)
          .map((event) => eventText(each, event)),
      ),
      next: [
        { text: 'Take snapshots from a follower, and save them to a disk that etcd does not use' },
      ],
    },
  ];
};

function eventText({ name }: Witness, { kind, start, end, bytes, client }: MemberEvent): string {
  const size = bytes ? `, ${kind === 'snapshot' ? 'sent' : 'freed'} ${humanizeBytes(bytes)}` : '';
  const caller = client === undefined ? '' : `; requested by ${client}`;
  return `${name}: the ${kind} began at ${clockText(start)}${size} and took ${durationText(end - start)}${caller}`;
}
