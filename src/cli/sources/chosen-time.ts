import { hasManifests } from '../../tools/sources/open/stored-history.js';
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
 * Decides at which step a `--time` is resolved. The manifests in a store record the times of its
 * backups, so the time stays in `state`, and picks the backup when the store is opened. For any
 * other source the time is returned as `moment`. That source is opened first, and the revision at
 * that time is then estimated from its contents.
 * @param name the path or URL of the source; undefined for the cluster of `--endpoints`, and for
 *   several joined sources
 */
export async function wantedState(
  name: string | undefined,
  state: ChosenState,
): Promise<WantedState> {
  const { timeMillis: millis, ageMillis } = state;
  if (millis === undefined) return { state };
  if (name !== undefined) {
    if (await hasManifests(name)) return { state };
  }
  return { state: {}, moment: { millis, ageMillis } };
}

interface TimeContext extends Omit<TimeOptions, 'onNotice'> {
  readonly terminal: Terminal;
}

/**
 * Returns an open source together with the revision that the user has chosen. Says on stderr if
 * that revision is only estimated from a time.
 * @throws ToolError
 */
export function stateAt(
  source: KeySource,
  wanted: WantedState,
  context: TimeContext,
): Promise<SourceState> {
  return chosenStateOf(source, wanted, { ...context, onNotice: noticesOn(context.terminal) });
}
