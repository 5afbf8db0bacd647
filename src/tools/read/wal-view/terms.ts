import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { EntryType } from '../../../raft/types.js';
import type { LogOutline } from '../../../storage/offline/log-outline.js';
import type { HardState } from '../../../storage/wal/record-types.js';

/** A member that is cut off may begin a term every second. Only the latest ones are kept. */
const MAX_TERMS = 100_000;

/** What a WAL proves about an election. It does not record the winner. */
export interface Election {
  /** The term of the entry before. Any terms in between have left no entry. */
  readonly previousTerm: number;
  /** Whom the member voted for, if it voted. That candidate may have lost. */
  readonly vote: bigint | undefined;
}

/** Recognizes elections: a new leader begins its term with an empty entry. */
export class Terms {
  readonly #votes = new Map<number, bigint>();
  /** The first entry of each term, where the WAL shows what precedes it. */
  readonly #starts = new Map<number, { index: number; previousTerm: number }>();
  #last = { index: 0, term: 0 };

  takeState({ term, vote }: HardState): void {
    if (vote !== 0n) setBounded(this.#votes, term, vote);
  }

  takeOutline({ writtenRuns, snapshots }: LogOutline): void {
    const snapshotTerms = new Map(snapshots.map(({ index, term }) => [index, term]));
    for (const { firstIndex, writtenIndex, term, isVerified } of writtenRuns) {
      if (!isVerified) continue;
      const snapshotTerm = snapshotTerms.get(firstIndex - 1);
      if (snapshotTerm) this.#last = { index: firstIndex - 1, term: snapshotTerm };
      this.takeEntry({ index: firstIndex, term });
      this.#last = { index: writtenIndex, term };
    }
  }

  /** Takes an entry in the order in which the member wrote them. */
  takeEntry({ index, term }: Pick<EntryFields, 'index' | 'term'>): void {
    // After missing entries, the term may have begun among those.
    const followsWithoutGap = index <= this.#last.index + 1;
    if (term > this.#last.term && followsWithoutGap && !this.#starts.has(term))
      setBounded(this.#starts, term, { index, previousTerm: this.#last.term });
    this.#last = { index, term };
  }

  voteIn(term: number): bigint | undefined {
    return this.#votes.get(term);
  }

  hasStartOf(term: number): boolean {
    return this.#starts.has(term);
  }

  /** An empty entry within a term is no election: Raft puts one in place of a refused change. */
  electionAt({ index, term, type, data }: EntryFields): Election | undefined {
    const start = this.#starts.get(term);
    if (start?.index !== index || type !== EntryType.Normal || data.length > 0) return undefined;
    return { previousTerm: start.previousTerm, vote: this.#votes.get(term) };
  }
}

function setBounded<Value>(byTerm: Map<number, Value>, term: number, value: Value): void {
  byTerm.set(term, value);
  if (byTerm.size <= MAX_TERMS) return;
  const [oldest = 0] = byTerm.keys();
  byTerm.delete(oldest);
}
