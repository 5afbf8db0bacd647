import type { Bounds } from '../../../member/replay/outcomes/outcome.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isRevisionKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { lastPutIn, scanForRows } from '../../replay/examination/sound-pages.js';
import { suspicionOf } from '../../replay/examination/suspect-values.js';
import { openScratchBackend } from '../../replay/state/replayed-file.js';
import type { Remains } from '../context/remains.js';
import { includes, type RevisionRanges, unionOf } from '../context/revision-ranges.js';
import type { Copy, RowSource } from './copy.js';
import { hasLmdbName } from './file-views.js';

const FIRST_KEY = Buffer.alloc(1);
/** With more ranges than this, every revision counts as skipped. */
const MAX_SKIPPED_RANGES = 500_000;

export interface FreePages extends RowSource {
  /** The highest revision of a put. */
  readonly lastPut: number;
  /**
   * The revisions that some page lacks between two of its rows. A compaction has removed their rows,
   * so any page that still has one is older than that compaction.
   */
  readonly skipped: RevisionRanges;
}

export function isFreePages(source: RowSource): source is FreePages {
  return 'lastPut' in source;
}

/**
 * Finds the rows of some revisions on all pages of a file, also on those that belong to no tree any
 * more. A commit writes each changed page to a new place, so free pages often have old copies of
 * the rows that a damaged page has lost. The rows are collected and sorted in a scratch database.
 */
export async function freePagesOf(
  { fs, scratchPath, cleanups }: Remains,
  { view, witness, provedAfter }: Copy,
  wanted: RevisionRanges,
): Promise<FreePages> {
  const { path } = view;
  const found = await openScratchBackend(fs, scratchPath());
  cleanups.add(() => found.close());
  // A row may be on several pages. The first version that is found is kept, unless its value looks
  // damaged.
  const isWanted = ([key]: Row): boolean => {
    if (!includes(wanted, mainRevisionOf(key))) return false;
    const known = found.get('key', key);
    return known === undefined || suspicionOf(known) !== undefined;
  };
  const isLmdb = hasLmdbName(path);
  const skipped: Bounds[] = [];
  const onLeaf = (leaf: readonly Row[]): void => {
    const revisions = leaf.flatMap(([key]) => (isRevisionKey(key) ? mainRevisionOf(key) : []));
    for (const [at, next] of revisions.entries()) {
      const low = (revisions[at - 1] ?? next) + 1;
      if (low < next && skipped.length < MAX_SKIPPED_RANGES) skipped.push({ low, high: next - 1 });
    }
  };
  await scanForRows({ fs, path }, isLmdb ? 'lmdb' : 'bbolt', isWanted, found, { onLeaf });
  async function* rows(): AsyncGenerator<readonly Row[]> {
    const snapshot = await found.snapshot();
    try {
      for (const row of snapshot.range('key', FIRST_KEY)) yield [row];
    } finally {
      snapshot.close();
    }
  }
  let lastPut = 0;
  for await (const batch of rows()) lastPut = Math.max(lastPut, lastPutIn(batch));
  return {
    name: `free pages of ${path}`,
    witness,
    rows,
    covered: [],
    compacted: 0,
    provedAfter: isLmdb ? provedAfter : Number.POSITIVE_INFINITY,
    provedBy: 'checksums',
    hasHash: false,
    lastPut,
    skipped: skipped.length < MAX_SKIPPED_RANGES ? unionOf(skipped) : [{ low: 0, high: lastPut }],
  };
}
