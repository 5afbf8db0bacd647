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
import type { LogBackups } from '../backup-times.js';
import { entriesOfPeriod, type PeriodOptions, type StoredTimes } from '../log-period.js';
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
  /** They date the entries for which the log has no exact times. */
  readonly backups: LogBackups | undefined;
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
    const storedTimes = this.#storedTimes(log, options);
    const query = await this.#query(log, options, storedTimes);
    const { objects } = query.search;
    const survey = this.#survey;
    if (survey === undefined) return { ...(await this.#reportEach(log, query, options)), objects };
    const { result, matches } = await this.#findLast(log, query);
    if (result.count > 0) {
      const shown = { ...matches, withReplaced: true, isWantedWrite: writeFilter(query.search) };
      const view = await WalView.of(fs, { log, survey }, decoding, storedTimes);
      await options.onSummary(view, shown);
    }
    return { ...result, objects };
  }

  /** The backups are read at most once, and their large code is loaded only then. */
  #storedTimes(log: MemberLog, { backups, onNotice }: GrepOptions): StoredTimes | undefined {
    if (backups === undefined) return undefined;
    const { period } = this.#request;
    const [since, until] = [period.since?.millis, period.until?.millis];
    const moments = [since, until].filter((millis) => millis !== undefined);
    const request = { moments, listed: this.#survey && { since, until } };
    let times: ReturnType<StoredTimes> | undefined;
    return () =>
      (times ??= import('../backup-times.js').then(({ backupTimes }) =>
        backupTimes(log, backups, request, onNotice),
      ));
  }

  async #query(
    log: MemberLog,
    { decoding, onNotice }: GrepOptions,
    storedTimes: StoredTimes | undefined,
  ): Promise<LogQuery> {
    const { selection, period, onlyMatching, ...query } = this.#request;
    const objects = selection && (await selectorOfLog(log, selection, decoding));
    const search = { ...query.search, objects };
    if (onlyMatching && writeFilter(search) === undefined) {
      const message = '--only-matching needs --key, --prefix, --value or Kubernetes objects';
      throw new ToolError('invalid-argument', message);
    }
    const range = await entriesOfPeriod(log, query.range, {
      ...period,
      decoding,
      storedTimes,
      onNotice,
    });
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
