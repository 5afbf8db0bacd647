import type { Caller } from './caller.js';

/** A range of log indexes, both ends included. */
export interface IndexRange {
  readonly least: number;
  readonly most: number;
}

/** Creates tokens at login and looks up the user that a token belongs to. */
export interface TokenProvider {
  /**
   * Returns the random part of the next token, or an empty string if tokens have no random part.
   * The prefix is chosen before the login goes through the log.
   */
  newPrefix(): string;
  /**
   * Returns the token of an applied login.
   * @param prefix the result of {@link newPrefix} on the member that received the login
   * @param index the index of the last non-empty log entry before the login's entry
   * @param elsewhere the values that other members may have for `index`; default: the same
   * @throws EtcdError AuthFailed, VerifyOnly
   */
  assign(
    username: string,
    authRevision: number,
    prefix: string,
    index: number,
    elsewhere?: IndexRange,
  ): string;
  /**
   * Whether a token that {@link lookup} does not know may come from a login that this member has
   * not applied yet.
   */
  mayBeUnapplied(token: string): boolean;
  /**
   * Returns the user of a token, or undefined if the token is unknown, invalid or expired.
   * @param authRevision current revision of the auth store
   */
  lookup(token: string, authRevision: number): Caller | undefined;
  /** Drops all tokens. Called when authentication is disabled. */
  clear(): void;
  /** Drops the tokens of a user. Called when the user was deleted or the password changed. */
  dropUser(username: string): void;
}
