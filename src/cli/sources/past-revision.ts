import type { KeySource } from '../../tools/sources/source.js';
import type { Moment } from '../../tools/sources/time/moment.js';
import { stateAt, type TimeContext, TimeReport, type WantedState } from './chosen-time.js';

/**
 * Returns the revision that the user has chosen, or undefined for the current one, which then takes
 * no request.
 * @throws ToolError
 */
export async function pastRevision(
  source: KeySource,
  wanted: WantedState,
  context: TimeContext,
): Promise<number | undefined> {
  if (wanted.state.revision === undefined && wanted.moment === undefined) return undefined;
  return (await stateAt(source, wanted, context)).revision;
}

/** Returns the first revision that may have been made after the time of `--since`, or else 0. */
export async function firstRevision(
  source: KeySource,
  since: Moment | undefined,
  context: TimeContext,
): Promise<number> {
  if (since === undefined) return 0;
  return (await TimeReport.of(source, context, since)).around(since, '--since').low + 1;
}
