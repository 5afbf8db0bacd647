import { judgeHistory } from '../../../base/history-match.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { isDoubtful } from '../../backup/doubt.js';
import { type Chain, completeMillis, firstRevisionOf } from '../../backup/segments/chain.js';
import { indexedFile } from '../../backup/segments/segment-index.js';
import { compareSamples } from '../../backup/timelines/row-sample.js';
import type { StoredFile } from '../../stores/store.js';
import type { CountedChanges, RevisionSpan, SourceRange, TimesRequest } from '../source.js';
import type { StoreAccess } from './chain-rows.js';
import { ChainSource, RowCache, storedBytes } from './chain-source.js';
import type { Extent, ExtentGroup, Join } from './extent.js';

/*
 * Presents the backups of a store as the extents of a joined history, and finds the times of their
 * revisions. Each backup gives one extent for its snapshot, and one for its stored changes.
 *
 * The exact time of a change is inside its file. But the name of each file says up to which time it
 * has changes, which gives a rough time for every revision without reading anything. So only the
 * few files whose exact times matter are read.
 */

/**
 * Changes that are read from the running cluster have no times, but the store has the same changes
 * with times. To get these times, at most the newest `chains` backups are read, and of each at most
 * the newest `files` files and `revisions` revisions. Older changes get only the rough times from
 * the names of their files.
 */
const DATED = { chains: 2, files: 200, revisions: 20_000 };
/**
 * When files are read to find the revision of a time that the user has named, this many exact times
 * before that time and this many after it are kept, see {@link spansNear}.
 */
const NEAR_SPANS = 1000;

/**
 * Returns the extents of some backups. No file is read until an extent is.
 * @param chains of one history, oldest first
 */
export function storedExtents(
  chains: readonly Chain[],
  access: StoreAccess,
  scope: SourceRange,
): ExtentGroup {
  const cache = new RowCache(chains, access, scope);
  const sources = chains.map((chain) => new ChainSource(chain, cache));
  const extents = sources.flatMap((source): Extent[] => {
    const { revision, compactRevision } = source.chain.manifest;
    const [first, last] = [Math.max(0, compactRevision), source.chain.end.revision];
    const rank = isDoubtful(source.chain) ? ({ isLastResort: true } as const) : {};
    const full = { kind: 'full backup', source, first, last: revision, ...rank } as const;
    const changes: Extent = {
      kind: 'stored changes',
      source,
      first: revision,
      last,
      ...rank,
      cutAt: source.cutAt,
      counts: (span) => countsOf(source, span),
      storedBytes: (span) => storedBytes(source.chain.segments, span),
    };
    return last > revision ? [full, changes] : [full];
  });
  return {
    extents,
    shortfalls: [],
    joins: joinsToProve(chains),
    times: (request) => storedTimes(sources, request),
    close: () => cache.close(),
  };
}

/**
 * Returns the joins that were not proven when the later backup was made. Only the manifests are
 * compared here, so that a read does not unpack every later backup.
 */
function joinsToProve(chains: readonly Chain[]): Join[] {
  const joins: Join[] = [];
  let furthest: Chain | undefined;
  for (const chain of chains.toSorted((a, b) => firstRevisionOf(a) - firstRevisionOf(b))) {
    const revision = furthest?.end.revision ?? 0;
    if (furthest !== undefined && !wasComparedByWriter(furthest, chain)) {
      const match = judgeHistory(revision, compareSamples(furthest.manifest, chain.manifest));
      joins.push({ revision, provenRevision: match.provenRevision });
    }
    if (chain.end.revision >= revision) furthest = chain;
  }
  return joins;
}

/**
 * Whether the writer of a backup had the last rows of an earlier one to compare
 * (`backup/timelines/continuity.ts`). Releases that record no `last_rows` compared none.
 */
function wasComparedByWriter(earlier: Chain, later: Chain): boolean {
  const { manifest, end } = earlier;
  if (end.revision < firstRevisionOf(later) || later.manifest.last_rows === undefined) return false;
  return manifest.last_rows !== undefined || end.revision > manifest.revision;
}

/** Returns the names of the indexes and extracts among the files of a store. */
export function indexFilesOf(files: readonly StoredFile[]): ReadonlySet<string> {
  return new Set(files.map(({ name }) => name).filter(indexedFile));
}

async function countsOf(source: ChainSource, span: RevisionSpan): Promise<CountedChanges[]> {
  const files = fileSpans(source.chain);
  return (await source.indexes(span)).map(({ index, ...revisions }) => {
    const file = files.find(({ last }) => revisions.to <= last);
    const notAfter = Number.isFinite(file?.notAfter) ? file?.notAfter : undefined;
    const time = { notBefore: file?.notBefore, notAfter };
    return { ...revisions, time, keys: () => index.entriesFrom('') };
  });
}

/**
 * Yields what the store tells about times: when each backup was made, and the exact times of the
 * changes around the request's `moments` and of those that it will list. For a moment that no
 * stored changes cover, estimates from Kubernetes' Leases follow.
 */
async function* storedTimes(
  sources: readonly ChainSource[],
  { moments = [], listed }: TimesRequest,
): AsyncGenerator<TimeEvidence> {
  const times = new StoredTimes(sources);
  for (const millis of moments) await times.readAround(millis);
  if (listed !== undefined) await times.readListed(listed);
  yield { name: 'the backups', spans: times.spans };
  for (const source of times.backupsAfterPauses) {
    const { revision, compactRevision } = source.chain.manifest;
    const hasOwnHistory = compactRevision < revision;
    if (hasOwnHistory) yield await source.leaseTimes();
  }
}

