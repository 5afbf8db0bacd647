/** What a client was told about a request. */
export interface AgedRequest {
  /** Index of its log entry; undefined if the server refused it before it proposed it. */
  readonly index: number | undefined;
  /** As `wal grep --kind` names it. */
  readonly kind: 'put' | 'delete_range' | 'txn' | 'lease_grant' | 'lease_revoke' | 'compaction';
  /** Empty before authentication was enabled. */
  readonly user: string;
  readonly outcome: 'applied' | 'refused' | 'comparison-failed' | 'no-effect' | 'not-committed';
  /** Set if the request changed keys. */
  readonly revision?: number | undefined;
  /** The keys or prefixes that it names. */
  readonly keys: readonly string[];
  /** The first value that it would write. No two requests have the same one. */
  readonly value?: string | undefined;
}

/** A change that a client saw acknowledged. */
export interface AgedChange {
  readonly revision: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  /** In decimal; `0` without a lease. */
  readonly lease: string;
  readonly user: string;
}

/** The right answers about an aged directory. No reader of files had a part in them. */
export interface AgedRecord {
  readonly requests: readonly AgedRequest[];
  readonly changes: readonly AgedChange[];
  readonly revision: number;
  readonly compacted: number;
  /** The first member's data directory at earlier stops, oldest first. */
  readonly olderCopies: readonly { readonly revision: number; readonly directory: string }[];
}

/** Returns the keys and values at a revision, sorted by key. */
export function keysAt(
  record: Pick<AgedRecord, 'changes' | 'revision'>,
  revision = record.revision,
): Map<string, string> {
  const keys = new Map<string, string>();
  for (const change of record.changes) {
    if (change.revision > revision) break;
    if (change.value === undefined) keys.delete(change.key);
    else keys.set(change.key, change.value);
  }
  return new Map([...keys].sort(([a], [b]) => (a < b ? -1 : 1)));
}
