import { MINUTE } from '../../base/period.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { pause } from '../../base/platform/time/pause.js';
import type { ExamineOptions } from '../../tools/doctor/collect/examine.js';
import type { FileExamination } from '../../tools/doctor/examination/examine-source.js';
import type { Examination } from '../../tools/doctor/examination/run-examination.js';
import type { Vitals } from '../../tools/doctor/examination/vitals.js';
import { areAllEqual } from '../../tools/doctor/key-comparison.js';
import { healthOfSource } from './health.js';
import type { Health } from './page/api.js';
import type { ShownSource } from './shown-source.js';

/** What a status does not show, such as a slow disk, is found by examining this often. */
const ROUND_MILLIS = 2 * MINUTE;
/**
 * A cluster that keeps changing its leader must not be examined without a break. After this many
 * `examinations` within a round, further automatic ones are `millis` apart.
 */
const BURST = { examinations: 5, millis: 20_000 };

/** What an examination need not find out, or could no longer. */
export type Known = Pick<ExamineOptions, 'knownMembers' | 'knownHashes'>;

type Examine = (known: Known) => Promise<Examination | FileExamination>;

interface EqualHashes {
  readonly equal: Known['knownHashes'];
  readonly at: number;
  readonly history: number;
}

type Signs = Pick<Vitals, 'changes' | 'members'>;

/** Answers the page's requests for the view Health, and tells the page when to ask again. */
export class Examiner {
  readonly #examine: Examine;
  readonly #source: Pick<ShownSource, 'history'>;
  readonly #vitals: Signs | undefined;
  readonly #clock: Clock;
  readonly #startedAt: number;
  /** When the last examinations ended, oldest first. */
  #ends: readonly number[] = [];
  #last: { readonly condition: string; readonly health: Promise<Health> } | undefined;
  #isExamining = false;
  #hashes: EqualHashes | undefined;

  /** @param vitals undefined unless the source is a cluster */
  constructor(
    examine: Examine,
    source: Pick<ShownSource, 'history'>,
    vitals?: Signs,
    clock: Clock = nodeClock,
  ) {
    this.#clock = clock;
    this.#startedAt = clock.monotonicMillis();
    this.#source = source;
    this.#examine = examine;
    this.#vitals = vitals;
  }

  /** See `Overview.condition`. */
  get condition(): string {
    if (this.#vitals === undefined) return '';
    const round = Math.floor((this.#clock.monotonicMillis() - this.#startedAt) / ROUND_MILLIS);
    return `${this.#vitals.changes}.${round}`;
  }

  /** One examination runs at a time. Requests share it, unless it began in another condition. */
  async health(signal: AbortSignal): Promise<Health> {
    const asked = this.condition;
    if (this.#isExamining && this.#last?.condition !== asked)
      await Promise.allSettled([this.#last?.health]);
    if (this.#last?.condition !== this.condition) await this.#rest(signal);
    if (this.#isExamining && this.#last !== undefined) return this.#last.health;
    const { condition } = this;
    // Without a new condition, only the user can have asked.
    const isAutomatic = this.#last !== undefined && this.#last.condition !== condition;
    this.#isExamining = true;
    const health = this.#examined(isAutomatic).finally(() => {
      this.#isExamining = false;
      this.#ends = [...this.#ends, this.#clock.monotonicMillis()].slice(-BURST.examinations);
    });
    this.#last = { condition, health };
    return health;
  }

  async #rest(signal: AbortSignal): Promise<void> {
    const now = this.#clock.monotonicMillis();
    const recent = this.#ends.filter((end) => now - end < ROUND_MILLIS);
    const left = Math.max(...recent) + BURST.millis - now;
    if (recent.length < BURST.examinations || left <= 0) return;
    await pause(left, { clock: this.#clock, signal });
    signal.throwIfAborted();
  }

  /** A hash holds up a member's writes, so equal hashes are asked for again only by the user. */
  async #examined(isAutomatic: boolean): Promise<Health> {
    const { history } = this.#source;
    const known = isAutomatic && this.#hashes?.history === history ? this.#hashes : undefined;
    const examination = await this.#examine({
      knownMembers: this.#vitals?.members,
      knownHashes: known?.equal,
    });
    const health = healthOfSource(examination);
    const hashes = 'facts' in examination ? examination.facts.hashes : undefined;
    if (known !== undefined) return hashes ? { ...health, hashedAt: known.at } : health;
    this.#hashes =
      hashes && areAllEqual(hashes)
        ? { equal: hashes, at: this.#clock.wallMillis(), history }
        : undefined;
    return health;
  }
}
