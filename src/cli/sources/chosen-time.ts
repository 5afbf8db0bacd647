import type { KeySource } from '../../tools/sources/source.js';
import type { SourceState } from '../../tools/sources/source-diff.js';
import {
  chosenStateOf,
  type TimeOptions,
  type WantedState,
} from '../../tools/sources/time/time-report.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { noticesOn } from './named-source.js';
import type { ChosenState } from './source-flags.js';

/**
 * Decides who turns a `--time` into a state. Backups with manifests record their times, so opening
 * them chooses the state. Any other source is opened first, and the time becomes a `moment`, whose
 * revision is estimated from what that source contains.
 * @param name the source; undefined for the cluster of `--endpoints`
 */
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

interface TimeContext extends Omit<TimeOptions, 'onNotice'> {
  readonly terminal: Terminal;
}

/**
 * Returns the chosen state of an open source, and says on stderr if a time is an estimate.
 * @throws ToolError
 */
export function stateAt(
  source: KeySource,
  wanted: WantedState,
  context: TimeContext,
): Promise<SourceState> {
  return chosenStateOf(source, wanted, { ...context, onNotice: noticesOn(context.terminal) });
}
