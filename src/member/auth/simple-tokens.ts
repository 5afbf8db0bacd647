import type { Random } from '../../base/platform/random/random.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Caller } from './caller.js';
import type { IndexRange, TokenProvider } from './token-provider.js';

/** Length of the random prefix in characters. */
const PREFIX_LENGTH = 16;
const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
/**
 * Random bytes greater than or equal to this value are skipped, because they would make some
 * letters more likely than others.
 */
const FAIR_BYTES = 256 - (256 % LETTERS.length);
/** Maximum number of tokens in memory. The least recently used token is dropped first. */
export const MAX_SIMPLE_TOKENS = 100_000;
const TOKEN_FORM = /^[^.]+\.\d{1,20}$/;

interface Session {
  readonly username: string;
  /** The indexes with which the members may have issued the token. */
  readonly indexes: IndexRange;
  deadlineMillis: number;
}

export interface SimpleTokensOptions {
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  readonly random: Pick<Random, 'bytes'>;
  /** How long a token stays valid after its last use, in ms. */
  readonly ttlMillis: number;
}

/**
 * Tokens of the form `<16 letters>.<index>` that the members keep in memory. Each member adds a
 * token when it applies the login. A restart drops all tokens (etcd: server/auth/simple_token.go).
 */
export class SimpleTokens implements TokenProvider {
  readonly #options: SimpleTokensOptions;
  /** Sessions by prefix, least recently used first. This is also the order in which they expire. */
  readonly #sessions = new Map<string, Session>();
  /** The session that was added to the map last, and so need not move when it is used. */
  #newest: Session | undefined;

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#sessions.size;
  }

  newPrefix(): string {
    let prefix = '';
    while (prefix.length < PREFIX_LENGTH) {
      for (const byte of this.#options.random.bytes(PREFIX_LENGTH)) {
        if (byte < FAIR_BYTES && prefix.length < PREFIX_LENGTH) {
          prefix += LETTERS[byte % LETTERS.length];
        }
      }
    }
    return prefix;
  }

  assign(
    username: string,
    _authRevision: number,
    prefix: string,
    index: number,
    indexes: IndexRange = { least: index, most: index },
  ): string {
    this.#forgetEnded();
    const { clock, ttlMillis } = this.#options;
    this.#moveToEnd(prefix, {
      username,
      indexes,
      deadlineMillis: clock.monotonicMillis() + ttlMillis,
    });
    return `${prefix}.${index}`;
  }

  mayBeUnapplied(token: string): boolean {
    return TOKEN_FORM.test(token);
  }

  lookup(token: string, authRevision: number): Caller | undefined {
    if (!TOKEN_FORM.test(token)) return undefined;
    const [prefix = '', indexText] = token.split('.');
    const session = this.#sessions.get(prefix);
    if (session === undefined) return undefined;
    const index = Number(indexText);
    if (index < session.indexes.least || index > session.indexes.most) return undefined;
    const { clock, ttlMillis } = this.#options;
    const now = clock.monotonicMillis();
    if (session.deadlineMillis <= now) {
      this.#sessions.delete(prefix);
      return undefined;
    }
    session.deadlineMillis = now + ttlMillis;
    if (session !== this.#newest) this.#moveToEnd(prefix, session);
    return { username: session.username, authRevision };
  }

  clear(): void {
    this.#sessions.clear();
  }

  dropUser(username: string): void {
    for (const [prefix, session] of this.#sessions) {
      if (session.username === username) this.#sessions.delete(prefix);
    }
  }

  #moveToEnd(prefix: string, session: Session): void {
    this.#sessions.delete(prefix);
    this.#sessions.set(prefix, session);
    this.#newest = session;
  }

  #forgetEnded(): void {
    const now = this.#options.clock.monotonicMillis();
    for (const [prefix, { deadlineMillis }] of this.#sessions) {
      if (deadlineMillis > now && this.#sessions.size < MAX_SIMPLE_TOKENS) return;
      this.#sessions.delete(prefix);
    }
  }
}
