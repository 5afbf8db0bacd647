import type { Join } from '../../../base/history-match.js';
import { shellWord } from '../../../base/shell-word.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { EXACT_MILLIS, type TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import type {
  OpenHistory,
  StoreReader,
  TimelineOutline,
} from '../../backup/reading/store-reader.js';
import type { Restore } from '../lineage.js';
import type { TimesRequest } from '../source.js';
import { Chronology } from '../time/chronology.js';
import { timeText } from '../time/moment.js';
import { type Extent, type ExtentGroup, extentsUpTo, type GrowingLineage } from './extent.js';
import { storedExtents } from './stored-extents.js';

/*
 * Presents one timeline of a store, and its ancestors up to their branch points, as one place of a
 * joined history. Finding a branch point may unpack backups, so an ancestor is added only when a
 * read goes back that far.
 */

/** One timeline of the lineage. */
interface Part {
  readonly timeline: TimelineOutline;
  readonly group: ExtentGroup;
  /** Its last revision that belongs to the history. */
  readonly last: number;
  /** The restore that has left it; undefined for the timeline that is read. */
  readonly restore?: Restore;
}

export class StoredLineage implements ExtentGroup, GrowingLineage {
  readonly lineage: GrowingLineage = this;
  readonly number: number;
  readonly shortfalls: readonly Shortfall[];
  extents: readonly Extent[];
  restores: readonly Restore[] = [];
  unknownOrigin: string | undefined;
  readonly #store: StoreReader;
  /** Newest first. */
  readonly #parts: [Part, ...Part[]];
  #isAtRoot = false;

  constructor(store: StoreReader, own: OpenHistory) {
    const group = storedExtents(own);
    this.number = own.timeline.number;
    this.shortfalls = own.shortfalls;
    this.extents = extentsUpTo(group.extents, own.last);
    this.#store = store;
    this.#parts = [{ timeline: own.timeline, group, last: own.last }];
  }

  get joins(): Join[] {
    return this.#parts.flatMap(({ group: { joins = [] }, last }) =>
      joins.filter(({ revision }) => revision < last),
    );
  }

  async reachBack(revision: number): Promise<readonly Extent[]> {
    const known = this.extents.length;
    while (!this.#isAtRoot) {
      const oldest = this.#parts.at(-1) as Part;
      if (Math.min(revision, oldest.last) > oldest.timeline.firstBackupRevision) break;
      await this.#addParent(oldest);
    }
    return this.extents.slice(known);
  }

  lastSharedWith(number: number): Promise<number> {
    return this.#store.lastShared(this.number, number);
  }

  async requireNotDropped(millis: number, revision: number): Promise<void> {
    for (const { timeline, group, last, restore } of this.#parts) {
      if (restore === undefined || millis >= restore.beforeMillis) continue;
      if (revision < last || revision > (restore.bumpedTo ?? last)) continue;
      const evidence: TimeEvidence[] = [];
      for await (const each of group.times({ moments: [millis] })) evidence.push(each);
      const wasAhead =
        new Chronology(evidence, timeline.lastRevision).revisionsAt(millis).low > last;
      const wasElsewhere = restore.timeline > restore.parent + 1 && millis > timeline.untilMillis;
      if (!wasAhead && !wasElsewhere) continue;
      const message = `the state of ${timeText(millis)} is not on timeline ${this.number}: a restore has gone back to revision ${last}`;
      const hint = `--from=${shellWord(this.#store.location)} reads the state of that time, and --rev=${last} the restored one`;
      throw new ToolError('failed', message, { hint });
    }
  }

  async *times(request: TimesRequest): AsyncGenerator<TimeEvidence> {
    for (const part of [...this.#parts]) {
      for await (const evidence of part.group.times(request)) yield inheritedTimes(evidence, part);
    }
  }

  async close(): Promise<void> {
    for (const { group } of this.#parts) await group.close();
  }

  async #addParent(child: Part): Promise<void> {
    const origin = await this.#store.originOf(child.timeline.number);
    if (origin.kind === 'unknown') {
      this.unknownOrigin = `the history begins with timeline ${child.timeline.number}: ${origin.reason}; --from=${shellWord(this.#store.location)} --timeline=${origin.previous} reads the one before`;
    }
    this.#isAtRoot = origin.kind !== 'branch';
    if (origin.kind !== 'branch') return;
    const { restore, isCertain } = origin;
    const last = Math.min(child.last, restore.revision);
    const parent = await this.#store.openTimeline(restore.parent);
    const group = storedExtents(parent);
    this.#parts.push({ timeline: parent.timeline, group, last, restore });
    this.extents = [...this.extents, ...extentsUpTo(group.extents, last)];
    if (isCertain && last === restore.revision) this.restores = [restore, ...this.restores];
  }
}

/** Leaves out the times of an ancestor's dropped revisions, whose numbers are used again. */
function inheritedTimes(evidence: TimeEvidence, { timeline, last, restore }: Part): TimeEvidence {
  if (restore === undefined) return evidence;
  const spans = evidence.spans
    .filter(({ first }) => first <= last)
    .map((span) => ({ ...span, last: Math.min(span.last, last) }));
  const { untilMillis } = timeline;
  if (restore.isExact && untilMillis <= restore.beforeMillis) {
    // The next revision was made after the restore, and so after all that the ancestor has stored.
    const notBefore = untilMillis - EXACT_MILLIS;
    spans.push({ first: last + 1, last: last + 1, notBefore, notAfter: Infinity });
  }
  return { ...evidence, spans };
}
