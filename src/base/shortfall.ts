import { isError } from './errors.js';
import { ToolError } from './tool-error.js';

/*
 * During an outage a partial result is better than none, so many operations go on past an obstacle.
 * They return what they could not do as `Shortfall`s beside their result. A caller has one way to
 * tell the user of them, `requireNoShortfall`, and that also makes the command fail. So exit code 0
 * never goes with a partial result.
 */

/**
 * Every kind of shortfall, the gravest first, with the sentence and the exit code that end a
 * command. The code is 1 if the data is damaged, so that the result may be wrong, and 7 if a part of
 * the work is missing. Scripts rely on the names and the codes.
 */
export const SHORTFALLS = {
  // A database is read past its damage.
  'damaged-file': {
    exitCode: 1,
    sentence: 'the result may be incomplete or wrong, or contain deleted keys',
  },
  // The newest backups or stored changes are lost, so the latest state is an older one.
  'stale-end': {
    exitCode: 1,
    sentence: 'the result may be out of date, because the end of the backups cannot be read',
  },
  // A backup or snapshot was taken from a member that is known to be damaged or out of date.
  'doubtful-data': { exitCode: 1, sentence: 'the data is doubtful' },
  // The test restore of a new backup has failed, or could not be completed.
  'failed-drill': { exitCode: 1, sentence: 'the backup is stored, but has failed its drill' },
  // Acknowledged writes are, or may be, gone for good.
  'lost-data': { exitCode: 7, sentence: 'data is or may be lost' },
  // A key has another value than the plan expects, or a live lease holds it.
  conflict: { exitCode: 7, sentence: 'some keys are in conflict' },
  // A key cannot be written as it was, because its lease is gone.
  'lost-lease': { exitCode: 7, sentence: 'the leases of some keys are gone' },
  // A key, an object or a file is not where it was to be written, for any other reason.
  'not-written': { exitCode: 7, sentence: 'not everything was written' },
  // A backup cannot be used. Changes may be missing, but the states that are read are right.
  'unusable-backup': { exitCode: 7, sentence: 'the result may be incomplete' },
  // A write-ahead log lacks some changes, or does not show what some of its requests did.
  'missing-in-log': { exitCode: 7, sentence: 'the result is incomplete' },
  // A data directory's WAL is missing or cannot be applied.
  'stale-database': { exitCode: 7, sentence: 'the result may be out of date' },
  // Some of the revisions that were asked for are compacted, or are in no backup.
  'lost-changes': { exitCode: 7, sentence: 'some changes are no longer known' },
  // Values or files that belong to the input were not read, such as encrypted ones.
  unread: { exitCode: 7, sentence: 'not everything could be read' },
  // Something that the user may expect in the result was left out on purpose, such as Secrets.
  'left-out': { exitCode: 7, sentence: 'something is left out' },
  // A check that applies was not made.
  unchecked: { exitCode: 7, sentence: 'not everything was checked' },
  // The evidence allows more than one answer.
  unconfirmed: { exitCode: 7, sentence: 'the result cannot be confirmed' },
} as const;

export type ShortfallKind = keyof typeof SHORTFALLS;

/** One thing that an operation could not do, or one reason for which its answer may be wrong. */
export interface Shortfall {
  readonly kind: ShortfallKind;
  /** One sentence for the user that names what is missing. */
  readonly text: string;
  /** What the user can do about it, such as the flag that accepts it. */
  readonly hint?: string | undefined;
}

const KINDS = Object.keys(SHORTFALLS);

/** Returns each shortfall once, the gravest first. */
export function orderedShortfalls(shortfalls: readonly Shortfall[]): Shortfall[] {
  const distinct = new Map(shortfalls.map((each) => [`${each.kind} ${each.text}`, each]));
  return [...distinct.values()].sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind));
}

/** An operation has not done all that it was asked to do. */
export class ShortfallError extends ToolError {
  /** The gravest first. */
  readonly shortfalls: readonly Shortfall[];
  /** What the shortfalls mean for the work as a whole, in one sentence. */
  readonly verdict: string;
  /** The code with which a command exits. */
  readonly exitCode: number;

  constructor(gravest: Shortfall, others: readonly Shortfall[], verdict?: string) {
    const shortfalls = [gravest, ...others];
    const hints = new Set(shortfalls.flatMap(({ hint }) => hint ?? []));
    super('failed', shortfalls.map(({ text }) => text).join('\n'), {
      hint: [...hints].join('\n') || undefined,
    });
    this.shortfalls = shortfalls;
    this.verdict = verdict ?? SHORTFALLS[gravest.kind].sentence;
    this.exitCode = SHORTFALLS[gravest.kind].exitCode;
  }
}

/**
 * Ends an operation or a command if there is a shortfall. Call it after the partial result is
 * printed, or before the first write if the plan already knows of the shortfall.
 * @param verdict replaces the sentence of the table, as "nothing was written" does
 * @throws ShortfallError
 */
export function requireNoShortfall(shortfalls: readonly Shortfall[], verdict?: string): void {
  const [gravest, ...others] = orderedShortfalls(shortfalls);
  if (gravest !== undefined) throw new ShortfallError(gravest, others, verdict);
}

/** Returns the shortfalls that have caused an error, if any. */
export function shortfallsOf(error: unknown): readonly Shortfall[] {
  if (error instanceof ShortfallError) return error.shortfalls;
  return isError(error) ? shortfallsOf(error.cause) : [];
}
