import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import type { Entry } from '../../raft/types.js';
import type { Backend } from '../../storage/backend/backend.js';
import { numberRow } from '../../storage/backend/row-form.js';
import {
  decodeFingerprint,
  type EntryFingerprint,
  encodeFingerprint,
  FINGERPRINT_KEY,
} from '../../storage/entry-fingerprint.js';
import { META, readMeta } from '../../storage/mvcc/meta-rows.js';
import type { IndexRange } from '../auth/token-provider.js';

/**
 * The index and term of the last applied entry, and the Raft configuration after it. They are
 * committed in the same batch as the changes of that entry, so a restart applies exactly the
 * missing entries (etcd: server/etcdserver/cindex/cindex.go).
 */
export class ConsistentIndex {
  readonly #backend: Backend;
  #index = 0;
  #term = 0;
  #confState: string | undefined;
  #confStateChanged = false;
  #storedIndex = 0;
  #lastContent = 0;
  #beforeEntry = 0;
  /** The index that was loaded last. Whether its entry was empty is not stored. */
  #loadedIndex = 0;
  #lastRequest: Entry | undefined;
  #failure: Error | undefined;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.restore();
    backend.setPreCommitHook(() => this.#store());
  }

  /** Loads the values from the backend. */
  restore(): void {
    this.#index = storedIndexOf(this.#backend);
    this.#term = readMeta(this.#backend, META.term) ?? 0;
    this.#storedIndex = this.#index;
    this.#lastContent = this.#index;
    this.#loadedIndex = this.#index;
    this.#lastRequest = undefined;
  }

  /**
   * Like {@link restore}, for a database that holds the state at `index`. The index stored in the
   * database may be lower, because some etcd releases do not count entries that change nothing.
   */
  restoreAtLeast(index: number, term: number): void {
    this.restore();
    this.#confStateChanged = false;
    if (index <= this.#index) return;
    this.#index = index;
    this.#term = term;
  }

  get index(): number {
    return this.#index;
  }

  get term(): number {
    return this.#term;
  }

  /**
   * The index of the last non-empty entry before the entry that is being applied. As in etcd, this
   * index is part of simple tokens, which must be the same on all members.
   */
  get beforeEntry(): number {
    return this.#beforeEntry;
  }

  /**
   * The values that other members may have for {@link beforeEntry}. A member that has just started
   * or installed a snapshot takes its last entry for a non-empty one, so its value can be too high.
   */
  get beforeEntryElsewhere(): IndexRange {
    const isCertain = this.#beforeEntry > this.#loadedIndex;
    return { least: isCertain ? this.#beforeEntry : 0, most: this.#index - 1 };
  }

  /** Advances the index and term to the entry that is being applied. They never decrease. */
  advance(index: number, term: number, hasContent: boolean): void {
    if (index <= this.#index) return;
    this.#index = index;
    this.#term = term;
    if (!hasContent) return;
    this.#beforeEntry = this.#lastContent;
    this.#lastContent = index;
  }

  /** Makes the commits store a fingerprint. Call it for every entry, before that is applied. */
  noteForFingerprint(entry: Entry): void {
    // The first entries of a cluster have no request ids, and a restore writes them anew.
    if (entry.data.length > 0 && entry.term > BOOTSTRAP_TERM) this.#lastRequest = entry;
  }

  storedFingerprint(): EntryFingerprint | undefined {
    return decodeFingerprint(this.#backend.get('meta', FINGERPRINT_KEY), this);
  }

  /**
   * Prevents all further commits of the backend, because an entry was not applied completely. After
   * a restart, the member reapplies all entries since the last commit.
   */
  fail(cause: unknown): void {
    this.#failure ??= new Error(`the log entry ${this.#index} was not applied: ${String(cause)}`, {
      cause,
    });
  }

  /** Returns the stored configuration as JSON, or undefined if there is none. */
  storedConfState(): string | undefined {
    return readMeta(this.#backend, META.confState);
  }

  /** @param confState the configuration as JSON */
  setConfState(confState: string): void {
    this.#confState = confState;
    this.#confStateChanged = true;
  }

  #store(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#index !== this.#storedIndex) {
      this.#storedIndex = this.#index;
      this.#backend.put('meta', META.appliedIndex.key, numberRow(this.#index));
      if (this.#term > 0) this.#backend.put('meta', META.term.key, numberRow(this.#term));
      if (this.#lastRequest !== undefined) {
        this.#backend.put('meta', FINGERPRINT_KEY, encodeFingerprint(this, this.#lastRequest));
      }
    }
    if (this.#confStateChanged && this.#confState !== undefined) {
      this.#confStateChanged = false;
      this.#backend.put('meta', META.confState.key, Buffer.from(this.#confState));
    }
  }
}

/** Returns the index of the last entry whose changes a database has. */
export function storedIndexOf(database: Pick<Backend, 'get'>): number {
  return readMeta(database, META.appliedIndex) ?? 0;
}
