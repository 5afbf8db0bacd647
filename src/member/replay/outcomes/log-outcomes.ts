import type { Fs } from '../../../base/platform/files/fs.js';
import { ConfChangeType } from '../../../protocol/proto/gen/raftpb/raft.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import type { AdmissionProofs } from './admission.js';
import type { Write } from './executions.js';
import { LogPositions } from './log-positions.js';
import { LogSurvey } from './log-survey.js';
import { loggedRequestOf } from './logged-request.js';
import {
  type Bounds,
  Contradiction,
  type NestedResults,
  type Outcome,
  UNKNOWN,
} from './outcome.js';
import { isOpaque, OutcomePass } from './outcome-pass.js';
import { RevisionBounds } from './revision-bounds.js';
import { RevisionTraces } from './revision-traces.js';
import type { StoredFacts } from './stored-facts.js';

/** The log is read at most this often. Each pass can use what the one before has found. */
const MAX_PASSES = 6;
/** Rows are compared for at most this many revisions, the latest ones. */
const MAX_REVISIONS = 4_000_000;
/** The results of nested transactions are kept for at most this many entries. */
const MAX_NESTED = 100_000;

/** {@link LogOutcomes.firstClearRevision} looks for an exact revision in this many entries. */
const MAX_UNCLEAR = 100;

const NOT_COMMITTED: Outcome = { kind: 'not-committed', changesKeys: false };
const PENDING: Outcome = { ...UNKNOWN, reason: 'not committed as far as this log tells' };
const UNCERTAIN: Outcome = { ...UNKNOWN, reason: 'may have been overwritten' };

/** Receives what happened to the keys, in the order of the log. */
export interface WriteVisitor {
  /**
   * Called for each request that changed keys or may have.
   * @param revision the revision after the request
   */
  writes(writes: readonly Write[], outcome: Outcome, revision: Bounds): void | Promise<void>;
  /** Called where any key may have changed, with the revisions before and after. */
  gap(before: Bounds, after: Bounds): void;
}

/**
 * What became of each request in a log: whether it was applied or refused, which branch it took,
 * and which revision it made. `wal grep`, `history` and the checks of a database need this, because
 * a log has only the requests.
 *
 * The outcomes are found by applying the requests again to a state that may be only partly known
 * (`outcome-pass.ts`). Knowledge comes from both ends: a log that begins with its cluster starts
 * from an empty store, and the member's database has the revision, rows, users and alarms after
 * some entry. What one pass learns can decide earlier requests, so passes are repeated until
 * nothing new is found. Whatever the files do not prove stays unknown.
 */
export class LogOutcomes {
  readonly #log: EntryLog;
  readonly #positions: LogPositions;
  readonly #committed: number;
  readonly #bounds: RevisionBounds;
  readonly #proofs: AdmissionProofs = new Set();
  /**
   * The outcome of each entry, by its position (see `LogPositions`). There are only a few different
   * outcomes, so each is stored once in `#distinct`, and this array has indexes into that list.
   */
  readonly #codes: Uint8Array;
  readonly #distinct: Outcome[] = [UNKNOWN];
  /** By position. Few entries have them, and they differ too much for `#distinct`. */
  readonly #nested = new Map<number, NestedResults>();
  #survey: LogSurvey | undefined;
  /** Whether the state before the first entry is known to be empty. */
  readonly beginsEmpty: boolean;
  /** Undefined if there is no database, or if it contradicts the log. */
  readonly facts: StoredFacts | undefined;

  private constructor(
    log: EntryLog,
    committed: number,
    beginsEmpty: boolean,
    facts: StoredFacts | undefined,
  ) {
    this.#log = log;
    this.#committed = committed;
    this.#positions = new LogPositions(log.outline, committed);
    this.#bounds = new RevisionBounds(this.#positions.count);
    this.#codes = new Uint8Array(this.#positions.count + 1);
    this.beginsEmpty = beginsEmpty && this.#positions.firstIndex === 1;
    this.facts = facts;
  }

