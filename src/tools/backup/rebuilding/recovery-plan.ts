/**
 * Chooses the full backup and the segments from which a revision, a time or the latest state is
 * restored. It refuses rather than restore another state than the wanted one: if segments are
 * missing, or if it is not known on which side of a time a change was made.
 */

import { isoText, type Period } from '../../../base/period.js';
import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { ToolError } from '../../../base/tool-error.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import type { BackupStore } from '../../stores/store.js';
import { isDoubtful, withoutDoubtful } from '../doubt.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { type Manifest, mayBeOlder } from '../manifest.js';
import {
  type Chain,
  completeMillis,
  firstRevisionOf,
  furthestOf,
  revisionFlags,
} from '../segments/chain.js';
import type { Segment } from '../segments/segment.js';
import type { SegmentRecord, TimeRecord } from '../segments/segment-content.js';
import { SegmentReader } from '../segments/segment-store.js';
import { coveredTimes, spansOf } from '../spans.js';
import { timelinesOf, timelineWith } from '../timelines.js';

/** What to read to restore a state. */
export interface RecoveryPlan {
  readonly manifest: Manifest;
  /** The segments with the changes up to `revision`. */
  readonly segments: readonly Segment[];
  /**
   * May be lower than the full backup's revision, because a backup also contains earlier states.
   */
  readonly revision: number;
  /** See {@link Chain.timeline}. */
  readonly timeline?: number | undefined;
}

type Point = Pick<RecoveryPlan, 'revision' | 'timeline'>;

/** The backups do not contain the requested state. */
class RecoveryError extends ToolError {
  override readonly name = 'RecoveryError';

  /** @param hint what the user can restore instead */
  constructor(message: string, hint?: string) {
    super('failed', message, { hint });
  }
}

/**
 * Chooses the backup and the segments from which a state can be rebuilt. Doubtful backups count only
 * if the others lack the state, so the latest state is the latest sound one.
 * @param chains the backups of one cluster, oldest first
 * @param keys the user's decryption keys. If several backups have the state, one that these keys
 *   open is preferred
 * @throws RecoveryError, BackupDamage, BackupKeyError, StoreError
 */
export async function planRecovery(
  store: BackupStore,
  chains: readonly Chain[],
  state: RecoveryTarget,
  keys?: DecryptionKeys,
): Promise<RecoveryPlan> {
  const others = withoutDoubtful(chains);
  if (others.length < chains.length && others.some(({ restorable }) => restorable)) {
    try {
      return await planAmong(store, others, state, keys);
    } catch (error) {
      if (!(error instanceof RecoveryError)) throw error;
    }
  }
  return planAmong(store, chains, state, keys);
}

async function planAmong(
  store: BackupStore,
  chains: readonly Chain[],
  { revision, timeMillis }: RecoveryTarget,
  keys: DecryptionKeys | undefined,
): Promise<RecoveryPlan> {
  const trial = new KeyTrial(store, keys);
  if (revision !== undefined) return planRevision(chains, revision, trial);
  if (timeMillis !== undefined) return planTime(store, chains, timeMillis, keys);
  const history = timelinesOf(chains).at(-1)?.chains ?? [];
  const last = furthestOf(history)?.end.revision;
  if (last === undefined) throw new RecoveryError('there is no usable backup');
  const cut = history.findLast(({ stored }) => stored.some(({ end }) => end.revision > last));
  if (cut?.cutOff !== undefined) throw missingSegments(cut, cut.cutOff, last);
  return planRevision(history, last, trial);
}

/**
 * Returns the ways to restore a revision from the chains of one history, the best first. Doubtful ones
 * come later, and those that need a damaged or archived file last.
 */
export function plansFor(history: readonly Chain[], revision: number): RecoveryPlan[] {
  const sound = holdersOf(
    history.flatMap(({ restorable }) => restorable ?? []),
    revision,
  ).sort((a, b) => Number(isDoubtful(a)) - Number(isDoubtful(b)));
  const tried = new Set(sound.map(({ manifest }) => manifest));
  const others = holdersOf(history, revision).filter(({ manifest }) => !tried.has(manifest));
  return [...sound, ...others].map((chain) => planWith(chain, revision));
}

/**
 * Returns the chains that have a revision, the best first. Users and leases are restored from the
 * full backup, so the best is the last one made before that revision. Later backups follow, the
 * earliest first.
 */
function holdersOf(chains: readonly Chain[], revision: number): Chain[] {
  const all = chains.filter((at) => firstRevisionOf(at) <= revision && revision <= at.end.revision);
  return [
    ...all.filter(({ manifest }) => manifest.revision <= revision).reverse(),
    ...all.filter(({ manifest }) => manifest.revision > revision),
  ];
}

