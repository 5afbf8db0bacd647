import type { Bounds } from '../../../member/replay/outcomes/outcome.js';
import { SMALL_BUCKETS } from '../../../member/replay/state/replay.js';
import type { Row } from '../../../storage/backend/backend.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import {
  type CompactionMarks,
  readCompactionMarks,
} from '../../../storage/mvcc/compaction-marks.js';
import { mainRevisionOf, subRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import type { ExaminedDatabase } from '../../replay/examination/examine-database.js';
import {
  lastPutIn,
  MAX_FINAL_DELETIONS,
  soundBuckets,
  treeParts,
} from '../../replay/examination/sound-pages.js';
import { complementOf, FIRST_CHANGE } from '../context/revision-ranges.js';
import { type Copy, positionOf } from './copy.js';
import { hasLmdbName } from './file-views.js';

const NO_END = Number.POSITIVE_INFINITY;

/**
 * A database file may hold the trees of several commits (see `file-views.ts`). This is what the
 * whole file tells about the commit that is being read.
 */
interface CommitContext {
  /** The highest revision of a put on any page of the file. */
  readonly lastPut: number;
  /** Whether the file was copied while its member ran, so that any page may be of another time. */
  readonly isLiveCopy: boolean;
  /**
   * Whether one of the file's two meta pages points to the commit. Any other commit was found by
   * searching the file, and its pages may have been reused for other data.
   */
  readonly isNamed: boolean;
}

/**
 * Describes a database of which some pages or rows cannot be read, as a copy for the merge. This
 * reads its tree once, to find out which revisions it still has completely.
 */
export async function damagedCopy(
  view: DatabaseView,
  examined: ExaminedDatabase,
  source: Pick<Copy, 'name' | 'witness'>,
  { lastPut, isLiveCopy, isNamed }: CommitContext,
): Promise<Copy> {
  const marks = await compactionMarksOf(view);
  const compacted = marks && Math.max(marks.scheduled ?? 0, marks.finished ?? 0);
  const tree = await surveyTree(view, compacted);
  // If the tree ends without damage, but other pages have newer puts, the commit may point to a
  // page that was reused for some other part of the keys. That happens in a file that was copied
  // while its member ran. Any row may then be missing, so all revisions count as a gap.
  if (tree.revision < lastPut && tree.gaps.at(-1)?.high !== NO_END)
    tree.gaps.push({ low: 0, high: NO_END });
  const revision = Math.max(tree.revision, compacted ?? 0);
  const damage = examined.verdict?.isSound === false ? examined.verdict.damage : undefined;
  const isLmdb = hasLmdbName(view.path);
  // Whether it is known where the damage is: in a gap of the tree, in a certain row, or in a small
  // bucket. In an LMDB file, which has checksums, damage always shows where it is.
  const isLocated =
    isLmdb ||
    tree.gaps.length > 0 ||
    damage?.row !== undefined ||
    (await soundBuckets(view, SMALL_BUCKETS)) === undefined;
  // After the last compaction, revisions are consecutive, so a missing one is noticed. Before it,
  // most revisions are absent anyway, and a lost row is not noticed. So the copy does not cover the
  // compacted revisions if the damage may be anywhere, or if the tree may consist of reused pages
  // (`mayBeForeign`).
  const mayBeForeign = isLiveCopy || (!isNamed && tree.revision < (compacted ?? 0));
  const mayBeAnywhere = tree.hasFailed || !isLocated || mayBeForeign;
  const unseen = mayBeAnywhere ? [{ low: 0, high: compacted ?? revision }] : [];
  return {
    ...source,
    origin: 'member',
    view,
    rows: () => soundRows(view),
    covered: complementOf([...tree.gaps, ...unseen], revision),
    compacted: compacted ?? revision,
    mayHaveObsoleteRows: mayBeForeign || (marks?.finished ?? 0) !== compacted,
    provedAfter: examined.checksumsProveAfter,
    provedBy: 'checksums',
    hasHash: false,
    condition: tree.gaps.at(-1)?.high === NO_END ? 'end-lost' : 'damaged',
    revision,
    position: positionOf(examined),
    faultyBucket: damage?.row?.bucket,
    bytes: 0,
  };
}

/** Reads up to which revision a database is compacted. Returns undefined if that cannot be read. */
export async function compactionMarksOf(view: DatabaseView): Promise<CompactionMarks | undefined> {
  const rows = (await soundBuckets(view, ['meta']))?.get('meta');
  if (rows === undefined) return undefined;
  const backend = new MemoryBackend();
  for (const row of rows) backend.put('meta', ...row);
  return readCompactionMarks(backend);
}

async function* soundRows(view: DatabaseView): AsyncGenerator<readonly Row[]> {
  for await (const part of treeParts(view)) if (part.kind === 'rows') yield part.rows;
}

/**
 * Walks a damaged tree. Returns the revisions of which it may lack rows (`gaps`), the last revision
 * that it has, and whether damage ended the walk (`hasFailed`).
 */
async function surveyTree(view: DatabaseView, compacted: number | undefined) {
  const gaps: Bounds[] = [];
  let [revision, lastPut] = [FIRST_CHANGE - 1, 0];
  let [isInGap, hasFailed] = [false, false];
  for await (const part of treeParts(view)) {
    hasFailed ||= part.kind === 'failure';
    if (part.kind !== 'rows') {
      // The neighbours of a compacted row may be far away. If the revisions between them counted as
      // lost, older sources would fill them with keys that have been deleted.
      const only = part.kind === 'gap' ? part.revision : undefined;
      if (only !== undefined && only <= (compacted ?? 0)) gaps.push({ low: only, high: only });
      else isInGap = true;
      continue;
    }
    for (const row of part.rows) {
      const next = mainRevisionOf(row[0]);
      lastPut = Math.max(lastPut, lastPutIn([row]));
      // A row with a revision so much higher than that of the last put must be a deletion whose
      // revision is damaged. It counts as a gap.
      if (next > Math.max(lastPut, compacted ?? 0) + MAX_FINAL_DELETIONS) {
        isInGap = true;
        continue;
      }
      // A transaction writes several rows with one revision. So the last revision before a gap may
      // have lost rows, and so may the first one after the gap, unless its first row is here.
      const high = subRevisionOf(row[0]) === 0 ? next - 1 : next;
      if (isInGap) gaps.push({ low: revision, high });
      else if (next > Math.max(revision, compacted ?? next) + 1)
        gaps.push({ low: revision + 1, high });
      [revision, isInGap] = [next, false];
    }
  }
  if (isInGap) gaps.push({ low: revision, high: NO_END });
  return { gaps, revision, hasFailed };
}
