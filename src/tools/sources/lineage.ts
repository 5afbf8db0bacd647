import type { Restore } from '../backup/reading/store-reader.js';

export type { Restore };

/** A timeline of a store, whose ancestors are added on demand (`history/stored-lineage.ts`). */
export interface Lineage {
  readonly number: number;
  /** The branch points that have been passed so far, oldest first. */
  readonly restores: readonly Restore[];
  /**
   * Returns the last revision that is known to be the same on another timeline, or 0.
   * @throws ToolError if the store has no such timeline
   */
  lastSharedWith(timeline: number): Promise<number>;
  /**
   * @param revision the last revision of this history that was made by that time
   * @throws ToolError if the cluster then had a state that a restore has dropped
   */
  requireNotDropped(millis: number, revision: number): Promise<void>;
}
