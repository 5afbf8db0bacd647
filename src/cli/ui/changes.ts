import { EMPTY_BYTES, type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { firstIndex } from '../../base/sorted-keys.js';
import { ToolError } from '../../base/tool-error.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { objectNameOfKey } from '../../tools/decoding/object-name.js';
import { routineOfKey } from '../../tools/decoding/routine-changes.js';
import { describeChange } from '../../tools/read/describe-change.js';
import { HistoryReader } from '../../tools/read/history.js';
import { knownKey, newestFirst } from '../../tools/sources/gaps.js';
import { type KeyChange, keyHistory } from '../../tools/sources/key-history.js';
import { type KeySource, keyAt, prefixRange } from '../../tools/sources/source.js';
import { type Obstacle, standingOf } from '../../tools/write/actions/taken-back.js';
import { factWords } from '../output/fact-words.js';
import { shortField } from '../read/fields-text.js';
import type { IndexedChange } from './indexed-change.js';
import type { Change, ChangeDetail, ChangeList, KeyHistory } from './page/api.js';
import type { Query } from './page/query.js';
import { compactedError, revisionOf, type ShownSource } from './shown-source.js';
import type { TakeBackCommands } from './take-back.js';
import { shownDiff } from './value-text.js';

/*
 * Answers the page's requests for changes: the list of a span, the details of one change, and the
 * history of one key. Kubernetes' routine changes, such as heartbeats and statuses, are *folded*:
 * the list counts them and does not show them, unless the user asks.
 */

const PAGE_CHANGES = 100;
/**
 * For one page of the list, at most this many changes are read, even if nearly all of them are
 * folded and the page is not full.
 */
const MAX_READ_CHANGES = 10_000;
/**
 * A status update can be recognised only by its value. To leave such updates out of the timeline,
 * the values of at most this many changes are read. The number is higher than the 2,000 revisions
 * that the page shows at most when it opens (`FIRST_VIEW` in `shown-source.ts`).
 */
const MAX_COUNTED_CHANGES = 2500;
const KEPT_DESCRIPTIONS = 2 * MAX_READ_CHANGES;
/** Unasked, the deletion of a key is looked for in this many backups and gaps between them. */
const MAX_SEARCHED_PARTS = 6;
const SHOWN_FIELDS = 2;
const FIELD_CHARACTERS = 120;

/**
 * A change as the list shows it, but without its time. The time is added for each request, because
 * it may become known after the description has been cached.
 */
type Description = Omit<Change, 'time'> & {
  /** The kind of routine change, such as `leases`; undefined if the change is not routine. */
  readonly routine: string | undefined;
  /** The time that a backup has stored with the change, if there is one. */
  readonly stored: KeyChange['time'];
};

/** Lists changes, and shows single ones. */
export class Changes {
  readonly #source: ShownSource;
  readonly #takeBack: TakeBackCommands;
  /** Cache of descriptions, oldest first, because a live list is asked for again and again. */
  readonly #described = new Map<IndexedChange, Description>();

  constructor(source: ShownSource, takeBack: TakeBackCommands) {
    this.#source = source;
    this.#takeBack = takeBack;
  }

  /**
   * Lists the newest changes of a span. `query.before` continues an earlier page, see {@link
   * cursorAt}.
   */
  async list(query: Query, signal: AbortSignal): Promise<ChangeList> {
    const source = this.#source;
    const prefix = source.within(query.prefix);
    const span = await source.span(query, signal);
    const last = revisionOf(query.before?.split('.')[0]) ?? span.to;
    const [{ changes: all }] = await Promise.all([
      source.index.readEnd(prefix, span, last, signal, query.namespace),
      source.awaitTimes(signal, span),
    ]);
    let end = positionOf(all, query.before);
    const limit = Math.max(0, end - MAX_READ_CHANGES);
    const listed: Description[] = [];
    const folded = new Map<string, number>();
    // It is not known how many changes are folded, so ever larger batches are described, going
    // backwards, until the page is full.
    for (let count = PAGE_CHANGES; end > limit && listed.length < PAGE_CHANGES; count *= 4) {
      const batch = all.slice(Math.max(limit, end - count), end);
      // Heartbeats are folded by their keys, so the cluster need not be asked for their values.
      const routineOf = ({ key }: IndexedChange): string | undefined =>
        query.routine === undefined ? routineOfKey(keyBytes(key)) : undefined;
      const others = batch.filter((change) => routineOf(change) === undefined);
      const described = await this.#describeAll(prefix, others, signal);
      for (const change of batch.reverse()) {
        if (listed.length === PAGE_CHANGES) break;
        end--;
        const description = routineOf(change) === undefined ? described.pop() : undefined;
        const routine = description ? description.routine : routineOf(change);
        if (routine !== undefined && query.routine === undefined)
          folded.set(routine, (folded.get(routine) ?? 0) + 1);
        else if (description !== undefined) listed.push(description);
      }
    }
    return {
      changes: listed.map((description) => this.#withTime(description)),
      folded: [...folded].map(([name, count]) => ({ name, count })),
      next: end === 0 ? undefined : cursorAt(all, end),
      hasGap: source.gapsOf(span).length > 0,
      takeBack:
        query.whole && listed.length > 0
          ? this.#takeBack.ofSpan(prefix, span, query.namespace)
          : undefined,
    };
  }

  /**
   * Returns the changes without the routine ones, for the timeline. Leases and events are
   * recognised by their keys. A status update can be recognised only by its value, and values are
   * read only for the newest changes. So status updates before the returned revision
   * `countsStatusesBefore` are still in the result.
   */
  async unfolded(prefix: KeyText, all: readonly IndexedChange[], signal: AbortSignal) {
    const others = all.filter(({ key }) => routineOfKey(keyBytes(key)) === undefined);
    const oldest = all.at(-MAX_READ_CHANGES)?.revision ?? 0;
    const start = Math.max(
      others.length - MAX_COUNTED_CHANGES,
      firstIndex(others, ({ revision }) => revision >= oldest),
    );
    const described = await this.#describeAll(prefix, others.slice(start), signal);
    return {
      changes: others.filter((_, at) => described[at - start]?.routine === undefined),
      countsStatusesBefore: start > 0 ? (others[start]?.revision ?? oldest) : undefined,
    };
  }

  /** Describes some changes of a prefix, which must be in order. */
  async #describeAll(
    prefix: KeyText,
    wanted: readonly IndexedChange[],
    signal: AbortSignal,
  ): Promise<Description[]> {
    const revisions = await this.#source.revisions();
    this.#forgetUpTo(revisions.compacted);
    const found = wanted.map((change) => this.#described.get(change));
    const [first, last] = [found.indexOf(undefined), found.lastIndexOf(undefined)];
    const unknown = wanted.slice(first, last + 1);
    const [from, to] = [unknown[0]?.revision, unknown.at(-1)?.revision];
    if (from === undefined) return found.filter((each) => each !== undefined);
    const { keys } = this.#source;
    // Only the wanted changes are described, because one revision may have many more changes than a
    // page.
    let taken = 0;
    const isWanted = ({ keyValue }: Pick<KeyChange, 'keyValue'>): boolean => {
      const next = unknown[taken];
      const isNext = next?.revision === keyValue.modRevision && next.key === keyText(keyValue.key);
      if (isNext) taken++;
      return isNext;
    };
    const wantedKeys = new Set(unknown.map(({ key }) => key));
    const keyFilter = (key: Buffer): boolean => wantedKeys.has(keyText(key));
    const request = { range: prefixRange(keyBytes(prefix)), from, to, keyFilter };
    let at = first;
    for await (const batch of keyHistory(keys, request, revisions, isWanted)) {
      for (const change of batch) {
        const description = await this.#describe(change);
        this.#keep(wanted[at] as IndexedChange, description);
        found[at++] = description;
      }
      signal.throwIfAborted();
    }
    if (at > last) return found.filter((each) => each !== undefined);
    this.#source.index.forget();
    throw new ToolError('failed', 'the history has changed since it was read', {
      hint: 'Reload the page.',
    });
  }

  #forgetUpTo(compacted: number): void {
    for (const change of this.#described.keys()) {
      if (change.revision <= compacted) this.#described.delete(change);
    }
  }

  #keep(change: IndexedChange, description: Description): void {
    this.#described.set(change, description);
    if (this.#described.size <= KEPT_DESCRIPTIONS) return;
    for (const old of [...this.#described.keys()].slice(0, KEPT_DESCRIPTIONS / 4)) {
      this.#described.delete(old);
    }
  }

  async #describe(change: KeyChange): Promise<Description> {
    const origin = (await this.#source.origins())?.get(change.keyValue.modRevision);
    const summary = describeChange({ ...change, origin }, this.#source);
    const { revision, action, user, manager, routine } = summary;
    const fields = summary.fields.slice(0, SHOWN_FIELDS).map((field) => ({
      ...shortField(field, FIELD_CHARACTERS),
      path: shortened(field.path),
    }));
    const moreFields = summary.moreFields + summary.fields.length - fields.length;
    const key = keyText(summary.key);
    // In V8 a substring keeps its whole original string alive, and these texts are cut out of large
    // values. The clone makes real copies, so that the cache stays small.
    const shown = structuredClone({
      revision,
      key,
      action,
      user,
      manager,
      routine,
      fields,
      moreFields,
      facts: factWords(summary.facts, change.isDelete),
    });
    return { ...shown, gap: change.gap, stored: change.time };
  }

  /** Adds the time. A deletion in a gap may have happened at any time since the gap began. */
  #withTime({ routine: _, stored, ...description }: Description): Change {
    const { revision, gap, action } = description;
    const time = this.#source.timeOf(revision, stored);
    if (gap === undefined || action !== 'deleted') return { ...description, time };
    const { notBefore } = this.#source.timeOf(gap.from);
    return { ...description, time: { ...time, notBefore, isExact: false } };
  }

  /** Returns the change that a revision made to a key. */
  async detail(query: Query, signal: AbortSignal): Promise<ChangeDetail> {
    const source = this.#source;
    const key = keyBytes(source.within(query.key));
    const revision = revisionOf(query.rev ?? '') ?? 0;
    const { compacted } = await source.reach(revision - 1);
    const [gap] = source.gapsOf({ from: revision, to: revision });
    // A compaction keeps the value that each key had at the compacted revision. So a change before
    // the compaction can still be shown if it wrote that value.
    const after = await keyAt(source.keys, key, Math.max(gap?.to ?? revision, compacted));
    const isKept = revision > Math.max(1, compacted);
    const previous = isKept
      ? await knownKey(source.keys, key, (gap?.from ?? revision) - 1)
      : undefined;
    const keyValue =
      after ?? (previous && { ...previous, modRevision: revision, value: EMPTY_BYTES });
    if (keyValue?.modRevision !== revision) {
      if (revision <= compacted) throw compactedError(compacted);
      throw new ToolError('invalid-argument', `revision ${revision} did not change this key`);
    }
    await source.awaitTimes(signal, { from: revision, to: revision });
    const time = source.index.storedTime(revision);
    const description = await this.#describe({ isDelete: !after, keyValue, previous, gap, time });
    const hidesBookkeeping = query.routine === undefined;
    const { diff, notes } = shownDiff(previous, after, { ...source.decoding, hidesBookkeeping });
    const isUnknown = previous === undefined && description.action !== 'created';
    return {
      change: this.#withTime(description),
      diff,
      notes: isUnknown
        ? ['This is the whole value, because the previous one is gone.', ...notes]
        : notes,
      takeBack:
        isUnknown || !isKept
          ? {
              command: undefined,
              text: 'The previous value is compacted. A backup may have it.',
            }
          : this.#takeBack.ofChange(description, await this.#obstacleTo(description, previous)),
    };
  }

  async #obstacleTo(
    { key: text, revision, action, gap }: Description,
    previous: KeyValue | undefined,
  ): Promise<Obstacle | undefined> {
    const { keys: source, decoding } = this.#source;
    const key = keyBytes(text);
    const change = {
      key,
      first: gap?.from ?? revision,
      last: gap?.to ?? revision,
      effect: action,
      object: objectNameOfKey(key),
      earlierLease: previous?.lease ?? 0n,
    };
    return (await standingOf([change], { source, decoding })).obstacle;
  }

  /** Lists the newest changes of a key, also those from before a deletion. */
  async ofKey(query: Query, signal: AbortSignal): Promise<KeyHistory> {
    const source = this.#source;
    const key = keyBytes(source.within(query.key));
    const read = async (from: number) => {
      const reader = new HistoryReader({ range: { key, rangeEnd: EMPTY_BYTES }, signal });
      let all: readonly KeyChange[] = [];
      for await (const batch of reader.changes(source.keys, { from })) {
        all = [...all, ...batch].slice(-PAGE_CHANGES);
      }
      const deletions = await deletionsInGaps(source.keys, key, reader.gaps);
      const newest = [...all, ...deletions]
        .sort((a, b) => a.keyValue.modRevision - b.keyValue.modRevision)
        .slice(-PAGE_CHANGES);
      return { from, reader, newest, count: reader.count + deletions.length };
    };
    // Unless the query has `from`, a joined history is read only as far back as its newest part,
    // usually what the running cluster still has. Otherwise a click on a key would search weeks of
    // backups.
    await source.revisions();
    const recent = await read(revisionOf(query.from) ?? source.newestPart() ?? 0);
    const mayLookBack = query.from === undefined && recent.from > 0 && recent.count === 0;
    const earlier = mayLookBack ? await partOfDeletion(source.keys, key, signal) : undefined;
    const { from, reader, newest, count } = earlier === undefined ? recent : await read(earlier);
    const [oldest, last] = [newest[0], newest.at(-1)].map((each) => each?.keyValue.modRevision);
    await source.awaitTimes(signal, oldest && last ? { from: oldest, to: last } : undefined);
    const described = await Promise.all(newest.toReversed().map((each) => this.#describe(each)));
    const changes = described.map((description) => this.#withTime(description));
    const { compacted, gaps } = reader;
    const isAll = from <= 2 || (from <= compacted + 1 && !source.mayHaveOlder);
    return {
      changes,
      more: count - changes.length,
      compacted,
      gaps: gaps.map(({ from, to, hasDeletion }) => ({ from, to, hasDeletion })),
      since: isAll ? undefined : from,
    };
  }
}

/**
 * Returns a key's deletions between two backups as changes, which the page can open and take back.
 * As in the list of all changes, each has the last revision of its gap.
 */
function deletionsInGaps(
  source: KeySource,
  key: Buffer,
  gaps: HistoryReader['gaps'],
): Promise<KeyChange[]> {
  return Promise.all(
    gaps
      .filter(({ hasDeletion }) => hasDeletion)
      .map(async ({ from, to }) => ({
        isDelete: true,
        keyValue: KeyValue.create({ key, modRevision: to }),
        previous: await knownKey(source, key, from - 1),
        gap: { from, to },
      })),
  );
}

/**
 * If a key does not exist, returns the first revision of the part of a joined history in which it
 * has vanished. Undefined if that is not among the newest {@link MAX_SEARCHED_PARTS}.
 */
async function partOfDeletion(
  source: KeySource,
  key: Buffer,
  signal: AbortSignal,
): Promise<number | undefined> {
  if ((await keyAt(source, key)) !== undefined) return undefined;
  let parts = 0;
  for await (const { from } of newestFirst(source)) {
    signal.throwIfAborted();
    if ((await knownKey(source, key, from - 1)) !== undefined) return from;
    if (++parts === MAX_SEARCHED_PARTS) break;
  }
  return undefined;
}

function shortened(text: string): string {
  if (text.length <= FIELD_CHARACTERS) return text;
  return `${text.slice(0, FIELD_CHARACTERS)}…`;
}

/**
 * Returns the cursor with which the browser asks for the next page of the list: `420.3` stands for
 * the position after the third change of revision 420. An array index would not do, because the
 * array changes as a running cluster makes new revisions.
 */
function cursorAt(all: readonly IndexedChange[], position: number): string {
  const revision = all[position - 1]?.revision;
  return `${revision}.${position - all.findIndex((change) => change.revision === revision)}`;
}

/** The reverse of {@link cursorAt}. Without a cursor, the position is the end. */
function positionOf(all: readonly IndexedChange[], cursor: string | undefined): number {
  if (cursor === undefined) return all.length;
  const [revision = 0, count = 0] = cursor.split('.').map(revisionOf);
  const start = all.findIndex((change) => change.revision >= revision);
  if (start < 0) return all.length;
  return all[start]?.revision === revision ? Math.min(all.length, start + count) : start;
}
