import { nodeClock } from '../../base/platform/time/node-clock.js';
import { pause } from '../../base/platform/time/pause.js';
import type { Vitals } from '../../tools/doctor/examination/vitals.js';
import type { Failure, Overview } from './page/api.js';
import type { ShownSource } from './shown-source.js';

/** While only Health is shown and the members report nothing new, a read is tried this often. */
const QUIET_MILLIS = 10_000;
/** While a poll waits for a read, the members are asked this often whether it can succeed. */
const DOUBT_MILLIS = 1000;

type Polled = Pick<Overview, 'revisions' | 'failure'>;

interface PollOptions {
  readonly source: ShownSource;
  /** Undefined unless the source is a cluster. */
  readonly vitals?: Vitals | undefined;
  readonly failureOf: (error: unknown) => Promise<Failure>;
}

/** Finds out for each poll of the page how far the source is, or why its keys cannot be read. */
export class RevisionsPoll {
  readonly #options: PollOptions;
  #reading: Promise<Polled> | undefined;
  /** The last read that has ended, with the time and the vitals' changes when it began. */
  #last: (Polled & { readonly at: number; readonly changes: number | undefined }) | undefined;

  constructor(options: PollOptions) {
    this.#options = options;
  }

  async read(view: string | undefined): Promise<Polled> {
    const { vitals } = this.#options;
    if (vitals === undefined) return this.#readRevisions();
    await vitals.read();
    const current = vitals.revision;
    // A read takes several requests. Health shows no keys and is left open for long, so it mostly
    // makes do with the members' status.
    const { revisions, at = 0, changes } = this.#last ?? {};
    const isQuiet = changes === vitals.changes && nodeClock.monotonicMillis() < at + QUIET_MILLIS;
    if (view === 'health' && isQuiet && revisions && current && current >= revisions.current)
      return { revisions: { ...revisions, current }, failure: undefined };
    return this.#readUnlessCutOff(vitals);
  }

  /** A hopeless read waits for its timeout, and the page must hear of the trouble sooner. */
  async #readUnlessCutOff(vitals: Vitals): Promise<Polled> {
    const reading = this.#readRevisions();
    const waiting = new AbortController();
    try {
      do {
        const paused = pause(DOUBT_MILLIS, { clock: nodeClock, signal: waiting.signal });
        const polled = await Promise.race([reading, paused]);
        if (polled) return polled;
        await vitals.read();
      } while (!vitals.isCutOff);
    } finally {
      waiting.abort();
    }
    const message = `${this.#options.source.keys.name} has not answered yet`;
    return { revisions: undefined, failure: this.#last?.failure ?? { message } };
  }

  #readRevisions(): Promise<Polled> {
    const { source, vitals, failureOf } = this.#options;
    const began = { at: nodeClock.monotonicMillis(), changes: vitals?.changes };
    this.#reading ??= source
      .revisions()
      .then(
        (revisions): Polled => ({ revisions, failure: undefined }),
        async (error: unknown) => ({ revisions: undefined, failure: await failureOf(error) }),
      )
      .then((polled) => {
        this.#last = { ...polled, ...began };
        return polled;
      })
      .finally(() => {
        this.#reading = undefined;
      });
    return this.#reading;
  }
}
