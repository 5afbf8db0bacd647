import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { parseLimits } from './parse-limits.js';
import type { RuleSettings } from './rule-settings.js';

/**
 * Interval between two reads of the file, in ms. Reading it by its path also notices a file that
 * was renamed into place, and the swapped links of a Kubernetes volume.
 */
const POLL_MILLIS = 500;

export interface LimitsFileOptions {
  readonly path: string;
  readonly readFile: (path: string) => Promise<Buffer>;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly logger: Logger;
}

/** The content of the file, or why it cannot be read. */
type Reading = Buffer | string;

function isSame(a: Reading, b: Reading): boolean {
  return typeof a === 'string' || typeof b === 'string' ? a === b : a.equals(b);
}

/** The limits file, which is read again when it changes. */
export class LimitsFile {
  readonly path: string;
  /** The latest valid rules. */
  rules: readonly RuleSettings[];
  /** Why the file's present content is not in force; undefined if it is. */
  error: string | undefined;
  /** Called after each read of the file, with whether {@link rules} has changed. */
  onRead: (hasChanged: boolean) => void = () => {};
  readonly #options: LimitsFileOptions;
  #latest: Reading;
  #handled: Reading;
  /** Undefined once the file is closed. */
  #timer: Timer | undefined;

  private constructor(options: LimitsFileOptions, content: Buffer) {
    this.path = options.path;
    this.rules = parseLimits(content);
    this.#options = options;
    this.#latest = content;
    this.#handled = content;
    this.#logRules();
    this.#schedule();
  }

  /** @throws Error if the file is missing or invalid: there are no earlier rules to keep */
  static async open(options: LimitsFileOptions): Promise<LimitsFile> {
    try {
      return new LimitsFile(options, await options.readFile(options.path));
    } catch (cause) {
      throw new Error(`--limits-file ${options.path}: ${errorMessage(cause)}`, { cause });
    }
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #schedule(): void {
    this.#timer = this.#options.clock.setTimer(POLL_MILLIS, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    const reading = await this.#options.readFile(this.path).catch(errorMessage);
    if (this.#timer === undefined) return;
    // A file that is half written may be valid, so its content must be the same twice.
    const isNew = isSame(reading, this.#latest) && !isSame(reading, this.#handled);
    this.#latest = reading;
    this.#schedule();
    this.onRead(isNew && this.#load(reading));
  }

  #load(reading: Reading): boolean {
    this.#handled = reading;
    try {
      if (typeof reading === 'string') throw new Error(reading);
      this.rules = parseLimits(reading);
    } catch (error) {
      this.error = errorMessage(error);
      this.#options.logger.error('invalid limits file; the previous rules stay in force', {
        path: this.path,
        error: this.error,
      });
      return false;
    }
    this.error = undefined;
    this.#logRules();
    return true;
  }

  #logRules(): void {
    const rules = this.rules.map(({ name }) => name);
    this.#options.logger.info('loaded the limits file', { path: this.path, rules });
  }
}