  /**
   * Works out the outcomes. This reads the log again, several times if it has lost its beginning.
   * @param facts those of the member's database, read before the log was opened
   * @throws WalError, ErrnoException
   */
  static async find(fs: Fs, log: EntryLog, facts: StoredFacts | undefined): Promise<LogOutcomes> {
    // Two assumptions may contradict the log, and are then dropped in turn. The first is that the
    // store was empty before entry 1, which is false if the member began a new log on an old
    // database. The second is that the database belongs to this log. If nothing fits, all outcomes
    // stay unknown.
    return (
      (await LogOutcomes.given(fs, log, facts)) ??
      (log.outline.beginsEmpty ? await LogOutcomes.given(fs, log, facts, false) : undefined) ??
      (facts && (await LogOutcomes.given(fs, log, undefined, false))) ??
      new LogOutcomes(log, 0, false, undefined)
    );
  }

  /** Like {@link find}, but returns undefined if the log and the facts cannot both be true. */
  static async given(
    fs: Fs,
    log: EntryLog,
    facts: StoredFacts | undefined,
    beginsEmpty = log.outline.beginsEmpty && facts?.trusted !== 'users-and-leases',
  ): Promise<LogOutcomes | undefined> {
    const outcomes = new LogOutcomes(log, await committedIndex(log, facts), beginsEmpty, facts);
    try {
      await outcomes.#solve(fs);
      return outcomes;
    } catch (error) {
      if (error instanceof Contradiction) return undefined;
      throw error;
    }
  }

