/**
 * The question behind `grep`. It works out the revisions and the ranges of keys to search, and runs
 * `search-keys.ts` on each range. `read.ts` explains questions.
 */
import { counted } from '../../base/counted.js';
import type { Shortfall } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { matchesContent } from '../decoding/content-match.js';
import type { Selection } from '../decoding/object-selector.js';
import { nothingSelected, requireKnownKinds } from '../decoding/selection-matches.js';
import { hasLog, isJoined, obstaclesOf } from '../sources/abilities.js';
import { lossesIn, spanText } from '../sources/gaps.js';
import { selectKeys } from '../sources/selected-objects.js';
import type { KeySource, SourceRange, SourceRevisions } from '../sources/source.js';
import type { Moment } from '../sources/time/moment.js';
import {
  firstRevision,
  pastRevision,
  type TimeOptions,
  type WantedState,
} from '../sources/time/time-report.js';
import { compilePattern } from './bounded-pattern.js';
import type { Question } from './read.js';
import {
  type SearchMatch,
  type SearchOptions,
  searchKeys,
  type UnsearchedValue,
} from './search-keys.js';
import { TimeDoubts } from './time-doubts.js';

const SNAPSHOT_HINT =
  'search again, or search a snapshot: "etcdkit snapshot save FILE", and then --from FILE';
const ENCRYPTED_HINT =
  '--encryption-provider-config decrypts them; a prefix, --kind or --keys-only leaves them out';

interface SearchQuestionOptions
  extends Omit<
      SearchOptions,
      'revision' | 'isPresent' | 'history' | 'isWanted' | 'onUnsearched' | 'onLoss'
    >,
    Pick<TimeOptions, 'onNotice'> {
  readonly range: SourceRange;
  readonly selection?: Selection | undefined;
  readonly wanted: WantedState;
  /** Limits the search to what was written after this time. */
  readonly since?: Moment | undefined;
  /** Whether earlier versions and deleted keys are searched, too. */
  readonly searchesHistory: boolean;
  /** Tells the user what to do about encrypted values. Default: as in `grep`. */
  readonly encryptedHint?: string | undefined;
}

export interface SearchSummary {
  readonly matches: number;
}

/**
 * Asks which keys and values match a pattern.
 * @throws ToolError for an invalid pattern, before any source is opened
 */
export function searchQuestion(
  options: SearchQuestionOptions,
): Question<readonly SearchMatch[], SearchSummary> {
  const { range, selection, wanted, since, searchesHistory, decoding, onNotice } = options;
  compilePattern(options);
  return {
    scope: range,
    async *answer([source], report) {
      const doubts = new TimeDoubts();
      const { onEstimate } = doubts;
      const times = { decoding, registryPrefix: selection?.registryPrefix, onNotice, onEstimate };
      // `pastRevision` refuses a revision whose state no source has. A search of the history needs
      // no state, so it may end inside a gap between backups, or after the last one.
      const end = searchesHistory && isJoined(source) ? wanted.state.revision : undefined;
      const revision = end ?? (await pastRevision(source, wanted, times));
      const from = await firstRevision(source, since, times);
      const unsearched = new UnsearchedValues();
      const onUnsearched = (value: UnsearchedValue): void => {
        if (value.keyValue.modRevision >= from) unsearched.add(value);
      };
      const history = searchesHistory ? { from } : undefined;
      const onLoss = (text: string): void =>
        report({ kind: 'lost-changes', text, hint: SNAPSHOT_HINT });
      const isPresent = revision === undefined;
      const whole = { ...options, revision, isPresent, history, onUnsearched, onLoss };
      let matches = 0;
      const selected = selection && (await searchesOf(source, selection, whole));
      for (const each of selected?.searches ?? [whole]) {
        for await (const all of searchKeys(source, each)) {
          const recent = all.filter(({ keyValue }) => keyValue.modRevision >= from);
          matches += recent.length;
          for (const { keyValue } of recent) doubts.onListed(keyValue);
          yield recent;
        }
      }
      const lost = searchesHistory ? lostVersions(await source.revisions(), from, revision) : [];
      for (const text of lost) report({ kind: 'lost-changes', text });
      const origins = obstaclesOf(source).filter(({ kind }) => kind === 'lost-changes');
      for (const each of lost.length > 0 ? origins : []) report(each);
      const estimates = await doubts.shortfalls(source, { range, selection, decoding });
      for (const each of [...unsearched.shortfalls(options.encryptedHint), ...estimates])
        report(each);
      const unmatched = selected?.unmatchedText();
      if (unmatched !== undefined) onNotice?.(unmatched);
      // The WAL has further values: those of refused requests, and of its unclear beginning.
      if (searchesHistory && hasLog(source) && (matches === 0 || lost.length > 0))
        onNotice?.('"wal grep --value" also searches the requests that made no known version');
      return { matches };
    },
  };
}

/** Counts the values that a search could not read, so that "no match" is not taken for proof. */
class UnsearchedValues {
  readonly #counts = { secret: 0, encrypted: 0 };
  #example = '';

  add({ reason, keyValue, detail }: UnsearchedValue): void {
    this.#counts[reason]++;
    if (detail !== undefined) this.#example ||= `, such as ${shownKey(keyValue.key)}: ${detail}`;
  }

  *shortfalls(encryptedHint = ENCRYPTED_HINT): Generator<Shortfall> {
    const { secret, encrypted } = this.#counts;
    if (secret > 0) {
      const text = `the contents of ${counted(secret, 'Secret')} were not searched`;
      yield { kind: 'left-out', text, hint: '--show-secrets includes them' };
    }
    if (encrypted > 0) {
      const text = `${counted(encrypted, 'encrypted value was', 'encrypted values were')} not searched${this.#example}`;
      yield { kind: 'unread', text, hint: encryptedHint };
    }
  }
}

function lostVersions(revisions: SourceRevisions, from: number, to = revisions.current): string[] {
  const { compacted } = revisions;
  const gaps = lossesIn(revisions, from, to).map(
    (gap) => `versions that began and ended within ${spanText(gap)} are in no backup`,
  );
  // Revision 1 is the empty store.
  if (compacted <= Math.max(1, from)) return gaps;
  return [`versions that ended before revision ${compacted} are compacted`, ...gaps];
}

/** Narrows a search to some Kubernetes objects. */
async function searchesOf(
  source: KeySource,
  selection: Selection,
  whole: SearchOptions,
): Promise<{ readonly searches: SearchOptions[]; unmatchedText(): string | undefined }> {
  const { revision, history, decoding = {} } = whole;
  const keys = await selectKeys(
    [{ source, revision: history ? undefined : revision }],
    selection,
    decoding,
  );
  requireKnownKinds(keys);
  const { selector } = keys;
  let hasObjects = false;
  const isWanted: SearchOptions['isWanted'] = (keyValue) => {
    const isSelected =
      selector.select(keyValue.key) !== undefined && matchesContent(selection, keyValue, decoding);
    hasObjects ||= isSelected;
    return isSelected;
  };
  // `keys.ranges` covers only the kinds that have objects now. The history may have deleted objects
  // of other kinds, so its search reads all that can be selected.
  const ranges = history ? [selector.range] : keys.ranges;
  const pinned = revision ?? (await source.revisions()).current;
  return {
    searches: ranges.map((range) => ({ ...whole, range, revision: pinned, isWanted })),
    unmatchedText: () => (hasObjects ? undefined : nothingSelected(selector, 'here').message),
  };
}
