/** Finds a surge of the clients' load behind an incident, by the members' counters. */

import { CHANGE_FACTOR } from '../../series/baseline.js';
import { sum } from '../../series/numbers.js';
import { either, SIGNALS, type SignalId } from '../../series/signals.js';
import type { Operation } from '../../slowness-facts.js';
import { dominantPrefix, writtenText } from '../../write-facts.js';
import { byCost, merged } from '../digest/tally.js';
import { hasSlowSyncs } from '../evidence/symptoms.js';
import {
  type Detector,
  type Explanation,
  isExplained,
  MAJOR_SHARE,
  measuredShare,
  type Scene,
  surgeOf,
  type Witness,
  wasBusy,
} from './scene.js';
import { countedShapeText, namesText, valueText, whenText } from './wording.js';

interface Load extends Pick<Explanation, 'id'> {
  /** The rate that takes a good part of a core, or of what one member can apply. */
  readonly perSecond: number;
  /** Whether the surge is this kind of load, and has had its effect. */
  readonly holds: (scene: Scene, witness: Witness) => boolean;
  readonly subject: string;
  readonly advice: string;
  /** The requests in a log that may be its own. */
  readonly operations?: readonly Operation[];
}

/** From this mean size on, it is the size of requests that costs, and not their number. */
const LARGE_BYTES = 32_000;
/** With this many events for each write, it is the watchers that cost, and not the writes. */
const FAN_OUT = 20;
/** Deleting this many keys takes a loaded member a quarter of its time. */
const MANY_DELETES_PER_SECOND = 5000;
const USUAL_COMMITS_PER_SECOND = 10;
const SNAPSHOT_PART_BYTES = 32 * 1024;

/** The more specific kinds come first, since one surge raises several signals. */
export const LOADS = {
  logins: {
    id: 'expensive-requests',
    perSecond: 5,
    holds: wasBusy,
    subject: 'Many password logins',
    advice:
      'Each login computes a bcrypt hash. Make the clients keep their connections and tokens, or use client certificates',
  },
  expiredLeases: {
    id: 'large-lease',
    perSecond: 5,
    holds: haveExpiriesCostTime,
    subject: 'Many leases that expired at once',
    advice:
      'Find the clients that stopped renewing their leases. Vary the TTLs of leases that are granted together',
  },
  events: {
    id: 'runaway-watcher',
    perSecond: 10_000,
    holds: (scene, witness) => wasBusy(scene, witness) && hasFanOut(witness),
    subject: 'Events for very many watchers',
    advice:
      'Each change is sent to every watcher of its key. Find the clients that watch the same keys, and make them share a watch, or put a gRPC proxy in between',
  },
  receivedBytes: {
    id: 'expensive-requests',
    perSecond: 5e6,
    holds: (_, { during }) => during.receivedBytes >= LARGE_BYTES * during.writes,
    subject: 'Large writes',
    advice:
      'Keep values small: each write sends the whole value to every member, and to its disk twice',
    operations: ['write'],
  },
  sentBytes: {
    id: 'large-reads',
    perSecond: 10e6,
    holds: hasSentLargeReads,
    subject: 'Large reads',
    advice:
      "Make the client paginate, or read once and then watch. Under Kubernetes, the API server's audit log names it",
    operations: ['list'],
  },
  writes: {
    id: 'expensive-requests',
    perSecond: 1000,
    holds: wasBusy,
    subject: 'A flood of writes',
    advice: 'Find the client that writes so much, and limit its rate or concurrency',
    operations: ['write'],
  },
  reads: {
    id: 'expensive-requests',
    perSecond: 3000,
    holds: wasBusy,
    subject: 'A flood of reads',
    advice: 'Find the client that reads so often, and make it watch instead',
    operations: ['get', 'list', 'count'],
  },
  scans: {
    id: 'large-reads',
    perSecond: 0.5,
    // The time of a read includes its wait for a lock, so there must have been more reads too.
    holds: (scene, witness) =>
      wasBusy(scene, witness) && witness.during.reads >= CHANGE_FACTOR * witness.before.reads,
    subject: 'Reads that visit very many keys',
    advice:
      'etcd visits all keys of a range for each count or page. Delete those that are not needed, or read narrower ranges',
    operations: ['list', 'count'],
  },
} satisfies Partial<Record<SignalId, Load>>;

