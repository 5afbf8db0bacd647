import { isDeepStrictEqual } from 'node:util';
import { durationText } from '../../../base/period.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { EXACT_MILLIS } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { isExtensible, isJoined } from '../abilities.js';
import type { KeySource, TimesRequest } from '../source.js';
import { type Chronology, isExact, type TimeBounds } from './chronology.js';
import { type Moment, timeText } from './moment.js';
import { readChronology } from './read-chronology.js';

/*
 * Turns a time that the user has named (`--time`, `--since`, `--until`) into a revision. The times
 * of revisions are often only estimates (`chronology.ts`), so the answer is a range of revisions.
 * A listing can include the whole range. A command that reads or restores one state needs a single
 * revision, and is refused if the estimate is too rough.
 */

/** How far the chosen state may be from the time that the user has named, in ms. */
const MAX_ESTIMATE_ERROR_MILLIS = 60_000;
/** The user is told if the cluster's clock differs from this machine's by more than this, in ms. */
const MAX_SKEW_MILLIS = 5000;

/** What is known about the revision that was current at a time. */
export interface RevisionChoice {
  /** The time that was asked for, in ms since 1970. */
  readonly millis: number;
  /** The last revision that was certainly made by that time; 0 if none is known to be that old. */
  readonly low: number;
  /** The last revision that may have been made by that time. */
  readonly high: number;
  /** If `low` and `high` differ, a sentence about when the revisions between them were made. */
  readonly estimate: string | undefined;
}

/** Returns the bounds of a time in words. */
export function boundsText(bounds: TimeBounds): string {
  const { notBefore, notAfter } = bounds;
  if (bounds.isDoubtful) return `${boundsText({ notBefore, notAfter })} (doubtful)`;
  const start = notBefore === undefined ? undefined : timeText(notBefore);
  const end = notAfter === undefined ? undefined : timeText(Math.ceil(notAfter / 1000) * 1000);
  if (start === undefined) return end === undefined ? 'at an unknown time' : `before ${end}`;
  if (isExact(bounds)) return `at ${start}`;
  return end === undefined ? `after ${start}` : `between ${start} and ${end}`;
}

/** What the messages of a {@link RevisionChooser} say. */
interface Wording {
  /** The word for a revision. A chronology of a log's entries uses "log position". */
  readonly unit: string;
  readonly noTimesHint: string;
}

/**
 * Returns the advice for a source without times.
 * @param naming how the command at hand is given backups
 */
export function noTimesHint(naming: string): string {
  return `etcd keeps none; "etcdkit backup follow" records them from then on, as does a member that runs etcdkit. Name its backups ${naming}. "etcdkit history --fields" lists the changes by revision`;
}

const OF_CLUSTER: Wording = {
  unit: 'revision',
  noTimesHint: noTimesHint('with --from, or once with "etcdkit context set --backups"'),
};
/** A context adds its backups only to its cluster, and not to files that the user has named. */
const OF_FILES: Wording = { ...OF_CLUSTER, noTimesHint: noTimesHint('with a further --from') };

/** Finds the revisions of the times that a user names, in one source. */
export class RevisionChooser {
  readonly chronology: Chronology;
  /** What the user should know about the clocks. Each choice of a revision may add a note. */
  readonly notes = new Set<string>();
  readonly #name: string;
  readonly #unit: string;
  readonly #noTimesHint: string;
  readonly #compacted: number;
  /** How far the cluster's clock is ahead of this machine's; 0 if the difference is small. */
  readonly #skewMillis: number;

