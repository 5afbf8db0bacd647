import type { Caller } from './caller.js';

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
   * @throws EtcdError AuthFailed, VerifyOnly
   */
  assign(username: string, authRevision: number, prefix: string, index: number): string;
  /**
   * Returns the log index that this member must have applied to recognize the token. Returns 0 if
   * members do not store tokens, and undefined if the string cannot be a token.
   */
  neededIndex(token: string): number | undefined;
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
