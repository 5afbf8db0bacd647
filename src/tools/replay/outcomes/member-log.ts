import type { Fs } from '../../../base/platform/files/fs.js';
import type { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import type { StoredFacts } from '../../../member/replay/outcomes/stored-facts.js';
import { findLog, type LogFiles } from '../../../storage/offline/find-log.js';
import { mayBeOfRestore } from '../../../storage/offline/log-coverage.js';
import {
  type EntryRange,
  LogReader,
  type LogReaderOptions,
} from '../../../storage/offline/log-reader.js';
import { type LogLimits, limitsOf } from '../../wal/log-limits.js';
import type { LeaseEnds } from './lease-ends.js';
import { readStoredFacts } from './read-facts.js';

export interface MemberLogOptions extends LogReaderOptions {
  /** The member's data directory, if the log is not in it. */
  readonly dataDirectory?: string | undefined;
}

/** A log together with the database of its member, which tells what became of the requests. */
export class MemberLog {
  readonly reader: LogReader;
  /** Undefined if there is no database that can be used. */
  readonly facts: StoredFacts | undefined;
  /** Why a database that should be there cannot be used. */
  readonly databaseProblem: string | undefined;
  /** Where the database is, if it can be used. */
  readonly dataDirectory: string | undefined;
  readonly fs: Fs;
  #outcomes: Promise<LogOutcomes> | undefined;

  private constructor(
    fs: Fs,
    reader: LogReader,
    stored: StoredFacts | string | undefined,
    dataDirectory: string | undefined,
  ) {
    this.fs = fs;
    this.reader = reader;
    this.facts = typeof stored === 'string' ? undefined : stored;
    this.dataDirectory = this.facts && dataDirectory;
    this.databaseProblem = typeof stored === 'string' ? stored : undefined;
  }

  /**
   * @param location what {@link findLog} takes or returns
   * @throws NoLogError, ErrnoException
   */
  static async open(
    fs: Fs,
    location: string | readonly string[] | LogFiles,
    options: MemberLogOptions = {},
  ): Promise<MemberLog> {
    const isFound = typeof location === 'object' && 'files' in location;
    const files = isFound ? location : await findLog(fs, location);
    const directory = options.dataDirectory ?? files.dataDirectory;
    // Read the database first. If the member is running, the log then has every entry that the
    // database has.
    const stored =
      directory === undefined ? undefined : await readStoredFacts(fs, directory, files.directory);
    const reader = await LogReader.open(fs, location, options);
    const { memberId } = reader.outline.identity;
    const isForeign =
      typeof stored === 'object' &&
      stored.members.size > 0 &&
      memberId !== 0n &&
      stored.appliedIndex >= reader.outline.hardState.commit &&
      !mayBeOfRestore(reader.outline, stored.appliedIndex) &&
      !stored.members.has(memberId) &&
      !stored.removedMembers.has(memberId);
    return new MemberLog(
      fs,
      reader,
      isForeign ? 'it belongs to another cluster' : stored,
      directory,
    );
  }

  /**
   * Describes which entries of a range are missing or damaged. If the database has later entries
   * than the log, the log has lost its end, and these count as missing too.
   */
  limits(range?: EntryRange): LogLimits {
    const { outline, files } = this.reader;
    const { gaps, lastIndex, hardState } = outline;
    const from = Math.max(lastIndex, hardState.commit) + 1;
    const to = files.isWhole ? (this.facts?.appliedIndex ?? 0) : 0;
    return limitsOf(
      this.reader,
      range,
      to < from ? gaps : [...gaps, { from, to, cause: 'damage' }],
    );
  }

  /** @throws WalError, ErrnoException */
  outcomes(): Promise<LogOutcomes> {
    this.#outcomes ??= import('../../../member/replay/outcomes/log-outcomes.js').then(
      ({ LogOutcomes }) => LogOutcomes.find(this.fs, this.reader, this.facts),
    );
    return this.#outcomes;
  }

  /** Returns what names the keys of ended leases during one pass. The caller closes it. */
  async leaseEnds(): Promise<LeaseEnds> {
    const { LeaseEnds } = await import('./lease-ends.js');
    return LeaseEnds.open(this.fs, this.reader, await this.outcomes());
  }

  close(): Promise<void> {
    return this.reader.close();
  }
}
