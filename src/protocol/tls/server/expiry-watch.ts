import type { Logger } from '../../../base/logger.js';
import type { Gauge } from '../../../base/metrics.js';
import { DAY } from '../../../base/period.js';
import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import { certificateFacts, notAfterMillis } from '../certificate-facts.js';
import { parseCertificates } from '../key-pair.js';
import { type ReadFile, readNamed } from './certificate-source.js';

/** A warning is logged each day for a certificate that expires within this many days. */
const WARNING_DAYS = 30;

/** A certificate file that this server uses. */
export interface WatchedFile {
  readonly path: string;
  readonly readFile: ReadFile;
}

export interface ExpiryWatchOptions {
  readonly files: readonly WatchedFile[];
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Gauge for each file: the earliest expiry time of its certificates, in seconds since the Unix
   * epoch.
   */
  readonly notAfter: { with(path: string): Gauge };
}

/** Checks the certificates at start and then once a day, and warns before they expire. */
export class ExpiryWatch {
  readonly #options: ExpiryWatchOptions;
  #timer: Timer | undefined;
  #looking: Promise<void> = Promise.resolve();

  constructor(options: ExpiryWatchOptions) {
    this.#options = options;
  }

  start(): void {
    this.#look();
    this.#timer = this.#options.clock.setPeriodic(DAY, () => this.#look());
  }

  /** Stops the checks; resolves when the check in progress has finished. */
  stop(): Promise<void> {
    this.#timer?.cancel();
    return this.#looking;
  }

  #look(): void {
    const { files, logger } = this.#options;
    this.#looking = this.#looking.then(async () => {
      for (const file of files) {
        await this.#lookAt(file).catch((error: Error) => {
          logger.warn('failed to check when certificate expires', {
            path: file.path,
            error: error.message,
          });
        });
      }
    });
  }

  async #lookAt({ path, readFile }: WatchedFile): Promise<void> {
    const { clock, logger, notAfter } = this.#options;
    const certificates = parseCertificates(await readNamed(readFile, path));
    const [first] = certificates.sort((a, b) => notAfterMillis(a) - notAfterMillis(b));
    if (first === undefined) return;
    notAfter.with(path).set(notAfterMillis(first) / 1000);
    const facts = certificateFacts(first, clock.wallMillis());
    if (facts.daysLeft >= WARNING_DAYS) return;
    const fields = {
      path,
      subject: facts.subject,
      'not-after': facts.notAfter,
      'days-left': facts.daysLeft,
    };
    if (facts.daysLeft < 0) logger.error('certificate has expired', fields);
    else logger.warn('certificate expires soon', fields);
  }
}
