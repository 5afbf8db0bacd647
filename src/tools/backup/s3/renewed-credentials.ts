import { errorMessage } from '../../../base/errors.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { StoreError } from '../store.js';
import type { CredentialSource } from './credential-sources.js';
import { oneLine, type S3Credentials } from './s3-errors.js';

/** Credentials are renewed this long before they expire. */
const EARLY_MILLIS = 5 * 60 * 1000;
/** Credentials without an expiry are read again after this time. */
const UNDATED_MILLIS = 5 * 60 * 1000;
/** While the credentials are valid, their source is asked at most once in this time. */
const MIN_INTERVAL_MILLIS = 30_000;

export interface RenewedCredentialsOptions {
  /** Reads the settings again and returns the source that they name. */
  readonly findSource: () => Promise<CredentialSource>;
  readonly bucket: string;
  readonly clock: Clock;
  /** How long a source may take. */
  readonly limitMillis: number;
}

/** Keeps the credentials of a store, and renews them when they expire or are refused. */
export class RenewedCredentials {
  readonly #options: RenewedCredentialsOptions;
  #held: S3Credentials | undefined;
  /** Wall time of the next renewal. */
  #dueMillis = 0;
  #fetching: Promise<S3Credentials> | undefined;

  constructor(options: RenewedCredentialsOptions) {
    this.#options = options;
  }

  /** @throws StoreError */
  async current(): Promise<S3Credentials> {
    const { clock } = this.#options;
    const held = this.#held;
    if (held === undefined || clock.wallMillis() >= expiryOf(held)) return this.#renew();
    if (clock.wallMillis() < this.#dueMillis) return held;
    return this.#renew().catch((error: unknown) => {
      // The source may be back before the credentials expire.
      if (clock.wallMillis() >= expiryOf(held)) throw error;
      this.#dueMillis = clock.wallMillis() + MIN_INTERVAL_MILLIS;
      return held;
    });
  }

  /**
   * Asks the source again after the service refused credentials. Returns whether there are others.
   * @throws StoreError
   */
  async replace(refused: S3Credentials): Promise<boolean> {
    const next = this.#held !== refused ? await this.current() : await this.#renew();
    return (['accessKeyId', 'secretAccessKey', 'sessionToken'] as const).some(
      (part) => next[part] !== refused[part],
    );
  }

  #renew(): Promise<S3Credentials> {
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    return this.#fetching;
  }

  async #fetch(): Promise<S3Credentials> {
    const { findSource, bucket, clock, limitMillis } = this.#options;
    const source = await findSource();
    const credentials = await new Promise<S3Credentials>((resolve, reject) => {
      const timer = clock.setTimer(limitMillis, () => reject(new Error('timeout')));
      source
        .fetch()
        .then(resolve, reject)
        .finally(() => timer.cancel());
    }).catch((error: unknown) => {
      const reason = oneLine(errorMessage(error)).trim();
      throw new StoreError(
        `no access keys for s3://${bucket} from ${source.title}: ${reason}`,
        error,
      );
    });
    const now = clock.wallMillis();
    const expiry = expiryOf(credentials);
    const due = Number.isFinite(expiry) ? expiry - EARLY_MILLIS : now + UNDATED_MILLIS;
    this.#dueMillis = Math.max(due, now + MIN_INTERVAL_MILLIS);
    this.#held = credentials;
    return credentials;
  }
}

function expiryOf({ expiration }: S3Credentials): number {
  return expiration?.getTime() ?? Number.POSITIVE_INFINITY;
}
