/**
 * The question behind `diff`: which keys differ between two states? The states may come from one
 * source or from two. `read.ts` explains questions.
 */

import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Equality } from '../../base/key-join.js';
import type { OperationOptions } from '../../base/operation.js';
import { matchesContent } from '../decoding/content-match.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { type Marked, marked } from '../decoding/secret-value.js';
import {
  nothingSelected,
  requireKnownKinds,
  SelectionMatches,
} from '../decoding/selection-matches.js';
import { findMatches, selectKeys } from '../sources/selected-objects.js';
import { type KeySource, prefixRange, type SourceRange } from '../sources/source.js';
import {
  type ContentDifference,
  type SourceState,
  sourceDifferences,
} from '../sources/source-diff.js';
import { chosenStateOf, type TimeOptions, type WantedState } from '../sources/time/time-report.js';
import type { Question } from './read.js';
import { TimeDoubts } from './time-doubts.js';

/**
 * Progress is reported as the number of differences found. Their total is not known, and is given
 * as 0.
 */
interface DiffOptions extends OperationOptions {
  /** Default: all keys. */
  readonly prefix?: Buffer | undefined;
  /** Whether `prefix` is the only key. Default: false. */
  readonly isOneKey?: boolean | undefined;
  /** Further limits the keys to these Kubernetes objects. */
  readonly selection?: Selection | undefined;
  /** Whether keys differ if only their revisions or versions do. Default: false. */
  readonly comparesRevisions?: boolean | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

interface DiffQuestionOptions extends DiffOptions, Pick<TimeOptions, 'onNotice'> {
  readonly scope: SourceRange;
  /** The state of the first source. */
  readonly before: WantedState;
  /** The state of the second source, or of the first if there is only one. */
  readonly after: WantedState;
}

/** A difference as a report gets it: see `secret-value.ts`. */
export type MarkedDifference = Marked<ContentDifference>;

/** The number of keys that differ in each way. */
export type DiffSummary = Readonly<Record<ContentDifference['kind'], number>>;

/** Asks which keys differ between two states. */
export function diffQuestion(
  options: DiffQuestionOptions,
): Question<readonly MarkedDifference[], DiffSummary> {
  const { scope, selection, decoding, onNotice } = options;
  const times = { decoding, registryPrefix: selection?.registryPrefix, onNotice };
  return {
    scope,
    async *answer([first, second = first], report) {
      const stateOf = async (source: KeySource, wanted: WantedState): Promise<SourceState> => {
        const doubts = new TimeDoubts();
        const { onEstimate } = doubts;
        const readsLater = first === second;
        const state = await chosenStateOf(source, wanted, { ...times, onEstimate, readsLater });
        const range = options.isOneKey ? { key: scope.key, rangeEnd: EMPTY_BYTES } : scope;
        for (const each of await doubts.shortfalls(source, { range, selection, decoding }))
          report(each);
        return state;
      };
      const earlier = await stateOf(first, options.before);
      const after = await stateOf(second, options.after);
      const isLive =
        [first, second].every(({ kind }) => kind === 'cluster') &&
        [options.before, options.after].every(isPresent);
      const before = isLive ? await inStepWith(earlier, after) : earlier;
      const counts = { added: 0, removed: 0, changed: 0 };
      for await (const batch of diffStates(before, after, options)) {
        for (const { kind } of batch) counts[kind]++;
        yield batch.map((each) => ({
          ...each,
          before: each.before && marked(each.before),
          after: each.after && marked(each.after),
        }));
      }
      return counts;
    },
  };
}

function isPresent({ state, moment }: WantedState): boolean {
  return state.revision === undefined && moment === undefined;
}

/**
 * Two members of a busy cluster are asked one after the other, and so name different revisions. If the
 * first has since passed the revision of the second, that was its present state too, and is compared.
 * A member that has lost or gained writes is out of step, so each keeps its own revision.
 */
async function inStepWith(first: SourceState, { revision }: SourceState): Promise<SourceState> {
  const { source } = first;
  const hasPassed = first.revision < revision && revision <= (await source.revisions()).current;
  return hasPassed ? { source, revision } : first;
}

/**
 * Yields the keys whose value or lease differs between two states, in batches.
 * @throws ToolError if a part of the selection matches nothing in both states
 */
async function* diffStates(
  before: SourceState,
  after: SourceState,
  options: DiffOptions,
): AsyncGenerator<ContentDifference[]> {
  const { prefix = EMPTY_BYTES, selection, decoding = {}, isOneKey, signal, onProgress } = options;
  const equality: Equality = options.comparesRevisions ? 'revisions' : 'lease';
  const keys = selection && (await selectKeys([before, after], selection, decoding));
  if (selection && keys) {
    requireKnownKinds(keys);
    const matches = new SelectionMatches(selection);
    for (const state of [before, after]) await findMatches(state, keys, matches);
    const unmatched = matches.unmatched();
    const { prefix: registry } = keys.selector;
    if (unmatched)
      throw nothingSelected({ selection: unmatched, prefix: registry }, 'in either state');
  }
  const isWanted = ({ key, ...sides }: ContentDifference): boolean =>
    keys?.selector.matches(key) !== false &&
    (isOneKey ? key : key.subarray(0, prefix.length)).equals(prefix) &&
    (!selection ||
      [sides.before, sides.after].some((side) => matchesContent(selection, side, decoding)));
  const progress = { step: 'comparing', done: 0, total: 0, isLast: false };
  try {
    for (const range of keys?.ranges ?? [
      isOneKey ? { key: prefix, rangeEnd: EMPTY_BYTES } : prefixRange(prefix),
    ]) {
      for await (const batch of sourceDifferences(before, after, range, equality, signal)) {
        const wanted = batch.filter(isWanted);
        progress.done += wanted.length;
        onProgress?.({ ...progress });
        yield wanted;
      }
    }
  } finally {
    onProgress?.({ ...progress, isLast: true });
  }
}
