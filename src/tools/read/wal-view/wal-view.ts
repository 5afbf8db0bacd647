import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { boundsOf } from '../../../base/range-bounds.js';
import { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import {
  type LoggedRequest,
  loggedRequestOf,
} from '../../../member/replay/outcomes/logged-request.js';
import { type Outcome, UNKNOWN } from '../../../member/replay/outcomes/outcome.js';
import { findLog, type LogFiles } from '../../../storage/offline/find-log.js';
import type { EntryRange, LogEntry } from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { filesFrom, tailOf } from '../../../storage/offline/wal-tail.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { type LeaseEnd, LeaseEnds } from '../../replay/outcomes/lease-ends.js';
import { MemberLog, type MemberLogOptions } from '../../replay/outcomes/member-log.js';
import { type RequestedWrite, requestedWrites } from '../../replay/outcomes/requested-writes.js';
import type { Chronology, TimeBounds } from '../../sources/time/chronology.js';
import { type WrittenKeys, writtenKeysOf } from '../../wal/written-keys.js';
import { chronologyOfEntries, type StoredTimes } from '../log-period.js';
import { type DescribedWrite, describeWrite } from './describe-write.js';
import { EarlierValues } from './earlier-values.js';
import { MemberSurvey } from './member-survey.js';
import type { Election } from './terms.js';

/** Of a transaction, at most this many writes are described. It is etcd's default limit. */
const MAX_WRITES = 128;

/** An entry, and what the member's files tell about it. Its bytes are valid until the next one. */
export interface DescribedEntry {
  readonly entry: Omit<LogEntry, 'status'>;
  readonly logged: LoggedRequest;
  /** Undefined for an entry that a running member has only just written. */
  readonly status: LogEntry['status'] | undefined;
  readonly outcome: Outcome;
  readonly time: TimeBounds;
  readonly election: Election | undefined;
  /** Set for the end of a lease, whose `writes` are the deletions of its keys. */
  readonly leaseEnd?: LeaseEnd | undefined;
  readonly writes: readonly DescribedWrite[];
  /** The number of writes that are not listed. */
  readonly moreWrites: number;
}

export interface EntryChoice extends EntryRange {
  readonly isWanted?: ((entry: LogEntry) => boolean) | undefined;
  /** Chooses among the writes of a transaction. */
  readonly isWantedWrite?: ((write: WrittenKeys) => boolean) | undefined;
}

export interface OpenOptions extends MemberLogOptions {
  readonly decoding: DecodeOptions;
  /** If set, only this many entries at the end will be asked for, so old files are not read. */
  readonly last?: number | undefined;
}

interface Parts {
  readonly log: MemberLog;
  /** All files of the WAL, also those that were not read. */
  readonly files: LogFiles;
  /** The entries for which outcomes and times are known. */
  readonly entries: EntryLog;
  readonly survey: MemberSurvey;
  readonly outcomes: LogOutcomes;
  /** Its positions are the indexes of entries. */
  readonly chronology: Chronology;
}

/**
 * A member's WAL as `dump-logs`, `wal grep` and `wal follow` show it to a person: each entry with
 * its outcome, its time and what it changed.
 */
export class WalView {
  readonly parts: Parts;
  readonly #fs: Fs;
  readonly #values: EarlierValues;
  readonly #decoding: DecodeOptions;

  private constructor(fs: Fs, parts: Parts, decoding: DecodeOptions) {
    this.parts = parts;
    this.#fs = fs;
    this.#values = new EarlierValues(fs, parts.outcomes.facts?.path);
    this.#decoding = decoding;
  }

  /** @throws NoLogError, WalError, ErrnoException */
  static async open(
    fs: Fs,
    location: string | readonly string[],
    options: OpenOptions,
  ): Promise<WalView> {
    const { last, decoding } = options;
    const files = await findLog(fs, location);
    const survey = new MemberSurvey(last === undefined);
    const openFrom = async (index: number): Promise<MemberLog> =>
      MemberLog.open(fs, await filesFrom(fs, files, index), {
        ...options,
        onRecord: survey.onRecord,
      });
    let log = await (last === undefined
      ? MemberLog.open(fs, location, { ...options, onRecord: survey.onRecord })
      : openFrom(Number.POSITIVE_INFINITY));
    try {
      if (last === undefined) return await WalView.of(fs, { log, survey }, decoding);
      // Where the WAL ends is known only once its last file is read.
      const lacksFiles = log.reader.files.files.length < files.files.length;
      if (lacksFiles && firstNeeded(log, last) <= log.reader.outline.firstIndex) {
        await log.close();
        log = await openFrom(firstNeeded(log, last) - 1);
      }
      const entries = tailOf(log.reader, firstNeeded(log, last));
      await entries.entries((entry) => (entry.isVerified ? survey.takeEntry(entry) : undefined));
      return await WalView.of(fs, { log, survey, files, entries }, decoding);
    } catch (error) {
      await log.close();
      throw error;
    }
  }

  /** Makes the view of a WAL that was opened with the survey's `onRecord`. */
  static async of(
    fs: Fs,
    opened: Pick<Parts, 'log' | 'survey'> & Partial<Pick<Parts, 'files' | 'entries'>>,
    decoding: DecodeOptions,
    storedTimes?: StoredTimes,
  ): Promise<WalView> {
    const { log, survey, files = log.reader.files, entries = log.reader } = opened;
    survey.terms.takeOutline(log.reader.outline);
    if (log.facts !== undefined) await survey.names.readDatabase(fs, log.facts.path);
    const outcomes = await (entries === log.reader
      ? log.outcomes()
      : LogOutcomes.find(fs, entries, log.facts));
    const chronology = await chronologyOfEntries(log, decoding, {
      part: { entries, outcomes },
      storedTimes,
    });
    return new WalView(fs, { log, files, entries, survey, outcomes, chronology }, decoding);
  }

  /**
   * Describes the chosen entries, in the order in which they were written.
   * @returns lines for the user about what the descriptions may lack
   */
  async describe(
    choice: EntryChoice,
    take: (entry: DescribedEntry) => void | Promise<void>,
  ): Promise<string[]> {
    const { entries, outcomes, chronology } = this.parts;
    const { from = 0, to, withReplaced, isWanted } = choice;
    const leases = await LeaseEnds.open(this.#fs, entries, outcomes);
    let next = 0;
    const visit = (entry: LogEntry): Promise<void> | undefined => {
      const isReplaced = entry.status === 'replaced';
      if (!isReplaced) {
        if (entry.index !== next || !entry.isVerified) this.#values.forgetAll();
        next = entry.index + 1;
      }
      const [logged, outcome] = [loggedRequestOf(entry), outcomes.of(entry)];
      const remember = (): void => {
        this.#values.take(logged, outcome);
        leases.take(entry, logged);
      };
      if (entry.index < from || isWanted?.(entry) === false) return void remember();
      const status = outcomes.isCommitted(entry) ? 'committed' : entry.status;
      // The chronology has the time of the entry that took this index in the end.
      const time = isReplaced
        ? { notBefore: undefined, notAfter: undefined }
        : chronology.boundsOf(entry.index);
      const ending =
        logged.kind === 'leaseRevoke' ? leases.of(entry, logged.request.ID) : undefined;
      return Promise.resolve(ending)
        .then((leaseEnd) =>
          this.#described({ entry, logged, outcome, status, time, leaseEnd }, choice),
        )
        .then(take)
        .then(remember);
    };
    try {
      await entries.entries(visit, { to, withReplaced });
      return leases.notes;
    } finally {
      await leases.close();
      await this.#values.close();
    }
  }

  /** Takes each entry that a running member writes, whether or not it is shown. */
  takeNew(entry: DescribedEntry['entry']): void {
    this.parts.survey.takeEntry(entry);
    this.parts.survey.terms.takeEntry(entry);
  }

  /** Describes an entry of a running member. Its outcome is not known yet. */
  async describeNew(
    entry: DescribedEntry['entry'],
    millis: number | undefined,
    choice: Pick<EntryChoice, 'isWantedWrite'>,
  ): Promise<DescribedEntry> {
    const time = { notBefore: millis, notAfter: millis };
    const known = {
      entry,
      logged: loggedRequestOf(entry),
      outcome: UNKNOWN,
      status: undefined,
      time,
    };
    return this.#described(known, choice).finally(() => this.#values.close());
  }

  close(): Promise<void> {
    return this.parts.log.close();
  }

  async #described(
    known: Omit<DescribedEntry, 'election' | 'writes' | 'moreWrites'>,
    { isWantedWrite }: Pick<EntryChoice, 'isWantedWrite'>,
  ): Promise<DescribedEntry> {
    const all = known.leaseEnd
      ? leaseDeletions(known.leaseEnd)
      : await this.#values.madeWrites(requestedWrites(known.logged, known.outcome), known.outcome);
    const matching = all.filter(({ write }) => isWantedWrite?.(writtenKeysOf(write)) === true);
    const writes: DescribedWrite[] = [];
    for (const write of (matching.length > 0 ? matching : all).slice(0, MAX_WRITES)) {
      writes.push(await describeWrite(write, known.outcome, this.#values, this.#decoding));
    }
    const election = this.parts.survey.terms.electionAt(known.entry);
    return { ...known, election, writes, moreWrites: all.length - writes.length };
  }
}

function leaseDeletions({ keys }: LeaseEnd): RequestedWrite[] {
  return keys.map(({ key, isCertain }) => ({
    write: { kind: 'delete', range: boundsOf({ key, rangeEnd: EMPTY_BYTES }) },
    isAlternative: !isCertain,
    demanded: undefined,
  }));
}

/** Revisions are counted from the database's last entry, so that one is needed too. */
function firstNeeded({ reader, facts }: MemberLog, last: number): number {
  const { lastIndex } = reader.outline;
  return Math.min(lastIndex - last + 1, facts?.appliedIndex || lastIndex);
}
