import { escape as escapeQuery, unescape as unescapeQuery } from 'node:querystring';
import { errorMessage } from '../../../base/errors.js';
import { MINUTE } from '../../../base/period.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { MASK, Secret } from '../../../base/secret.js';
import { StoreError } from '../store.js';
import { oneLine } from './answers.js';

/** Credentials are renewed this long before they expire. */
const EARLY_MILLIS = 5 * MINUTE;
/** Credentials without an expiry are read again after this time. */
const UNDATED_MILLIS = 5 * MINUTE;
/** While the credentials are valid, their source is asked at most once in this time. */
const MIN_INTERVAL_MILLIS = 30_000;

/** A shorter secret, as in a test, would also match the words of a message. */
const MIN_MASKED_LENGTH = 8;

/** Credentials. Each of their secret fields is a {@link Secret}. */
export interface Expiring {
  readonly expiration?: Date | undefined;
}

/** A place from which credentials come. */
export interface CredentialSource<Credentials> {
  /** Names the source in messages. */
  readonly title: string;
  fetch(): Promise<Credentials>;
}

export interface RenewedCredentialsOptions<Credentials> {
  /** Reads the settings again and returns the source that they name. */
  readonly findSource: () => Promise<CredentialSource<Credentials>>;
  /** Names the credentials in messages, such as `access keys for s3://BUCKET`. */
  readonly subject: string;
  readonly clock: Clock;
  /** How long a source may take. */
  readonly limitMillis: number;
}

/**
 * Keeps the credentials for a bucket, and fetches new ones when they expire or are refused. `backup
 * follow` runs for months, whereas cloud tokens often last only an hour.
 */
export class RenewedCredentials<Credentials extends Expiring> {
  readonly #options: RenewedCredentialsOptions<Credentials>;
  #held: Credentials | undefined;
  /** Wall time of the next renewal. */
  #dueMillis = 0;
  #fetching: Promise<Credentials> | undefined;

  constructor(options: RenewedCredentialsOptions<Credentials>) {
    this.#options = options;
  }

  /** @throws StoreError */
  async current(): Promise<Credentials> {
    const { clock } = this.#options;
    const held = this.#held;
    if (held === undefined || clock.wallMillis() >= expiryOf(held)) return this.#renew();
    if (clock.wallMillis() < this.#dueMillis) return held;
    return this.#renew().catch((error: unknown) => {
      // An early renewal has failed. Go on with the old credentials while they are valid, and try
      // again later, because their source may be back before they expire.
      if (clock.wallMillis() >= expiryOf(held)) throw error;
      this.#dueMillis = clock.wallMillis() + MIN_INTERVAL_MILLIS;
      return held;
    });
  }

  /**
   * Asks the source again after the service has refused credentials. Returns whether it now gives
   * different ones, with which another attempt is worthwhile.
   * @throws StoreError
   */
  async replace(refused: Credentials): Promise<boolean> {
    const next = this.#held !== refused ? await this.current() : await this.#renew();
    return fingerprintOf(next) !== fingerprintOf(refused);
  }

  #renew(): Promise<Credentials> {
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    return this.#fetching;
  }

  async #fetch(): Promise<Credentials> {
    const { findSource, subject, clock, limitMillis } = this.#options;
    const source = await findSource();
    const credentials = await new Promise<Credentials>((resolve, reject) => {
      const timer = clock.setTimer(limitMillis, () => reject(new Error('timeout')));
      source
        .fetch()
        .then(resolve, reject)
        .finally(() => timer.cancel());
    }).catch((error: unknown) => {
      const reason = oneLine(errorMessage(error)).trim();
      // An SDK's error has the request with which it has asked for them, and so is not the cause.
      throw new StoreError(`no ${subject} from ${source.title}: ${reason}`, undefined);
    });
    const now = clock.wallMillis();
    const expiry = expiryOf(credentials);
    const due = Number.isFinite(expiry) ? expiry - EARLY_MILLIS : now + UNDATED_MILLIS;
    this.#dueMillis = Math.max(due, now + MIN_INTERVAL_MILLIS);
    this.#held = credentials;
    return credentials;
  }
}

function fingerprintOf(credentials: Expiring): string {
  return JSON.stringify([{ ...credentials, expiration: undefined }, secretTexts(credentials)]);
}

/** Masks credentials in a text of a service, a proxy or an SDK, any of which may repeat a request. */
export function withoutCredentials(text: string, credentials: Expiring): string {
  const secrets = secretTexts(credentials)
    // A shared access signature is a query, of which `sig` is the secret.
    .map((secret) => /(?:^|&)sig=([^&]+)/.exec(secret)?.[1] ?? secret)
    .flatMap((secret) => [secret, escapeQuery(secret), unescapeQuery(secret)])
    .filter(({ length }) => length >= MIN_MASKED_LENGTH);
  return secrets.reduce((masked, secret) => masked.replaceAll(secret, MASK), text);
}

function secretTexts(credentials: Expiring): string[] {
  return Object.values(credentials)
    .map((field: unknown) => (field instanceof Secret ? field.reveal() : undefined))
    .filter((value) => typeof value === 'string');
}

function expiryOf({ expiration }: Expiring): number {
  return expiration?.getTime() ?? Number.POSITIVE_INFINITY;
}