async function planRevision(
  chains: readonly Chain[],
  revision: number,
  trial: KeyTrial,
): Promise<RecoveryPlan> {
  const timelines = timelinesOf(chains);
  const [holder] = holdersOf(chains, revision);
  const history = holder && timelineWith(timelines, holder).chains;
  const plan = await trial.preferred(plansFor(history ?? [], revision), (each) => each.manifest);
  if (plan !== undefined) return plan;
  const cut = chains.findLast(
    ({ manifest, cutOff }) => manifest.revision <= revision && cutOff !== undefined,
  );
  if (cut?.cutOff !== undefined) throw missingSegments(cut, cut.cutOff, cut.end.revision);
  const known = spansOf(timelines, Number.POSITIVE_INFINITY).map(
    ({ fromRevision, toRevision, chains: [first] }) =>
      `${fromRevision} to ${toRevision}${first?.timeline ? ` on timeline ${first.timeline}` : ''}`,
  );
  throw new RecoveryError(
    `the backups do not have revision ${revision}`,
    known.length === 0 ? undefined : `they have the revisions ${known.join(', ')}`,
  );
}

function missingSegments(
  { end, timeline }: Chain,
  { firstRevision }: Segment,
  last: number,
): RecoveryError {
  return new RecoveryError(
    `the segments with the revisions ${end.revision + 1} to ${firstRevision - 1} are missing`,
    `${revisionFlags({ timeline }, last)} restores the ${last === end.revision ? 'state before them' : 'newest other state'}`,
  );
}

/** Returns the plan for a revision that the chain has. */
export function planWith(chain: Chain, revision: number): RecoveryPlan {
  const { manifest, timeline } = chain;
  if (revision <= manifest.revision) return { manifest, segments: [], revision, timeline };
  const last = chain.segments.findIndex(({ end }) => end.revision >= revision);
  return { manifest, segments: chain.segments.slice(0, last + 1), revision, timeline };
}

async function planTime(
  store: BackupStore,
  chains: readonly Chain[],
  timeMillis: number,
  keys: DecryptionKeys | undefined,
): Promise<RecoveryPlan> {
  const histories = timelinesOf(chains).map((timeline) => timeline.chains);
  const sound = histories.map((history) => history.flatMap(({ restorable }) => restorable ?? []));
  const pauseIn = ({ untimed }: Pick<Chain, 'untimed'>): Period | undefined =>
    untimed.find((each) => each.fromMillis < timeMillis && timeMillis < each.untilMillis);
  // Making a full backup takes time, during which the backup follower still extends the previous
  // one. The previous chain may then have later changes than the new backup's snapshot. In that
  // case the new backup is *overtaken*, and the previous chain is used.
  const isOvertaken = (chain: Chain, history: readonly Chain[]): boolean =>
    chain.untilMillis < timeMillis &&
    history.some(
      (other) =>
        other.segments.length > 0 &&
        other.end.revision > chain.end.revision &&
        other.untilMillis > chain.untilMillis &&
        completeMillis(other.manifest) <= timeMillis &&
        pauseIn(other) === undefined,
    );
  const covering = [...histories, ...sound].flatMap((history) =>
    coveredTimes(history).filter(
      ({ chain, fromMillis, untilMillis }) =>
        fromMillis <= timeMillis && timeMillis <= untilMillis && !isOvertaken(chain, history),
    ),
  );
  const timed = covering.filter((each) => pauseIn(each) === undefined);
  const found = await new KeyTrial(store, keys).preferred(
    (timed.length > 0 ? timed : covering).toReversed(),
    ({ chain }) => chain.manifest,
  );
  if (found !== undefined) {
    const { chain } = found;
    const reader = new SegmentReader(store, chain.manifest, keys);
    const revision = await revisionAt(reader, found, timeMillis);
    if (pauseIn(found) !== undefined)
      throw unknownTime(timeMillis, timeMillis, { ...chain, revision }, found.untimed);
    return planWith(chain, revision);
  }
  throw uncoveredTime(chains, timeMillis);
}

/**
 * Returns the error for a time that no chain covers, with the nearest state that can be restored.
 */
function uncoveredTime(chains: readonly Chain[], timeMillis: number): RecoveryError {
  const wanted = isoText(timeMillis);
  const earlier = chains
    .toSorted((a, b) => a.untilMillis - b.untilMillis)
    .findLast(({ untilMillis }) => untilMillis <= timeMillis);
  if (earlier !== undefined) {
    const { untilMillis, end } = earlier;
    const known = isoText(untilMillis);
    return new RecoveryError(
      `the backups do not have the changes between ${known} and ${wanted}`,
      `${revisionFlags(earlier, end.revision)} restores the state of ${known}`,
    );
  }
  const [first] = chains;
  if (first && mayBeOlder(first.manifest)) {
    return new RecoveryError(
      `no backup is known to be as old as ${wanted}`,
      `the first one has the time of its file, ${first.manifest.startedAt}, and may be older`,
    );
  }
  return new RecoveryError(
    `no backup was complete at ${wanted}`,
    first && `the first one was complete at ${isoText(completeMillis(first.manifest))}`,
  );
}