  /** @param compacted the oldest revision that can be read */
  constructor(
    name: string,
    chronology: Chronology,
    compacted: number,
    wording: Wording = OF_CLUSTER,
  ) {
    this.#unit = wording.unit;
    this.#noTimesHint = wording.noTimesHint;
    this.chronology = chronology;
    this.#name = name;
    this.#compacted = compacted;
    const skew = chronology.clockOffsetMillis;
    this.#skewMillis = Math.abs(skew) > MAX_SKEW_MILLIS ? skew : 0;
    for (const note of chronology.notes) this.notes.add(note);
    if (this.#skewMillis === 0) return;
    const how = `${durationText(Math.abs(skew))} ${skew > 0 ? 'ahead of' : 'behind'}`;
    this.notes.add(`the clock of ${name} is ${how} this machine's; times are by that clock`);
  }

  /**
   * @param moments the times that will be asked for. If the cluster has compacted the revision of
   *   one of them, the source is first extended back to that revision, as far as logs and backups
   *   reach.
   */
  static async of(
    source: KeySource,
    how: TimesRequest,
    ...moments: readonly (Moment | undefined)[]
  ): Promise<RevisionChooser> {
    const request = { ...how, moments: moments.flatMap((moment) => moment?.millis ?? []) };
    let chronology = await readChronology(source, request);
    let revisions = await source.revisions();
    if (request.moments.length > 0 && isExtensible(source)) {
      const before = revisions;
      const restoreCount = (): number => (isJoined(source) ? source.restores().length : 0);
      const restoresBefore = restoreCount();
      await source.extend(chronology.revisionsAt(Math.min(...request.moments)).low);
      revisions = await source.revisions();
      const hasMore =
        revisions.compacted < before.compacted ||
        !isDeepStrictEqual(revisions.gaps, before.gaps) ||
        restoreCount() > restoresBefore;
      if (hasMore) chronology = await readChronology(source, request);
    }
    const { compacted } = revisions;
    const wording = source.kind === 'cluster' ? OF_CLUSTER : OF_FILES;
    return new RevisionChooser(source.name, chronology, compacted, wording);
  }

  /**
   * Returns the range of revisions that may have been current at a time, however wide it is.
   * @throws ToolError if the source has no times, or the time is in the future
   */
  around(moment: Moment): RevisionChoice {
    const { chronology } = this;
    // An age such as "10m" is counted back from the present time on the cluster's clock.
    const millis = moment.millis + (moment.ageMillis === undefined ? 0 : this.#skewMillis);
    const now = nodeClock.wallMillis() + this.#skewMillis;
    if (millis > now + EXACT_MILLIS) {
      throw new ToolError('invalid-argument', `${timeText(millis)} is in the future`, {
        hint: `it is now ${timeText(now)}; for another day, include the date`,
      });
    }
    const found = chronology.revisionsAt(millis);
    // Revision 1 is the empty store, which is older than any time.
    const low = Math.max(found.low, Math.min(1, found.high));
    const { high } = found;
    if (low < high && chronology.evidence.length === 0) throw this.#noTimesError();
    if (chronology.hasContradictedTime(low + 1)) this.notes.add(this.#clockSetBackText());
    if (low >= high) return { millis, low, high, estimate: undefined };
    const which =
      low + 1 === high ? `${this.#unit} ${high} was` : `${this.#unit}s ${low + 1} to ${high} were`;
    const made = `${which} made ${boundsText(chronology.certainBoundsOf(low + 1, high))}`;
    const estimate = `${made}, by ${chronology.evidence.join(' and ')}`;
    return { millis, low, high, estimate };
  }

  /**
   * Like {@link around}, for a caller that reads or restores the keys as they were at a time. The
   * caller uses the revision `low`.
   * @throws ToolError also if that revision is compacted, or the estimate is too rough
   */
  state(moment: Moment): RevisionChoice {
    const choice = this.around(moment);
    const { millis, low, high, estimate } = choice;
    const [compacted, time] = [this.#compacted, timeText(millis)];
    if (low < compacted) {
      const { notAfter } = this.chronology.boundsOf(compacted);
      const from = notAfter && `, and times from ${timeText(notAfter + 999)} on can be read`;
      throw new ToolError('failed', `${this.#name}: the keys of ${time} are compacted`, {
        hint: `the oldest revision is ${compacted}${from ?? ''}; a backup or the member's data directory may have older ones`,
      });
    }
    const hint = '"etcdkit history --fields" lists the changes; name a revision instead of a time';
    const { notBefore = 0, notAfter = Number.POSITIVE_INFINITY } = this.chronology.certainBoundsOf(
      low + 1,
      high,
    );
    // The newest revisions of a source often have no upper bound, because nothing was recorded
    // after them. So if the range reaches the last revision, only the distance to its lower bound
    // counts as the error.
    const end = high === this.chronology.current ? millis : notAfter;
    const errorMillis = Math.max(millis - notBefore, end - millis);
    if (low >= high || errorMillis <= MAX_ESTIMATE_ERROR_MILLIS) return choice;
    const message = this.chronology.hasContradictedTime(low + 1, high)
      ? `${time} is ambiguous: ${this.#clockSetBackText()}; it may mean any ${this.#unit} from ${low} to ${high}`
      : `${this.#name}: the revision of ${time} is not known: ${estimate}`;
    throw new ToolError('failed', message, { hint });
  }

  #clockSetBackText(): string {
    return `the clock was set back before ${this.#unit} ${this.chronology.setBackAt}, so the times before or after it are wrong`;
  }

  #noTimesError(): ToolError {
    const reasons = this.chronology.notes.map((note) => `: ${note}`).join('');
    return new ToolError('failed', `${this.#name} has no times for its ${this.#unit}s${reasons}`, {
      hint: this.#noTimesHint,
    });
  }
}
