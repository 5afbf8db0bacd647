import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { isJoined, sourceAt } from '../abilities.js';
import type { KeySource } from '../source.js';
import { pastRevision, type TimeOptions, type WantedState } from '../time/time-report.js';
import { backupsAt } from './open-source.js';

/** One of several joined sources, and the state to open it at. */
export interface HeldState {
  /** Undefined for the running cluster. */
  readonly name: string | undefined;
  readonly state: RecoveryTarget;
}

/**
 * Finds the source that has a state, for a caller that needs it as one database.
 * @throws ToolError if none has it
 */
export async function heldState(
  source: KeySource,
  wanted: WantedState,
  options: TimeOptions,
): Promise<HeldState> {
  const revision = await pastRevision(source, wanted, options);
  const name = isJoined(source) ? await source.placeAt(revision) : source.name;
  if (revision === undefined) return { name, state: {} };
  // Only backups are opened at a revision. Any other source must end with it.
  const isStore = name !== undefined && (await backupsAt(name)) !== undefined;
  const { current } = await (await sourceAt(source, revision)).revisions();
  return { name, state: !isStore && current === revision ? {} : { revision } };
}
