/**
 * The one operation by which keys are read. `get`, `ls`, `grep`, `history` and `diff` each build a
 * `Question` (the files `*-question.ts`), and `read` runs it against open sources. The result
 * always says how complete the answer is, so that no caller can forget to ask.
 */
import type { Shortfall } from '../../base/shortfall.js';
import { Completeness } from '../sources/completeness.js';
import type { KeySource, SourceRange } from '../sources/source.js';

/** Most questions read one source. A comparison may read two. */
type Sources = readonly [KeySource, ...KeySource[]];

/** What somebody wants to know. Its answer may be long, so it comes in parts and a summary. */
export interface Question<Part, Summary> {
  /** The only keys that are read. A source that is opened for fewer keys is faster. */
  readonly scope: SourceRange;
  /**
   * Yields the parts of the answer, and returns its summary.
   * @param report receives the shortfalls that only the question knows of, such as wanted revisions
   *   that are compacted. Damage is reported by the sources themselves.
   */
  answer(sources: Sources, report: (shortfall: Shortfall) => void): AsyncGenerator<Part, Summary>;
}

export interface ReadResult<Summary> {
  readonly summary: Summary;
  readonly completeness: Completeness;
}

/** An answer that is being read. Its parts can be iterated once. */
interface Reading<Part, Summary> extends AsyncIterable<Part> {
  /**
   * Returns the summary, and what the answer may lack. Call it after the last part. It waits for
   * the sources' background checks, such as that of a snapshot's hash.
   */
  result(): Promise<ReadResult<Summary>>;
}

/**
 * Answers a question from open sources. A source skips damaged parts instead of failing, so an
 * answer may be incomplete without any error. That is why the summary can only be had together with
 * the completeness.
 */
export function read<Part, Summary>(
  sources: Sources,
  question: Question<Part, Summary>,
): Reading<Part, Summary> {
  const reported: Shortfall[] = [];
  let end: { readonly summary: Summary } | undefined;
  return {
    async *[Symbol.asyncIterator]() {
      end = { summary: yield* question.answer(sources, (each) => reported.push(each)) };
    },
    async result() {
      if (end === undefined) throw new Error('the answer was not read to its end');
      const { shortfalls } = await Completeness.of(...sources);
      return { ...end, completeness: new Completeness([...shortfalls, ...reported]) };
    },
  };
}
