import type { RecoveryTarget } from '../../tools/backup/recovery-target.js';
import type { KeySource, TimesRequest } from '../../tools/sources/source.js';
import { type SourceState, stateOf } from '../../tools/sources/source-diff.js';
import type { RevisionChoice, RevisionChooser } from '../../tools/sources/time/choose-revision.js';
import { type Moment, timeText } from '../../tools/sources/time/moment.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import type { ChosenState } from './source-flags.js';

/** A state that the user has chosen, divided between opening a source and reading it. */
export interface WantedState {
  /** For `openSource`. */
  readonly state: RecoveryTarget;
  /** The time, unless it chooses among backups. */
  readonly moment?: Moment | undefined;
}

/** @param name the source; undefined for the cluster of `--endpoints` */
export async function wantedState(
  name: string | undefined,
  state: ChosenState,
): Promise<WantedState> {
  const { timeMillis: millis, ageMillis } = state;
  if (millis === undefined) return { state };
  if (name !== undefined) {
    const { hasManifests } = await import('../../tools/sources/open/stored-history.js');
    if (await hasManifests(name)) return { state };
  }
  return { state: {}, moment: { millis, ageMillis } };
}

export interface TimeContext extends TimesRequest {
  readonly terminal: Terminal;
  /** Whether the command writes, and so always says which revision it has chosen. */
  readonly writes?: boolean | undefined;
}

/**
 * Returns the chosen state of an open source, and says on stderr if a time is an estimate.
 * @throws ToolError
 */
export async function stateAt(
  source: KeySource,
  { state, moment }: WantedState,
  context: TimeContext,
): Promise<SourceState> {
  if (moment === undefined) return stateOf(source, state.revision);
  const times = await TimeReport.of(source, context, moment);
  return stateOf(source, times.state(moment));
}

/** Turns times into revisions, and tells the user what is uncertain about them. */
export class TimeReport {
  readonly chooser: RevisionChooser;
  readonly #context: TimeContext;
  readonly #told = new Set<string>();

  private constructor(chooser: RevisionChooser, context: TimeContext) {
    this.chooser = chooser;
    this.#context = context;
  }

  /** @param moments the times that will be asked for */
  static async of(
    source: KeySource,
    context: TimeContext,
    ...moments: readonly (Moment | undefined)[]
  ): Promise<TimeReport> {
    const { RevisionChooser } = await import('../../tools/sources/time/choose-revision.js');
    return new TimeReport(await RevisionChooser.of(source, context, ...moments), context);
  }

  /** Returns the last revision that was certainly made by a time. @throws ToolError */
  state(moment: Moment): number {
    const { millis, low, estimate } = this.#choose(() => this.chooser.state(moment));
    const chosen = `revision ${low} for ${timeText(millis)}`;
    if (estimate !== undefined) this.#tell(`Estimate: taking ${chosen}; ${estimate}`);
    else if (this.#context.writes) this.#tell(`Taking ${chosen}`);
    return low;
  }

  /** Returns the bounds of the revision at one end of a listing, which includes all in doubt. */
  around(moment: Moment, flag: string): RevisionChoice {
    const choice = this.#choose(() => this.chooser.around(moment));
    const { millis, estimate } = choice;
    if (estimate !== undefined)
      this.#tell(`Estimate: ${flag} ${timeText(millis)} includes what is in doubt; ${estimate}`);
    return choice;
  }

  tellNotes(): void {
    for (const note of this.chooser.notes) this.#tell(`Warning: ${note}`);
  }

  #choose(choose: () => RevisionChoice): RevisionChoice {
    try {
      return choose();
    } finally {
      this.tellNotes();
    }
  }

  #tell(line: string): void {
    if (!this.#told.has(line)) this.#context.terminal.error(`${line}\n`);
    this.#told.add(line);
  }
}
