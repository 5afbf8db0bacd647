/**
 * The user who makes a request, and the auth revision at which the user was identified. Both are
 * part of the header of log entries, so that all members check the same permissions.
 */
export interface Caller {
  /** Empty for an anonymous caller. */
  readonly username: string;
  /** 0 for an anonymous caller. */
  readonly authRevision: number;
}

/** Stands for a caller without credentials, and for every caller if authentication is disabled. */
export const ANONYMOUS: Caller = { username: '', authRevision: 0 };

/** Name of the user and of the role that may do everything. */
export const ROOT = 'root';
