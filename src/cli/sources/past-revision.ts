import type { KeySource } from '../../tools/sources/source.js';
import { stateAt, type TimeContext, type WantedState } from './chosen-time.js';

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