/** Each expiry deletes its keys and forces a commit. Leases also expire because of a stall. */
function haveExpiriesCostTime(scene: Scene, witness: Witness): boolean {
  const { span, during } = witness;
  if (during.stalls > 0 || hasSlowSyncs(span)) return false;
  const commitSeconds =
    during.commit * Math.min(span.increase('expiredLeases'), span.increase('commits'));
  return (
    surgeOf(scene, witness, 'deletes') >= MANY_DELETES_PER_SECOND ||
    (surgeOf(scene, witness, 'expiredLeases') >= USUAL_COMMITS_PER_SECOND &&
      measuredShare(scene, witness, commitSeconds) >= MAJOR_SHARE)
  );
}

/** One watcher that replays the history gets many events too, but in few messages. */
function hasFanOut({ span, during }: Witness): boolean {
  const changes = Math.max(during.puts + during.deletes, 1);
  return (
    during.events >= FAN_OUT * changes &&
    either(during.watchers, span.rate('watchMessages') / changes) >= FAN_OUT
  );
}

/** The bytes sent to clients include snapshots and watch events. */
function hasSentLargeReads({ witnesses }: Scene, { during }: Witness): boolean {
  const writtenBytes = sum(witnesses.map((each) => either(each.during.receivedBytes, 0)));
  // An event may have the previous value too.
  const eventBytes = (2 * during.events * writtenBytes) / Math.max(during.puts, 1);
  const readBytes = during.sentBytes - eventBytes - SNAPSHOT_PART_BYTES * during.snapshotParts;
  return readBytes >= Math.max(during.sentBytes / 2, LARGE_BYTES * during.reads);
}

export const surgeOfLoad: Detector = (scene, found) => {
  const surges: Explanation[] = [];
  for (const [signal, load] of Object.entries(LOADS) as [SignalId, Load][]) {
    const members = scene.witnesses.filter(
      (witness) =>
        !isExplained(witness, [...found, ...surges]) &&
        surgeOf(scene, witness, signal) >= load.perSecond &&
        load.holds(scene, witness),
    );
    if (members.length === 0) continue;
    const { shapes } = merged(members.map(({ tally }) => tally));
    const worst = byCost(shapes).find(({ operation }) => load.operations?.includes(operation));
    surges.push({
      id: load.id,
      title: `${load.subject} loaded ${namesText(members)}`,
      confidence: 'likely',
      at: members,
      evidence: [
        ...members.map((witness) => evidenceOf(witness, signal)),
        ...(worst === undefined ? [] : [`the log has ${countedShapeText(worst)} that were slow`]),
        ...(load.operations?.includes('write') ? writerTexts(scene, signal) : []),
      ],
      next: [{ text: load.advice }],
    });
  }
  return surges;
};

/** Names the prefix with most of the latest writes, if they belong to the incident. */
function writerTexts({ facts: { recentWrites }, isOngoing }: Scene, signal: SignalId): string[] {
  const source =
    signal === 'writes'
      ? dominantPrefix(recentWrites, ({ puts, deletes }) => puts + deletes, recentWrites?.revisions)
      : dominantPrefix(recentWrites, ({ bytes }) => bytes);
  return isOngoing && source !== undefined ? [writtenText(recentWrites, source)] : [];
}

function evidenceOf(witness: Witness, signal: SignalId): string {
  const { name, during, before } = witness;
  const { label, unit } = SIGNALS[signal];
  const earlier = Number.isNaN(before[signal])
    ? ''
    : `, up from ${valueText(before[signal], unit)}`;
  return `${name}: ${valueText(during[signal], unit)} ${label}${whenText(witness)}${earlier}`;
}
