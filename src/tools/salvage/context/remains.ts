import type { CleanupStack } from '../../../base/cleanup-stack.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Member } from '../../../member/membership/member.js';
import type { MergedLog } from '../../../storage/offline/merged-log.js';
import type { Progress } from '../../replay/examination/examine-database.js';
import type { OpenMember } from '../../replay/examination/examine-member.js';

/** The files that are left of a cluster, and what every step of a salvage needs. */
export interface Remains {
  readonly fs: Fs;
  /** The members whose directories were given. */
  readonly members: readonly OpenMember[];
  /** All members of the cluster. */
  readonly cluster: readonly Member[];
  readonly log: MergedLog | undefined;
  /** Collects the damage that the steps find, whether or not it causes a loss. */
  readonly faults: string[];
  /** Returns a new path in a temporary directory. */
  scratchPath(): string;
  readonly cleanups: CleanupStack;
  readonly signal: AbortSignal | undefined;
  readonly onProgress: Progress;
}
