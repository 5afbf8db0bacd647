import type { Member } from '../../../member/membership/member.js';
import type { RecoveryRecord } from '../../../member/repair/recovery-record.js';
import type { LogOutline } from '../../../storage/offline/log-outline.js';
import type { LogVerdict } from '../../wal/verify-log.js';
import type { ExaminedDatabase } from './examine-database.js';
import type { MemberFiles } from './member-files.js';
import type { StartedLog } from './start-of-log.js';

/**
 * Everything that `examine-member.ts` has read from the files of a member. `judge-evidence.ts`
 * draws the conclusions from it, without touching a file.
 */
export interface MemberEvidence {
  readonly files: MemberFiles;
  /** An error if no log can be read. */
  readonly log: { readonly verdict: LogVerdict; readonly outline: LogOutline } | Error;
  /**
   * For a log that is damaged or torn: the part that a start of the server would use, or the error
   * with which it would refuse the log. Undefined for any other log.
   */
  readonly start: StartedLog | Error | undefined;
  /** Set while the member recovers its log from the other members. */
  readonly recovery: RecoveryRecord | undefined;
  /** The database that a start would use; undefined if there is none. */
  readonly database: ExaminedDatabase | undefined;
  /** Whether the database has none of the members that the log names. */
  readonly isDatabaseForeign: boolean;
  /** A phrase about the database, if its fingerprint shows that the log is from another run. */
  readonly conflict?: string | undefined;
  /** The member itself, as it was before any removal; undefined if the files do not tell. */
  readonly self: Member | undefined;
  /** The members of the cluster when this member stopped. */
  readonly members: readonly Member[];
  /** The members that the log and the `.snap` files name, also removed ones. */
  readonly loggedIds: readonly bigint[];
  /** Whether the newest `.snap` file has keys of etcd's v2 API. */
  readonly hasV2Keys: boolean;
}
