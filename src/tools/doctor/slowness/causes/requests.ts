/**
 * Finds the requests that caused an incident, among the many that a log has because they waited.
 * A request is blamed for no more time than its size accounts for.
 */

import { many } from '../../../../base/counted.js';
import { humanizeBytes } from '../../../../base/go-format.js';
import { durationText } from '../../../../base/period.js';
import { sum } from '../../series/numbers.js';
import { either } from '../../series/signals.js';
import type { RequestShape } from '../../slowness-facts.js';
import type { Step } from '../../verdict.js';
import { byCost, merged } from '../digest/tally.js';
import { LOADS } from './load.js';
import {
  type Detector,
  type Explanation,
  MAJOR_SHARE,
  type Scene,
  shareOf,
  type Witness,
} from './scene.js';
import { countedShapeText, namesText, rangeText, resourceOf, shapeText } from './wording.js';

/** Even a loaded member does this much per ms. Time beyond that was spent waiting. */
const SLOWEST_PACE = { bytes: 10_000, readKeys: 20, countedKeys: 2000, deletedKeys: 20 };
/** A bcrypt hash at etcd's default cost. */
const LOGIN_MILLIS = 60;
/** Such lists do harm beyond their own time: the member holds several copies, and must send them. */
const HUGE_LISTS = { bytes: 10e6, count: 3, share: 0.05 };
const MAX_NAMED_SHAPES = 3;

/** Returns the time that large reads took themselves. */
function readingMillis(shape: RequestShape): number {
  const { operation, isHeavy, durations, waitMillis, bytes, maxKeys } = shape;
  if (operation !== 'list' || !isHeavy) return 0;
  const plausible =
    bytes / SLOWEST_PACE.bytes + (durations.count * maxKeys) / SLOWEST_PACE.readKeys;
  return Math.min(durations.total - waitMillis, plausible);
}

export const largeLists: Detector = (scene) => {
  const { shapes, members } = select(scene, (shape) => readingMillis(shape) > 0);
  const [worst] = shapes;
  if (worst === undefined) return [];
  const ownMillis = sum(shapes.map(readingMillis));
  const share = shareOf(scene, ownMillis);
  const isHuge = worst.bytes / worst.durations.count >= HUGE_LISTS.bytes;
  const isHabit = isHuge && worst.durations.count >= HUGE_LISTS.count;
  if (share < (isHabit ? HUGE_LISTS.share : MAJOR_SHARE)) return [];
  const didWork = ownMillis >= sum(shapes.map(({ durations }) => durations.total)) / 2;
  return [
    {
      id: 'large-reads',
      title: `Large ${shapeText(worst)} loaded ${namesText(members)}`,
      confidence: isHuge && didWork && share >= MAJOR_SHARE ? 'certain' : 'likely',
      at: members,
      isMinor: share < MAJOR_SHARE,
      evidence: shapes.slice(0, MAX_NAMED_SHAPES).map(evidenceOf),
      next: readSteps(worst),
    },
  ];
};

/** A kind of request, and the most time that such requests can have taken by themselves. */
interface CostlyRequest extends Pick<Explanation, 'id'> {
  readonly ownMillis: (shape: RequestShape, witness: Witness) => number;
  readonly title: (requests: string, members: string) => string;
  readonly advice: string;
}

const COSTLY_REQUESTS: readonly CostlyRequest[] = [
  {
    id: 'large-reads',
    ownMillis: ({ operation, isHeavy, durations, rangeKeys }) =>
      !isHeavy && (operation === 'count' || operation === 'list')
        ? (durations.count * rangeKeys) / SLOWEST_PACE.countedKeys
        : 0,
    title: (requests, members) => `The ${requests} visited very many keys on ${members}`,
    advice: LOADS.scans.advice,
  },
  {
    id: 'expensive-requests',
    ownMillis: (shape, witness) =>
      shape.operation === 'delete' ? deletingMillis(shape, witness) : 0,
    title: (requests, members) => `The ${requests} held up ${members}`,
    advice: 'Delete large ranges in batches of a few thousand keys',
  },
  {
    id: 'large-lease',
    ownMillis: (shape, witness) =>
      shape.operation === 'revoke' ? deletingMillis(shape, witness) : 0,
    title: (_, members) => `Leases with very many keys ended, and held up ${members}`,
    advice:
      'All keys of a lease are deleted in one step. Spread them over more leases, which end at different times',
  },
  {
    id: 'expensive-requests',
    ownMillis: ({ operation, isHeavy, bytes }) =>
      operation === 'write' && isHeavy ? bytes / SLOWEST_PACE.bytes : 0,
    title: (requests, members) => `Large ${requests} loaded ${members}`,
    advice: LOADS.receivedBytes.advice,
  },
  {
    id: 'expensive-requests',
    ownMillis: ({ operation, durations }) =>
      operation === 'authenticate' ? LOGIN_MILLIS * durations.count : 0,
    title: (requests, members) => `Many ${requests} loaded ${members}`,
    advice: LOADS.logins.advice,
  },
];

