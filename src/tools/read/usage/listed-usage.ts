import { type KeyText, keyBytes } from '../../../base/bytes.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyValueSize } from '../../../protocol/proto/hot/key-value.js';
import { REVISION_KEY_BYTES } from '../../../storage/mvcc/revision-key.js';
import { type KeySource, prefixRange } from '../../sources/source.js';
import { type LevelEntry, type LevelOptions, listLevel } from '../list-level.js';

/** What one listing may read. The keys after that are only counted. */
const BUDGET = { keys: 40_000, bytes: 64 * 1024 * 1024 };

interface ListedUsage {
  readonly entries: readonly LevelEntry[];
  /** The keys from `name` on, which were not read. Their size is a guess from that of the others. */
  readonly unread:
    | { readonly name: KeyText; readonly keys: number; readonly bytes: number }
    | undefined;
}

/**
 * Lists a level with the sizes that `data du` gives its current values, but without a snapshot. In a
 * large range, sizes are estimates.
 */
export async function listedUsage(
  source: KeySource,
  options: Pick<LevelOptions, 'prefix' | 'separator' | 'budget' | 'signal'> & {
    readonly revision: number;
  },
): Promise<ListedUsage> {
  const { prefix, revision, budget = BUDGET } = options;
  const listing = { ...options, budget, limit: budget.keys, sizeOf: rowBytes };
  const { entries, next } = await listLevel(source, listing);
  if (next === undefined) return { entries, unread: undefined };
  const rest = { ...prefixRange(keyBytes(prefix)), key: keyBytes(next) };
  const keys = await source.count(rest, revision);
  const sum = (field: 'keys' | 'bytes') => entries.reduce((all, entry) => all + entry[field], 0);
  const bytes = Math.round((keys * sum('bytes')) / sum('keys'));
  return { entries, unread: { name: next, keys, bytes } };
}

/** Returns the size of the row in which etcd stores a value. */
function rowBytes(keyValue: KeyValue, valueBytes: number): number {
  return REVISION_KEY_BYTES + keyValueSize(keyValue, valueBytes);
}