/** Collects what a store tells about the times that one request asks for. */
class StoredTimes {
  /**
   * If no backup follower ran at a wanted time, no stored changes cover it. This set has the next
   * full backup after each such time. That backup may still have the revisions of that time, and
   * the renewals of Kubernetes' Leases among them tell when they were made.
   */
  readonly backupsAfterPauses = new Set<ChainSource>();
  readonly #sources: readonly ChainSource[];
  /** The times from manifests and from the content of files. */
  readonly #found: TimeSpan[][];
  /** The times from the names of files, only for the backups that matter to the request. */
  readonly #fromNames = new Map<ChainSource, TimeSpan[]>();

  constructor(sources: readonly ChainSource[]) {
    this.#sources = sources;
    this.#found = sources.map(({ chain }) => endsOf(chain));
  }

  get spans(): TimeSpan[] {
    return [...this.#found, ...this.#fromNames.values()].flat();
  }

  /** Reads the files whose changes may have been made at a time. */
  async readAround(millis: number): Promise<void> {
    const sources = this.#sources;
    const around = sources.filter(
      ({ chain }) => startOf(chain) <= millis + EXACT_MILLIS && millis <= chain.untilMillis,
    );
    for (const source of around) {
      const files = this.#addFileNames(source);
      const from = files.find(({ notAfter }) => millis <= notAfter)?.first ?? Infinity;
      const to = files.findLast(({ notBefore }) => notBefore <= millis)?.last ?? 0;
      this.#found.push(spansNear(await source.receipts({ from, to }), millis));
    }
    if (around.some(({ chain }) => completeMillis(chain.manifest) <= millis)) return;
    // No stored changes cover this time, so the backups on both sides must bound it.
    const earlier = sources.findLast(({ chain }) => chain.untilMillis < millis);
    if (earlier !== undefined) this.#addFileNames(earlier);
    const next = sources.find(({ chain }) => millis < completeMillis(chain.manifest));
    if (next !== undefined) this.backupsAfterPauses.add(next);
  }

  /** Reads the newest files of the changes that will be listed, up to the limits {@link DATED}. */
  async readListed(listed: NonNullable<TimesRequest['listed']>): Promise<void> {
    const { since = 0, until = Infinity, after = 0 } = listed;
    const isListed = ({ chain }: ChainSource): boolean =>
      chain.end.revision > after && chain.untilMillis >= since && startOf(chain) <= until;
    const isListedFile = ({ last, notBefore, notAfter }: TimeSpan): boolean =>
      last > after && notAfter >= since && notBefore <= until;
    for (const source of this.#sources.filter(isListed).slice(-DATED.chains)) {
      const files = this.#addFileNames(source).filter(isListedFile).slice(-DATED.files);
      const to = files.at(-1)?.last ?? 0;
      const from = Math.max(files[0]?.first ?? 1, to - DATED.revisions);
      this.#found.push(await source.receipts({ from, to }));
    }
  }

  /** Adds the times that the names of a backup's files tell, and returns them. */
  #addFileNames(source: ChainSource): TimeSpan[] {
    const files = this.#fromNames.get(source) ?? fileSpans(source.chain);
    this.#fromNames.set(source, files);
    return files;
  }
}

/**
 * Keeps only the times of a file that lie close to a wanted time. A large file has tens of
 * thousands, and building a chronology of them all would take longer than the rest of the question.
 * The other revisions are still dated by the file's name, like those of the files that are not
 * read.
 */
function spansNear(spans: TimeSpan[], millis: number): TimeSpan[] {
  // If the clock was set back, the chronology must see all times to notice it.
  const isAscending = spans.every((span, at) => span.notAfter >= (spans[at - 1]?.notAfter ?? 0));
  if (!isAscending) return spans;
  const lastBefore = spans.findLastIndex(({ notAfter }) => notAfter < millis);
  const lastPossible = spans.findLastIndex(({ notBefore }) => notBefore <= millis);
  const end = Math.max(lastBefore, lastPossible) + 1 + NEAR_SPANS;
  return spans.slice(Math.max(0, lastBefore - NEAR_SPANS), end);
}

function startOf({ manifest }: Chain): number {
  return Date.parse(manifest.startedAt);
}

/**
 * Returns three facts about times that need no file to be read. For a full backup at revision 100
 * with stored changes up to 200, they are:
 * - Revision 100 was made before the backup ended.
 * - Revision 101 was made after the backup began.
 * - Revision 201 was made after the time up to which the stored changes are complete.
 */
function endsOf(chain: Chain): TimeSpan[] {
  const { manifest, end, untilMillis } = chain;
  const { revision } = manifest;
  const after = (last: number, millis: number): TimeSpan => {
    const notBefore = millis - EXACT_MILLIS;
    return { first: last + 1, last: last + 1, notBefore, notAfter: Infinity };
  };
  const made = { first: revision, last: revision, notBefore: 0 };
  return [
    { ...made, notAfter: completeMillis(manifest) },
    after(revision, startOf(chain)),
    after(end.revision, untilMillis),
  ];
}

/**
 * Returns the rough times of the stored changes, from the names of their files. The changes of a
 * file were made between the time in the previous file's name and the time in its own.
 */
function fileSpans(chain: Chain): TimeSpan[] {
  const spans: TimeSpan[] = [];
  let [first, since] = [chain.manifest.revision + 1, startOf(chain)];
  for (const { end, untilMillis, isBehind } of chain.segments) {
    // A file that was written while the backup follower was catching up has no time of its own, so
    // it is dated together with the next file.
    if (isBehind && end.revision < chain.end.revision) continue;
    const times = { notBefore: since - EXACT_MILLIS, notAfter: isBehind ? Infinity : untilMillis };
    if (end.revision >= first) spans.push({ first, last: end.revision, ...times });
    [first, since] = [end.revision + 1, untilMillis];
  }
  return spans;
}
