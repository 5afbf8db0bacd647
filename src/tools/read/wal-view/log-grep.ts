import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import type { ScannedRecord } from '../../../storage/offline/scan-records.js';
import type { ObjectSelector, Selection } from '../../decoding/object-selector.js';
import {
  type LogQuery,
  type LogSearchOptions,
  type LogSearchResult,
  searchLog,
} from '../../replay/log-search.js';
import { MatchSpan } from '../../replay/outcomes/may-match.js';
import type { MemberLog } from '../../replay/outcomes/member-log.js';
import { writeFilter } from '../../wal/entry-search.js';
import { FoundEntries } from '../../wal/found-entries.js';
import { withWrites } from '../../wal/written-keys.js';
import { entriesOfPeriod, type PeriodOptions } from '../log-period.js';
import { selectorOfLog } from '../log-selection.js';
import { MemberSurvey } from './member-survey.js';
import { type EntryChoice, WalView } from './wal-view.js';

/**
 * What `wal grep` looks for. Only once the log is open can the `selection` of Kubernetes objects be
 * turned into keys, and the `period` into indexes of entries.
 */
export interface GrepRequest extends Omit<LogQuery, 'span'> {
  readonly selection: Selection | undefined;
  readonly period: Pick<PeriodOptions, 'since' | 'until'>;
  /** Whether to leave out the operations of a transaction that do not match. */
  readonly onlyMatching: boolean;
  /** If set, only this many of the matches are reported, from the end. */
  readonly last: number | undefined;
}

interface GrepOptions extends LogSearchOptions, Pick<PeriodOptions, 'decoding' | 'onNotice'> {
  /** Receives all matches of a summary at once. It is not called if there are none. */
  readonly onSummary: (view: WalView, matches: EntryChoice) => Promise<void>;
}

interface GrepResult extends LogSearchResult {
  /** The Kubernetes objects that were looked for. */
  readonly objects: ObjectSelector | undefined;
}

/** The operation behind `wal grep`. The log must be opened with its `onRecord`. */
export class LogGrep {
  readonly #request: GrepRequest;
  readonly #span: MatchSpan;
  /** Only a summary needs the names and votes that this collects. */
  readonly #survey: MemberSurvey | undefined;

  /** @param isSummary whether the matches go to `onSummary`, and not one by one to `onMatch` */
  constructor(request: GrepRequest, isSummary: boolean) {
    this.#request = request;
    this.#span = new MatchSpan(request.search);
    this.#survey = isSummary ? new MemberSurvey() : undefined;
  }

  readonly onRecord = (record: ScannedRecord): void => {
    this.#span.onRecord(record);
    this.#survey?.onRecord(record);
  };

  /** @throws ToolError, SeveralRegistriesError, WalError, ErrnoException */
  async run(fs: Fs, log: MemberLog, options: GrepOptions): Promise<GrepResult> {
    const { decoding } = options;
    const query = await this.#query(log, options);
    const { objects } = query.search;
    const survey = this.#survey;
    if (survey === undefined) return { ...(await this.#reportEach(log, query, options)), objects };
    const { result, matches } = await this.#findLast(log, query);
    if (result.count > 0) {
      const shown = { ...matches, withReplaced: true, isWantedWrite: writeFilter(query.search) };
      await options.onSummary(await WalView.of(fs, { log, survey }, decoding), shown);
    }
    return { ...result, objects };
  }

  async #query(log: MemberLog, { decoding, onNotice }: GrepOptions): Promise<LogQuery> {
    const { selection, period, onlyMatching, ...query } = this.#request;
    const objects = selection && (await selectorOfLog(log, selection, decoding));
    const search = { ...query.search, objects };
    if (onlyMatching && writeFilter(search) === undefined) {
      const message = '--only-matching needs --key, --prefix, --value or Kubernetes objects';
      throw new ToolError('invalid-argument', message);
    }
    const range = await entriesOfPeriod(log, query.range, { ...period, decoding, onNotice });
    return { ...query, search, range, span: this.#span };
  }

  /** Searches without reporting, because only the end shows which matches are the last ones. */
  async #findLast(
    log: MemberLog,
    query: LogQuery,
  ): Promise<{ result: LogSearchResult; matches: EntryChoice }> {
    const found = new FoundEntries(this.#request.last);
    const result = await searchLog(log, query, {
      findOutcomes: () => log.outcomes(),
      onMatch: (entry) => void found.add(entry),
    });
    return { result, matches: found.choice() };
  }

  async #reportEach(
    log: MemberLog,
    query: LogQuery,
    { findOutcomes, onMatch }: GrepOptions,
  ): Promise<LogSearchResult> {
    const { last, onlyMatching } = this.#request;
    const { isWanted } = last === undefined ? {} : (await this.#findLast(log, query)).matches;
    const isWantedWrite = onlyMatching ? writeFilter(query.search) : undefined;
    return searchLog(log, query, {
      findOutcomes,
      onMatch: (entry, content) => {
        if (isWanted?.(entry) === false) return undefined;
        if (!isWantedWrite || content.kind !== 'request') return onMatch(entry, content);
        return onMatch(entry, { ...content, request: withWrites(content.request, isWantedWrite) });
      },
    });
  }
}
