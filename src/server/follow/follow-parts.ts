import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Random } from '../../base/platform/random/random.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { LocalMember } from '../../member/local-member.js';
import type { FollowLog } from './follow-log.js';
import type { FollowedKeys } from './followed-keys.js';
import type { Source } from './source.js';

/** What all parts of a following member work with. */
export interface FollowParts {
  readonly member: LocalMember;
  readonly log: FollowLog;
  readonly source: Source;
  readonly keys: FollowedKeys;
  readonly fs: Fs;
  /** The member's directory, which also holds the source's snapshot while it is read. */
  readonly directory: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}
