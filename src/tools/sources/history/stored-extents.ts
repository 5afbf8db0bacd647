import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { type Chain, completeMillis } from '../../backup/segments/chain.js';
import { indexedFile } from '../../backup/segments/segment-index.js';
import type { StoredFile } from '../../backup/store.js';
import type { CountedChanges, RevisionSpan, SourceRange, TimesRequest } from '../source.js';
import type { StoreAccess } from './chain-rows.js';
import { ChainSource, RowCache, storedBytes } from './chain-source.js';
import type { Extent, ExtentGroup } from './extent.js';

/**
 * Limits of the stored changes that are read only to date the cluster's own. The newest are read;
 * the others are dated by the names of their files.
 */
const DATED = { chains: 2, files: 200, revisions: 20_000 };

/**
 * Returns the extents of a row of backups. Nothing is read.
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
    const full = { kind: 'full backup', source, first, last: revision } as const;
    const changes: Extent = {
      kind: 'stored changes',
      source,
      first: revision,
      last,
      cutAt: source.cutAt,
      counts: (span) => countsOf(source, span),
      storedBytes: (span) => storedBytes(source.chain.segments, span),
    };
    return last > revision ? [full, changes] : [full];
  });
  return {
    extents,
    shortfalls: [],
    times: (request) => storedTimes(sources, request),
    close: () => cache.close(),
  };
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

/** Yields when each backup was made, and the exact times near those that the request names. */
async function* storedTimes(
  sources: readonly ChainSource[],
  { moments = [], listed }: TimesRequest,
): AsyncGenerator<TimeEvidence> {
  const spans = sources.map(({ chain }) => endsOf(chain));
  const named = new Map<ChainSource, TimeSpan[]>();
  const filesOf = (source: ChainSource): TimeSpan[] => {
    const files = named.get(source) ?? fileSpans(source.chain);
    named.set(source, files);
    return files;
  };
  const unfollowed = new Set<ChainSource>();
  for (const millis of moments) {
    const around = sources.filter(
      ({ chain }) => startOf(chain) <= millis + EXACT_MILLIS && millis <= chain.untilMillis,
    );
    for (const source of around) {
      const files = filesOf(source);
      const from = files.find(({ notAfter }) => millis <= notAfter)?.first ?? Infinity;
      const to = files.findLast(({ notBefore }) => notBefore <= millis)?.last ?? 0;
      spans.push(await source.receipts({ from, to }));
    }
    if (around.some(({ chain }) => completeMillis(chain.manifest) <= millis)) continue;
    const earlier = sources.findLast(({ chain }) => chain.untilMillis < millis);
    if (earlier !== undefined) filesOf(earlier);
    const next = sources.find(({ chain }) => millis < completeMillis(chain.manifest));
    if (next !== undefined) unfollowed.add(next);
  }
  const { since = 0, until = Infinity, after = 0 } = listed ?? {};
  const isListed = ({ chain }: ChainSource): boolean =>
    chain.end.revision > after && chain.untilMillis >= since && startOf(chain) <= until;
  for (const source of listed ? sources.filter(isListed).slice(-DATED.chains) : []) {
    const files = filesOf(source)
      .filter(
        ({ last, notBefore, notAfter }) => last > after && notAfter >= since && notBefore <= until,
      )
      .slice(-DATED.files);
    const to = files.at(-1)?.last ?? 0;
    const from = Math.max(files[0]?.first ?? 1, to - DATED.revisions);
    spans.push(await source.receipts({ from, to }));
  }
  yield { name: 'the backups', spans: [...spans, ...named.values()].flat() };
  for (const source of unfollowed) {
    const { revision, compactRevision } = source.chain.manifest;
    if (compactRevision < revision) yield await source.leaseTimes();
  }
}

function startOf({ manifest }: Chain): number {
  return Date.parse(manifest.startedAt);
}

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

/** Returns what the names of the files with stored changes tell. */
function fileSpans(chain: Chain): TimeSpan[] {
  const spans: TimeSpan[] = [];
  let [first, since] = [chain.manifest.revision + 1, startOf(chain)];
  for (const { end, untilMillis, isBehind } of chain.segments) {
    // A file that is behind has no time of its own, so it shares that of the next one.
    if (isBehind && end.revision < chain.end.revision) continue;
    const times = { notBefore: since - EXACT_MILLIS, notAfter: isBehind ? Infinity : untilMillis };
    if (end.revision >= first) spans.push({ first, last: end.revision, ...times });
    [first, since] = [end.revision + 1, untilMillis];
  }
  return spans;
}
