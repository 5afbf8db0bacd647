import { shellWord } from '../../../base/shell-word.js';
import { EXACT_MILLIS, type TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { type Chain, furthestOf } from '../../backup/segments/chain.js';
import type { Ancestry } from '../../backup/timelines/ancestry.js';
import {
  type BranchPoint,
  earlierTimelines,
  numberedTimeline,
  type StoreTimeline,
} from '../../backup/timelines.js';
import type { Shortfall } from '../completeness.js';
import type { Restore } from '../lineage.js';
import type { TimesRequest } from '../source.js';
import { Chronology } from '../time/chronology.js';
import { timeText } from '../time/moment.js';
import {
  type Extent,
  type ExtentGroup,
  extentsUpTo,
  type GrowingLineage,
  type Join,
} from './extent.js';

/*
 * Presents one timeline of a store, and its ancestors up to their branch points, as one place of a
 * joined history. Finding a branch point may unpack backups, so an ancestor is added only when a
 * read goes back that far.
 */

interface LineageOptions {
  /** The store as the user has named it. */
  readonly location: string;
  readonly ancestry: Ancestry;
  readonly shortfalls: readonly Shortfall[];
  readonly open: (timeline: StoreTimeline) => Promise<ExtentGroup>;
  readonly onNotice?: ((line: string) => void) | undefined;
}

/** One timeline of the lineage. */
interface Part {
  readonly timeline: StoreTimeline;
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
  readonly #options: LineageOptions;
  /** Newest first. */
  readonly #parts: [Part, ...Part[]];
  #isAtRoot = false;

  constructor(own: Part, options: LineageOptions) {
    this.number = own.timeline.number;
    this.shortfalls = options.shortfalls;
    this.extents = extentsUpTo(own.group.extents, own.last);
    this.#options = options;
    this.#parts = [own];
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
      const { manifest } = oldest.timeline.chains[0] as Chain;
      if (Math.min(revision, oldest.last) > manifest.revision) break;
      const { branch, problem } = await this.#options.ancestry.originOf(oldest.timeline);
      if (branch !== undefined) await this.#addParent(oldest, branch);
      else {
        this.#isAtRoot = true;
        this.#tellUnknownOrigin(oldest.timeline, problem);
      }
    }
    return this.extents.slice(known);
  }

  lastSharedWith(number: number): Promise<number> {
    const { ancestry } = this.#options;
    const other = numberedTimeline(ancestry.timelines, number);
    return ancestry.lastShared(this.#parts[0].timeline, other);
  }

  async requireNotDropped(millis: number, revision: number): Promise<void> {
    for (const { timeline, group, last, restore } of this.#parts) {
      if (restore === undefined || millis >= restore.beforeMillis) continue;
      if (revision < last || revision > (restore.bumpedTo ?? last)) continue;
      const end = endOf(timeline);
      const evidence: TimeEvidence[] = [];
      for await (const each of group.times({ moments: [millis] })) evidence.push(each);
      const wasAhead = new Chronology(evidence, end.end.revision).revisionsAt(millis).low > last;
      const wasElsewhere = restore.timeline > restore.parent + 1 && millis > end.untilMillis;
      if (!wasAhead && !wasElsewhere) continue;
      const message = `the state of ${timeText(millis)} is not on timeline ${this.number}: a restore has gone back to revision ${last}`;
      const hint = `--from=${shellWord(this.#options.location)} reads the state of that time, and --rev=${last} the restored one`;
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

  async #addParent(child: Part, branch: BranchPoint): Promise<void> {
    const restore = restoreOf(child.timeline, branch);
    const last = Math.min(child.last, branch.revision);
    const group = await this.#options.open(branch.parent);
    this.#parts.push({ timeline: branch.parent, group, last, restore });
    this.extents = [...this.extents, ...extentsUpTo(group.extents, last)];
    // A standby's backups can look like those of a restored cluster, and then simply fit together.
    const isCertain = child.timeline.change ?? restore.dropped ?? restore.bumpedTo;
    if (isCertain && last === branch.revision) this.restores = [restore, ...this.restores];
  }

  #tellUnknownOrigin(timeline: StoreTimeline, problem: string | undefined): void {
    const { ancestry, location, onNotice } = this.#options;
    const [previous] = earlierTimelines(ancestry.timelines, timeline);
    const isAccepted = timeline.chains[0]?.manifest.begun_by === 'accepted-reset';
    if (previous === undefined || isAccepted) return;
    const reason =
      problem ?? 'the backups show no point at which it has branched from an earlier one';
    onNotice?.(
      `Warning: the history begins with timeline ${timeline.number}: ${reason}; --from=${shellWord(location)} --timeline=${previous.number} reads the one before`,
    );
  }
}

function restoreOf(timeline: StoreTimeline, branch: BranchPoint): Restore {
  const { parent, revision, isExact, bumpedTo } = branch;
  const { manifest } = timeline.chains[0] as Chain;
  const beforeMillis = Date.parse(manifest.startedAt);
  const { end, untilMillis } = endOf(parent);
  // After a restore of the latest state, a backup follower may have gone on extending the parent for
  // a while. Those changes are not dropped.
  const hasGoneOn = revision === manifest.revision && untilMillis > beforeMillis;
  const hasDropped = isExact && end.revision > revision && !hasGoneOn;
  return {
    timeline: timeline.number,
    parent: parent.number,
    revision,
    isExact,
    bumpedTo,
    dropped: hasDropped ? { from: revision + 1, to: end.revision } : undefined,
    beforeMillis,
  };
}

/** Leaves out the times of an ancestor's dropped revisions, whose numbers are used again. */
function inheritedTimes(evidence: TimeEvidence, { timeline, last, restore }: Part): TimeEvidence {
  if (restore === undefined) return evidence;
  const spans = evidence.spans
    .filter(({ first }) => first <= last)
    .map((span) => ({ ...span, last: Math.min(span.last, last) }));
  const { untilMillis } = endOf(timeline);
  if (restore.isExact && untilMillis <= restore.beforeMillis) {
    // The next revision was made after the restore, and so after all that the ancestor has stored.
    const notBefore = untilMillis - EXACT_MILLIS;
    spans.push({ first: last + 1, last: last + 1, notBefore, notAfter: Infinity });
  }
  return { ...evidence, spans };
}

function endOf({ chains }: StoreTimeline): Chain {
  return furthestOf(chains) as Chain;
}