/** Any deletion waits for a commit. No line has the number of a lease's keys, but the metrics do. */
function deletingMillis({ rangeKeys }: RequestShape, { span, during, before }: Witness): number {
  const counted = (during.deletes - either(before.deletes, 0)) * span.seconds;
  return Math.max(rangeKeys, either(counted, 0)) / SLOWEST_PACE.deletedKeys;
}

export const costlyRequests: Detector = (scene) =>
  COSTLY_REQUESTS.flatMap(({ id, ownMillis, title, advice }): Explanation[] => {
    const { shapes, members } = select(scene, (shape, witness) => {
      const millis = Math.min(ownMillis(shape, witness), shape.durations.total - shape.waitMillis);
      return shareOf(scene, millis) >= MAJOR_SHARE;
    });
    const [all] = shapes;
    if (all === undefined) return [];
    // Every member applies the same deletions, so those of one are all there are.
    const isDeletion = all.operation === 'delete' || all.operation === 'revoke';
    const own = members[0]?.tally.shapes.filter(({ operation }) => operation === all.operation);
    const [worst = all] = isDeletion ? byCost(own ?? []) : [];
    return [
      {
        id,
        title: title(shapeText(worst), namesText(members)),
        confidence: 'likely',
        at: members,
        evidence: [evidenceOf(worst)],
        next: [{ text: advice }],
      },
    ];
  });

/** Returns the chosen shapes, added up over the members and the costliest first, and who had them. */
function select(
  { witnesses }: Scene,
  isChosen: (shape: RequestShape, witness: Witness) => boolean,
): { readonly shapes: RequestShape[]; readonly members: Witness[] } {
  const chosenOf = (witness: Witness) =>
    witness.tally.shapes.filter((each) => isChosen(each, witness));
  const members = witnesses.filter((witness) => chosenOf(witness).length > 0);
  const { shapes } = merged(members.map((each) => ({ ...each.tally, shapes: chosenOf(each) })));
  return { shapes: byCost(shapes), members };
}

function evidenceOf(shape: RequestShape): string {
  const { durations, bytes, first, last, clients, prefix } = shape;
  const maxKeys = Math.max(shape.maxKeys, shape.rangeKeys);
  const interval = (last - first) / Math.max(durations.count - 1, 1);
  const parts = [
    `${countedShapeText(shape)}${resourceOf(prefix) ? ` (${prefix})` : ''} took ${rangeText(durations)}`,
    bytes > 0 && `about ${humanizeBytes(Math.round(bytes / durations.count))} each`,
    maxKeys > 0 && `up to ${many(maxKeys, 'key')}`,
    durations.count > 4 && interval >= 5000 && `one every ${durationText(interval)} on average`,
    clients.length > 0 &&
      `from ${clients.length > 2 ? 'clients such as ' : ''}${clients.join(', ')}`,
  ];
  return parts.filter(Boolean).join(', ');
}

function readSteps({ prefix, isPaginated }: RequestShape): Step[] {
  const { resource } = resourceOf(prefix) ?? {};
  if (resource !== undefined) {
    return [
      {
        text: `The API server reads on behalf of its clients. Its audit log names the caller: look for the verb "list" on ${resource} at that time`,
      },
      {
        text: `Make that caller use an informer, or list with a ${isPaginated ? 'smaller ' : ''}limit`,
      },
    ];
  }
  const text = isPaginated
    ? 'Make the client read smaller pages, or read once and then watch'
    : 'Make the client paginate: set a limit, and continue after the last key';
  return [{ text }];
}
