import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { isJoined } from '../abilities.js';
import { requireLastChanges } from '../completeness.js';
import type { KeySource, TimesRequest } from '../source.js';
import { type SourceState, stateOf } from '../source-diff.js';
import { type RevisionChoice, RevisionChooser } from './choose-revision.js';
import { type Moment, timeText } from './moment.js';

/*
 * The entry point for operations that take a time, such as `ls --time` or `revert --since`.
 * `choose-revision.ts` finds the revision; this file also tells the user when that revision is an
 * estimate, or when a clock is wrong.
 */

/**
 * The state of the keys that the user has asked for, by a revision or a time. It has two parts:
 * `state` is needed to open the source, and `moment` can be turned into a revision only once the
 * source is open.
 */
export interface WantedState {
  /** What `openSource` needs to know, for example to choose among backups. */
  readonly state: RecoveryTarget;
  /**
   * The time to look up in the open source. Not set if the time is only used to choose a backup.
   */
  readonly moment?: Moment | undefined;
}

export interface TimeOptions extends TimesRequest {
  /** Receives lines for the user: which times are estimates, and what is wrong with the clocks. */
  readonly onNotice?: ((line: string) => void) | undefined;
  /**
   * Gets the estimates in place of `onNotice`, for a caller that finds out whether they matter.
   * @param flag the end of a period that was estimated; undefined for the time of a state
   */
  readonly onEstimate?: ((choice: RevisionChoice, flag?: string) => void) | undefined;
  /** Whether the caller also reads another state of the source, which may be a later one. */
  readonly readsLater?: boolean | undefined;
  /**
   * Whether the caller changes keys. The user is then told the revision even if it is exact, and a
   * state that may be out of date is refused.
   */
  readonly writes?: boolean | undefined;
}

/**
 * Returns the chosen state of an open source.
 * @throws ToolError
 */
export async function chosenStateOf(
  source: KeySource,
  { state, moment }: WantedState,
  options: TimeOptions,
): Promise<SourceState> {
  if (moment === undefined) {
    if (options.writes && state.revision === undefined) await requireLastChanges(source);
    return stateOf(source, state.revision);
  }
  const times = await TimeReport.of(source, options, moment);
  if (options.writes) await requireLastChanges(source, times.chooser.around(moment).high);
  return stateOf(source, await times.actualState(source, moment));
}

/**
 * Returns the revision that the user has chosen. Returns undefined if the user wants the current
 * state, which saves a request to the cluster.
 * @throws ToolError
 */
export async function pastRevision(
  source: KeySource,
  wanted: WantedState,
  options: TimeOptions,
): Promise<number | undefined> {
  if (wanted.state.revision === undefined && wanted.moment === undefined) return undefined;
  return (await chosenStateOf(source, wanted, options)).revision;
}

/** Returns the first revision that may have been made after the time of `--since`, or else 0. */
export async function firstRevision(
  source: KeySource,
  since: Moment | undefined,
  options: TimeOptions,
): Promise<number> {
  if (since === undefined) return 0;
  return (await TimeReport.of(source, options, since)).around(since, '--since').low + 1;
}

/** Turns times into revisions, and tells the user what is uncertain about them. */
export class TimeReport {
  readonly chooser: RevisionChooser;
  readonly #options: TimeOptions;
  /** The lines that the user has been given, so that none is repeated. */
  readonly #told = new Set<string>();

  private constructor(chooser: RevisionChooser, options: TimeOptions) {
    this.chooser = chooser;
    this.#options = options;
  }

  /** @param moments the times that will be asked for */
  static async of(
    source: KeySource,
    options: TimeOptions,
    ...moments: readonly (Moment | undefined)[]
  ): Promise<TimeReport> {
    return new TimeReport(await RevisionChooser.of(source, options, ...moments), options);
  }

  /** Returns the last revision that was certainly made by a time. @throws ToolError */
  state(moment: Moment): number {
    const choice = this.#choose(() => this.chooser.state(moment));
    const { millis, low, estimate } = choice;
    const chosen = `revision ${low} for ${timeText(millis)}`;
    if (estimate !== undefined) this.#tellEstimate(`taking ${chosen}`, choice);
    else if (this.#options.writes) this.#tell(`Taking ${chosen}`);
    return low;
  }

  /**
   * Like {@link state}, for a caller that presents the keys as those of that time. If the cluster
   * was then on a timeline that a restore has left, they are not.
   * @throws ToolError
   */
  async actualState(source: KeySource, moment: Moment): Promise<number> {
    const revision = this.state(moment);
    if (isJoined(source)) await source.requireNotDropped(moment.millis, revision);
    if (!this.#options.readsLater) await source.endAt?.(this.chooser.around(moment).high);
    return revision;
  }

  /**
   * Returns the revisions that may have been current at the start or the end of a period. The
   * caller lists all revisions that may lie within the period, and the user is told so.
   * @param flag the flag that named the time, for the message
   */
  around(moment: Moment, flag: string): RevisionChoice {
    const choice = this.#choose(() => this.chooser.around(moment));
    const { millis, estimate } = choice;
    if (estimate !== undefined)
      this.#tellEstimate(`${flag} ${timeText(millis)} includes what is in doubt`, choice, flag);
    return choice;
  }

  tellNotes(): void {
    for (const note of this.chooser.notes) this.#tell(`Warning: ${note}`);
  }

  /** Makes a choice, and passes on the notes about the clocks even if the choice is refused. */
  #choose(choose: () => RevisionChoice): RevisionChoice {
    try {
      return choose();
    } finally {
      this.tellNotes();
    }
  }

  #tellEstimate(consequence: string, choice: RevisionChoice, flag?: string): void {
    const { onEstimate } = this.#options;
    if (onEstimate === undefined) this.#tell(`Estimate: ${consequence}; ${choice.estimate}`);
    else onEstimate(choice, flag);
  }

  #tell(line: string): void {
    if (!this.#told.has(line)) this.#options.onNotice?.(line);
    this.#told.add(line);
  }
}