/**
 * Returns the revision that was current at `timeMillis`. The names of the segments tell up to which
 * revision all changes are earlier. Only the segments after that are read.
 */
async function revisionAt(
  reader: SegmentReader,
  {
    chain: { manifest, segments, timeline },
    untimed,
  }: { chain: Chain; untimed: readonly Period[] },
  timeMillis: number,
): Promise<number> {
  const isBefore = ({ isBehind, untilMillis }: Segment) => !isBehind && untilMillis <= timeMillis;
  const isAfter = ({ isBehind, untilMillis }: Segment) => !isBehind && untilMillis > timeMillis;
  const lastBefore = segments.findLastIndex(isBefore);
  const start = segments[lastBefore]?.end.revision ?? manifest.revision;
  if (segments.slice(0, Math.max(0, lastBefore)).some(isAfter))
    throw clockJumped(timeMillis, { revision: start, timeline });
  if (segments[lastBefore]?.untilMillis === timeMillis) return start;
  const search = new TimeSearch(timeMillis, { revision: start, timeline }, untimed);
  for (const [index, segment] of segments.entries()) {
    if (index <= lastBefore) continue;
    for (const record of (await reader.read(segment)).records()) search.add(record);
    // If the clock was set back after this segment, later segments can cover the same time again.
    const isEarlier = (later: Segment) => later.untilMillis < segment.untilMillis;
    if (isAfter(segment) && !segments.slice(index + 1).some(isEarlier)) break;
  }
  return search.revision;
}

/** Finds the last change up to a time, among the records of consecutive segments. */
class TimeSearch {
  /** The last revision so far that was made no later than the wanted time. */
  revision: number;
  readonly #wantedMillis: number;
  readonly timeline: number | undefined;
  readonly #start: number;
  readonly #untimed: readonly Period[];
  /** The time of the changes that come next. */
  #time: TimeRecord | undefined;
  #hasPassedTime = false;

  /** @param start the changes up to this revision are known to be earlier than the wanted time */
  constructor(wantedMillis: number, start: Point, untimed: readonly Period[]) {
    this.#wantedMillis = wantedMillis;
    this.#start = start.revision;
    this.revision = start.revision;
    this.timeline = start.timeline;
    this.#untimed = untimed;
  }

  /** @throws RecoveryError if the times do not tell which revision was current */
  add(record: SegmentRecord): void {
    if (record.kind === 'time') this.#time = record;
    const time = this.#time;
    if (record.kind !== 'key' || time === undefined) return;
    const changed = mainRevisionOf(record.row[0]);
    if (changed <= this.#start) return;
    if (time.millis <= this.#wantedMillis) {
      if (this.#hasPassedTime) throw clockJumped(this.#wantedMillis, this);
      this.revision = changed;
      return;
    }
    // The first later change arrived after the wanted time, but may have been made before it.
    if (!this.#hasPassedTime && time.sinceMillis < this.#wantedMillis)
      throw unknownTime(this.#wantedMillis, time.millis, this, this.#untimed);
    this.#hasPassedTime = true;
  }
}

function clockJumped(timeMillis: number, point: Point): RecoveryError {
  return new RecoveryError(
    `the clock was set back while the changes around ${isoText(timeMillis)} were recorded`,
    `restore a revision instead, such as ${revisionFlags(point, point.revision)}`,
  );
}

/**
 * Returns the error for a time that lies in a period whose changes have no exact times.
 * @param earliestMillis the hint suggests the first time, from this one on, that is outside all
 *   such periods
 */
function unknownTime(
  timeMillis: number,
  earliestMillis: number,
  { revision, timeline }: Point,
  untimed: readonly Period[],
): RecoveryError {
  let knownMillis = earliestMillis;
  for (const { fromMillis, untilMillis } of untimed.toSorted(
    (a, b) => a.fromMillis - b.fromMillis,
  )) {
    if (fromMillis < knownMillis) knownMillis = Math.max(knownMillis, untilMillis);
  }
  return new RecoveryError(
    `it is unknown whether the changes after revision ${revision} were made before or after ${isoText(timeMillis)}`,
    `restore a revision instead (${revisionFlags({ timeline }, revision)} has none of them), or a time from ${isoText(knownMillis)} on`,
  );
}