  /** Returns the revisions before and after an entry that is verified and committed. */
  revisionsAround(index: number): readonly [Bounds, Bounds] | undefined {
    const position = this.#positions.of(index);
    return position ? [this.#bounds.after(position - 1), this.#bounds.after(position)] : undefined;
  }

  /** The revision before the first entry, and after the last one that is committed. */
  get revisions(): { readonly first: Bounds; readonly last: Bounds } {
    return { first: this.#bounds.after(0), last: this.#bounds.after(this.#positions.count) };
  }

  /**
   * The first revision that is known exactly, from which on the log tells the history. The outcomes
   * of the first requests in a purged log often depend on the unknown state before it.
   */
  get firstClearRevision(): number {
    for (let position = 0; position <= Math.min(MAX_UNCLEAR, this.#positions.count); position++) {
      const { low, high } = this.#bounds.after(position);
      if (low === high) return low;
    }
    return this.#bounds.after(0).high;
  }

  of({ index, status, isVerified }: Pick<LogEntry, 'index' | 'status' | 'isVerified'>): Outcome {
    if (status === 'replaced') return NOT_COMMITTED;
    if (status === 'uncertain') return UNCERTAIN;
    const position = this.#positions.of(index);
    if (position === undefined) {
      return status === 'pending' && isVerified && index > this.#committed ? PENDING : UNKNOWN;
    }
    const common = this.#distinct[this.#codes[position] as number] as Outcome;
    const nested = common.succeeded === undefined ? undefined : this.#nested.get(position);
    const { kind, changesKeys, reason, succeeded } = common;
    const { low, high } = this.#bounds.after(position);
    const revision = changesKeys === true && low === high ? low : undefined;
    if (revision === undefined && nested === undefined) return common;
    // Spreading `common` would take longer than decoding the entry.
    return { kind, changesKeys, reason, succeeded, nested, revision };
  }

  /** Like the `revision` of {@link of}, but cheap enough for each entry of a log. */
  revisionOf({ index, status }: Pick<LogEntry, 'index' | 'status'>): number | undefined {
    const position =
      status === 'replaced' || status === 'uncertain' ? undefined : this.#positions.of(index);
    if (position === undefined) return undefined;
    const { low, high } = this.#bounds.after(position);
    const { changesKeys } = this.#distinct[this.#codes[position] as number] as Outcome;
    return changesKeys === true && low === high ? low : undefined;
  }

  /** Whether an entry is committed, which the log's own commit index may not show yet. */
  isCommitted({ index, status }: Pick<LogEntry, 'index' | 'status'>): boolean {
    return status === 'committed' || (status === 'pending' && index <= this.#committed);
  }

  /** Returns the revisions that an entry can have made; undefined if it changed no key. */
  revisionsOf(entry: Pick<LogEntry, 'index' | 'status' | 'isVerified'>): Bounds | undefined {
    return this.of(entry).changesKeys === false ? undefined : this.revisionsAt(entry.index);
  }

  /** Returns the revisions that any entry with an index can have made, if it changed keys. */
  revisionsAt(index: number): Bounds {
    const [first, second = first] = this.#positions.around(index);
    const any = { low: 1, high: Number.POSITIVE_INFINITY };
    if (first === undefined || second === undefined) return any;
    const isOwn = first.index === index && first === second;
    const before = first.index <= index ? this.#bounds.after(first.position - +isOwn) : any;
    const after = second.index >= index ? this.#bounds.after(second.position) : any;
    return { low: Math.max(before.low + 1, isOwn ? after.low : 0), high: after.high };
  }

  /** Reads the log once more, for the writes that were made. */
  async visitWrites(visitor: WriteVisitor): Promise<void> {
    await this.#pass(visitor);
  }

  /** @throws Contradiction */
  async #solve(fs: Fs): Promise<void> {
    const bounds = this.#bounds;
    const facts = this.facts?.trusted === 'users-and-leases' ? undefined : this.facts;
    if (this.beginsEmpty) bounds.limit(0, 1, 1);
    for (const { position, index } of facts ? this.#positions.around(facts.appliedIndex) : []) {
      const { appliedIndex, revision } = facts as StoredFacts;
      // The database's last entry may lie in a gap of the log, so that `index` is before it. An
      // entry makes at most one revision, so counting back gives the lowest revision at `index`.
      const least = facts?.trusted === undefined ? 1 : revision - (appliedIndex - index);
      const low = index >= appliedIndex ? revision : least;
      bounds.limit(position, low, index <= appliedIndex ? revision : Number.POSITIVE_INFINITY);
    }
    let known = -1;
    for (let pass = 1; pass <= MAX_PASSES; pass++) {
      const open = await this.#pass();
      bounds.narrow();
      // Reading the database's rows costs a pass, so it is done only if outcomes are still open, or
      // if the caller wants to know whether these rows contradict the log.
      const needsRows = open > 0 ? pass === (this.beginsEmpty ? 2 : 1) : facts?.trusted;
      if (facts !== undefined && needsRows && !bounds.traces) await this.#trace(fs, facts);
      if (open === 0) return;
      if (pass > 1 && bounds.progress + this.#proofs.size === known) return;
      known = bounds.progress + this.#proofs.size;
    }
  }

  /**
   * Applies all requests once. Returns the number of outcomes that another pass might still find.
   */
  async #pass(visitor?: WriteVisitor): Promise<number> {
    const { beginsEmpty, facts } = this;
    const bounds = this.#bounds;
    const proofs = this.#proofs;
    const pass = new OutcomePass({ bounds, beginsEmpty, facts, survey: this.#survey, proofs });
    const applied = facts?.appliedIndex ?? 0;
    const survey = this.#survey === undefined ? new LogSurvey(facts) : undefined;
    const { firstIndex, lastIndex } = this.#positions;
    if (applied < firstIndex - 1) survey?.gap(Number.POSITIVE_INFINITY);
    let open = 0;
    const tellGap = (position: number) => {
      visitor?.gap(bounds.after(position - 1), bounds.after(position));
    };
    await this.#positions.visit(this.#log, {
      gap: (position, from, to) => {
        if (from <= applied) survey?.gap(to);
        pass.gap(position, to - from + 1);
        tellGap(position);
      },
      entry: (position, entry) => {
        const logged = loggedRequestOf(entry);
        survey?.take(entry.index, logged);
        const outcome = pass.take(position, entry.index, logged);
        this.#codes[position] = this.#codeOf(outcome);
        if (outcome.nested && (this.#nested.size < MAX_NESTED || this.#nested.has(position)))
          this.#nested.set(position, outcome.nested);
        if (isOpaque(logged)) {
          if (entry.index <= applied) survey?.gap(entry.index);
          tellGap(position);
        } else if (outcome.changesKeys !== false) {
          const revision = bounds.after(position);
          if (outcome.kind === 'unknown' || revision.low !== revision.high) open += 1;
          return visitor?.writes(pass.writes, outcome, revision);
        } else if (outcome.kind === 'unknown' && 'caller' in logged) open += 1;
        return undefined;
      },
    });
    if (applied > lastIndex) survey?.gap(Number.POSITIVE_INFINITY);
    this.#survey ??= survey;
    return open;
  }

  /**
   * Matches the database's rows with the requests that can have made them, which narrows the
   * bounds.
   */
  async #trace(fs: Fs, facts: StoredFacts): Promise<void> {
    const bounds = this.#bounds;
    const first = Math.max(bounds.after(0).low, facts.revision - MAX_REVISIONS) + 1;
    const traces = new RevisionTraces(this.#positions.count, first, facts.revision);
    await this.#positions.visit(this.#log, {
      gap: (position) => traces.takeRequest(position, { kind: 'idle' }),
      entry: (position, entry) => traces.takeRequest(position, loggedRequestOf(entry)),
    });
    await traces.readRows(fs, facts);
    bounds.traces = traces;
    bounds.narrow();
    bounds.pinByUpdates();
    bounds.narrow();
  }

  #codeOf(outcome: Outcome): number {
    const { kind, changesKeys, reason, succeeded } = outcome;
    const code = this.#distinct.findIndex(
      (other) =>
        other.kind === kind &&
        other.changesKeys === changesKeys &&
        other.reason === reason &&
        other.succeeded === succeeded,
    );
    if (code >= 0) return code;
    const { nested: _, ...common } = outcome;
    return this.#distinct.push(common) - 1;
  }
}

/**
 * Returns the index of the last entry that is committed. The commit index in a log lags: the
 * database may have later entries, and the only member of a cluster commits all that it writes.
 */
export async function committedIndex(
  log: EntryLog,
  facts: StoredFacts | undefined,
): Promise<number> {
  const { hardState, lastIndex, beginsEmpty, gaps } = log.outline;
  const applied = facts?.appliedIndex ?? 0;
  // The database proves that the entries up to `applied` are committed. But if the log ends before
  // `applied`, a later leader may have replaced its last entries, so it proves nothing about them.
  const known = Math.max(hardState.commit, log.files.isWhole && applied <= lastIndex ? applied : 0);
  if (known >= lastIndex) return known;
  const hasAll = facts === undefined ? beginsEmpty : applied >= log.outline.firstIndex - 1;
  if (!hasAll || applied > lastIndex || gaps.some(({ to }) => to > applied)) return known;
  const members = new Set(facts?.members);
  let most = 0;
  await log.entries(
    (entry) => {
      const logged = entry.type === 0 ? undefined : loggedRequestOf(entry);
      if (logged?.kind === 'conf') {
        const { type, nodeId = 0n } = logged.request;
        if (type !== ConfChangeType.ConfChangeRemoveNode) members.add(nodeId);
        else if (entry.index <= known) members.delete(nodeId);
      }
      if (entry.index > known) most = Math.max(most, members.size);
    },
    { from: applied + 1 },
  );
  return most === 1 ? lastIndex : known;
}
