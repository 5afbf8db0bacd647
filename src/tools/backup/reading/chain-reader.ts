import { EMPTY_BYTES, type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import type { Join, LogPosition } from '../../../base/history-match.js';
import { isOneKey, isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import {
  EXACT_MILLIS,
  type TimeBounds,
  type TimeEvidence,
  type TimeSpan,
} from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { CountedChanges, RevisionSpan, SourceChange } from '../../files/keys/changes.js';
import type {
  BytesFilter,
  IndexPage,
  IndexPageRequest,
  KeyAtRevision,
  StateRange,
} from '../../files/keys/index/file-index.js';
import { isLostFile } from '../backup-error.js';
import { isDoubtful } from '../doubt.js';
import { logPositionOf, type Manifest, mayBeOlder } from '../manifest.js';
import { type Chain, chainOf, completeMillis } from '../segments/chain.js';
import { SegmentDamage } from '../segments/continuation.js';
import { UNKNOWN_TTL_SECONDS } from '../segments/lease-rows.js';
import type { Segment } from '../segments/segment.js';
import { SegmentRefusal } from '../segments/segment-store.js';
import type { WantedKeys } from './block-index.js';
import { joinsToProve } from './chain-choice.js';
import type { Block, ChainRows, Changes, StoreAccess } from './chain-rows.js';
import { withMissingKeyHint } from './missing-key.js';
import { EVERY_KEY, RowCache } from './row-cache.js';
import type { RowFile } from './row-file.js';
import { countIn, pageOf, pageWith } from './row-listing.js';

/*
 * Reads the keys, changes and times of a *chain*, which is a full backup with the changes that were
 * stored after it. No database is rebuilt: `chain-rows.ts` fetches only the files that a read
 * needs. Other folders get their chains from `store-reader.ts`.
 */

const BATCH = { changes: 1000, bytes: 4 * 1024 * 1024 };
/** The results of a request's `keyFilter` are cached for this many keys. */
const MAX_FILTERED_KEYS = 100_000;

/** What is known of a full backup without fetching it. */
export interface FullBackup {
  readonly name: string;
  /** Both ids are hexadecimal. */
  readonly clusterId: string;
  readonly memberId: string;
  readonly position: LogPosition;
  /** It has the states from `compacted` up to `revision`. */
  readonly compacted: number;
  readonly revision: number;
  readonly startedAt: string;
  /** Its snapshot was taken between these two times. */
  readonly startMillis: number;
  readonly endMillis: number;
  /** Whether only `endMillis` holds, because these times are those of another tool's file. */
  readonly mayBeOlder: boolean;
  /** Whether the member had reported that its data may be wrong. */
  readonly isDoubtful: boolean;
  /** A state that is rebuilt from it has this TTL for each lease whose own was not stored. */
  readonly unknownTtlSeconds: number;
}

/** Chains of one history, which share what they fetch until they are closed. */
export interface OpenChains {
  /** Oldest first. */
  readonly readers: readonly ChainReader[];
  /** The joins between them that their writers have not proven. */
  readonly joins: readonly Join[];
  close(): Promise<void>;
}

/** Gives the time of a revision. */
type Clock = (revision: number) => TimeBounds | undefined;

interface ChangesOptions {
  /** Dates the revisions inside the full backup, which has no times, from its `leaseTimes`. */
  readonly estimateTimes: (leaseTimes: TimeEvidence) => Clock;
  /** Leaves out the changes that it refuses. The value of a deletion is empty. */
  readonly filter?: BytesFilter | undefined;
  /** Is called with the size of the files of changes that have been read or skipped. */
  readonly onStoredBytes?: ((bytes: number) => void) | undefined;
}

/** Fetches nothing yet. Only the rows within `scope` are kept, until other keys are read. */
export function openChains(
  chains: readonly Chain[],
  access: StoreAccess,
  scope: RangeBounds,
): OpenChains {
  const cache = new RowCache(chains, access, scope);
  const readers = chains.map((chain) => new ChainReader(chain, cache));
  return { readers, joins: joinsToProve(chains), close: () => cache.close() };
}

/** The caller asks only for revisions that the chain has. {@link lossOf} explains a failed read. */
export class ChainReader {
  /** The path or URL of the full backup. */
  readonly location: string;
  readonly backup: FullBackup;
  #chain: Chain;
  readonly #cache: RowCache;
  /** For each lease of a key that {@link page} has returned: the revision of that key. */
  readonly #leased = new Map<bigint, number>();

  constructor(chain: Chain, cache: RowCache) {
    this.location = cache.access.store.locate(chain.manifest.file.name);
    this.backup = fullBackupOf(chain.manifest);
    this.#chain = chain;
    this.#cache = cache;
  }

  get lastRevision(): number {
    return this.#chain.end.revision;
  }

  /** The time up to which the stored changes are complete. */
  get untilMillis(): number {
    return this.#chain.untilMillis;
  }

  /** Forgets the files of changes after a revision, because one of them cannot be read. */
  cutAt(revision: number): void {
    const kept = this.#chain.segments.filter(({ firstRevision }) => firstRevision <= revision);
    this.#chain = chainOf(this.#chain.manifest, kept);
  }

  /** Returns the first keys of a range at a revision. One key is searched for, and not filtered. */
  async page(request: IndexPageRequest): Promise<IndexPage> {
    const { bounds, revision, keysOnly } = request;
    const page = isOneKey(bounds)
      ? pageWith(await this.#keyAt(bounds.start, revision), keysOnly)
      : await this.#listing(request, ({ file }) => pageOf(file, request));
    for (const keyValue of keysOnly ? [] : page.keyValues) this.#noteLease(keyValue);
    return page;
  }

  async count(range: StateRange): Promise<number> {
    if (!isOneKey(range.bounds)) return this.#listing(range, ({ file }) => countIn(file, range));
    return (await this.#keyAt(range.bounds.start, range.revision)) ? 1 : 0;
  }

  /**
   * Returns the values of the first keys, undefined for those that did not exist. It stops after the
   * value that reaches `maxBytes`. One search looks for all of them.
   */
  async lookUp(
    lookups: readonly KeyAtRevision[],
    maxBytes: number,
  ): Promise<(KeyValue | undefined)[]> {
    const keys = lookups.map(({ key }) => keyText(key));
    const found: (KeyValue | undefined)[] = [];
    let bytes = 0;
    try {
      for (const [at, { revision }] of lookups.entries()) {
        const keyValue = await this.#keyAt(keys[at] as KeyText, revision, keys);
        if (keyValue !== undefined) this.#noteLease(keyValue);
        found.push(keyValue);
        bytes += keyValue?.value.length ?? 0;
        if (bytes >= maxBytes) break;
      }
    } catch (error) {
      // A file that is lost must not cost the keys before it. The next call meets the error again.
      if (found.length === 0 || !isLostFile(error)) throw error;
    }
    return found;
  }

  #keyAt(
    key: KeyText,
    revision: number,
    others?: readonly KeyText[],
  ): Promise<KeyValue | undefined> {
    return this.#using({ start: key, end: `${key}\0` }, (rows) =>
      rows.keyAt(key, revision, others, () => this.#cache.findInEarlierRows(this.#chain, key)),
    );
  }

  #listing<T>({ bounds, revision }: StateRange, list: (rows: ChainRows) => T): Promise<T> {
    return this.#using(bounds, async (rows) => {
      await rows.loadUpTo(revision, bounds);
      return list(rows);
    });
  }

  #noteLease({ lease, modRevision }: KeyValue): void {
    if (lease !== 0n) this.#leased.set(lease, modRevision);
  }

  /** Yields the changes of some keys with their times, in batches, in revision order. */
  async *changes(
    wanted: WantedKeys,
    span: RevisionSpan,
    { estimateTimes, filter, onStoredBytes }: ChangesOptions,
  ): AsyncGenerator<SourceChange[]> {
    const held = await this.#cache.hold(this.#chain, wanted);
    const { rows } = held;
    try {
      const blocks = blocksIn(rows, span);
      if (blocks.some(({ index }) => index)) this.#cache.readAhead.noteRead(this.#chain);
      const isWantedKey = keyTest(wanted);
      const isWanted = (row: number): boolean =>
        isWantedKey(rows.file.keyOf(row)) &&
        (filter === undefined || passes(rows.file, row, filter));
      for await (const [{ segments }, changes] of rows.changesOf(blocks, wanted)) {
        const isFullBackup = segments.length === 0;
        const clock = isFullBackup ? estimateTimes(await rows.leaseTimes()) : receiptClock(changes);
        yield* changesIn(rows, changes, clock, isWanted, span);
        onStoredBytes?.(storedBytes(segments, span));
      }
    } catch (error) {
      held.hasFailed = true;
      throw await withMissingKeyHint(error, this.#chain, this.#cache.chains, this.#cache.access);
    } finally {
      held.users--;
    }
  }

  storedBytes(span: RevisionSpan): number {
    return storedBytes(this.#chain.segments, span);
  }

  /** Returns the counts in the readable indexes of the files that lie wholly within a span. */
  counts(span: RevisionSpan): Promise<CountedChanges[]> {
    const files = this.fileTimes();
    return this.#using(undefined, async (rows) => {
      // A file whose first revisions are also in the previous file is left out, because its index
      // would count those changes a second time.
      const within = rows.blocks.filter(
        ({ from, to, segments }) =>
          span.from <= from && to <= span.to && segments[0]?.firstRevision === from,
      );
      if (within.length > 0) this.#cache.readAhead.noteRead(this.#chain);
      await rows.readIndexes(within);
      return within.flatMap(({ from, to, index }) => {
        const content = index?.content;
        const file = files.find(({ last }) => to <= last);
        const notAfter = Number.isFinite(file?.notAfter) ? file?.notAfter : undefined;
        const time = { notBefore: file?.notBefore, notAfter };
        return content ? { from, to, time, keys: () => content.entriesFrom('') } : [];
      });
    });
  }

  /**
   * Returns the rough times of the stored changes, from the names of their files. The changes of a
   * file were made between the time in the previous file's name and the time in its own.
   */
  fileTimes(): TimeSpan[] {
    const spans: TimeSpan[] = [];
    let [first, since] = [this.backup.revision + 1, this.backup.startMillis];
    for (const { end, untilMillis, isBehind } of this.#chain.segments) {
      // A file that was written while the backup follower was catching up has no time of its own, so
      // it is dated together with the next file.
      if (isBehind && end.revision < this.lastRevision) continue;
      const times = {
        notBefore: since - EXACT_MILLIS,
        notAfter: isBehind ? Infinity : untilMillis,
      };
      if (end.revision >= first) spans.push({ first, last: end.revision, ...times });
      [first, since] = [end.revision + 1, untilMillis];
    }
    return spans;
  }

  /** Returns when some of the stored changes were received. */
  receipts(span: RevisionSpan): Promise<TimeSpan[]> {
    return this.#using(undefined, async (rows) => {
      const blocks = blocksIn(rows, span).filter(({ segments }) => segments.length > 0);
      const spans: TimeSpan[][] = [];
      for (const block of blocks) spans.push(await rows.timesOf(block));
      return spans.flat();
    });
  }

  /** Returns the times that Kubernetes' Leases show for the revisions inside the full backup. */
  leaseTimes(): Promise<TimeEvidence> {
    return this.#using(undefined, (rows) => rows.leaseTimes());
  }

  /**
   * Returns the TTL of a lease, but only if {@link page} has returned a key with that lease. A
   * lease is stored in the same file as the change that uses it, so the key tells which file to
   * read.
   */
  async leaseSeconds(id: bigint): Promise<number | undefined> {
    const revision = this.#leased.get(id);
    return revision === undefined
      ? undefined
      : this.#using(undefined, (rows) => rows.leaseSeconds(id, revision));
  }

  /** From now on, keeps the rows of all keys, in all chains that were opened with this one. */
  liftScope(): void {
    this.#cache.scope = EVERY_KEY;
  }

  async #using<T>(
    keys: RangeBounds | undefined,
    work: (rows: ChainRows) => Promise<T>,
  ): Promise<T> {
    const held = await this.#cache.hold(this.#chain, keys);
    try {
      return await work(held.rows);
    } catch (error) {
      held.hasFailed = true;
      throw await withMissingKeyHint(error, this.#chain, this.#cache.chains, this.#cache.access);
    } finally {
      held.users--;
    }
  }
}

/** Returns what the error of a failed read says about the rest of the store. */
export function lossOf(error: unknown): {
  /** Whether one file is damaged or refused, so that other backups may still be readable. */
  readonly isOfOneFile: boolean;
  /** If a file of changes has failed: the last revision before it. */
  readonly lastReadable: number | undefined;
} {
  const cause = error instanceof ToolError ? error.cause : undefined;
  const isOfSegment = cause instanceof SegmentDamage || cause instanceof SegmentRefusal;
  const lastReadable = isOfSegment ? cause.segment.firstRevision - 1 : undefined;
  return { isOfOneFile: isLostFile(error), lastReadable };
}

export function fullBackupOf(manifest: Manifest): FullBackup {
  return {
    name: manifest.name,
    clusterId: manifest.clusterId,
    memberId: manifest.memberId,
    position: logPositionOf(manifest),
    compacted: Math.max(0, manifest.compactRevision),
    revision: manifest.revision,
    startedAt: manifest.startedAt,
    startMillis: Date.parse(manifest.startedAt),
    endMillis: completeMillis(manifest),
    mayBeOlder: mayBeOlder(manifest),
    isDoubtful: isDoubtful({ manifest }),
    unknownTtlSeconds: UNKNOWN_TTL_SECONDS,
  };
}

/** Returns the size of the files that have changes of some revisions. */
function storedBytes(segments: readonly Segment[], { from, to }: RevisionSpan): number {
  const within = segments.filter((each) => each.end.revision >= from && each.firstRevision <= to);
  return within.reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Returns a test for the wanted keys. It asks the filter once for a key, which may have many
 * changes.
 */
function keyTest(wanted: WantedKeys): (key: KeyText) => boolean {
  const { keyFilter } = wanted;
  const answers = new Map<KeyText, boolean>();
  return (key) => {
    if (!isWithin(key, wanted)) return false;
    if (keyFilter === undefined) return true;
    if (answers.size === MAX_FILTERED_KEYS) answers.clear();
    const answer = answers.get(key) ?? keyFilter(keyBytes(key));
    answers.set(key, answer);
    return answer;
  };
}

function passes(file: RowFile, row: number, filter: BytesFilter): boolean {
  if (file.isDeletion(row)) return filter(keyBytes(file.keyOf(row)), EMPTY_BYTES);
  const { key, value } = file.view(row);
  return filter(key, value);
}

function blocksIn({ blocks }: ChainRows, { from, to }: RevisionSpan): Block[] {
  return blocks.filter((block) => Math.max(from, block.from) <= Math.min(to, block.to));
}

/** Yields the loaded changes of a block that are wanted and lie in a span of revisions. */
function* changesIn(
  { file }: ChainRows,
  changes: Changes,
  timeOf: Clock,
  isWanted: (row: number) => boolean,
  { from, to }: RevisionSpan,
): Generator<SourceChange[]> {
  let [batch, bytes] = [[] as SourceChange[], 0];
  for (const [start, end] of changes.runs) {
    for (let row = start; row < end; row++) {
      const revision = file.revisionOf(row);
      if (revision < from || revision > to || !isWanted(row)) continue;
      const { isDelete, keyValue } = file.read(row);
      batch.push({ isDelete, keyValue, time: timeOf(revision) });
      bytes += keyValue.value.length;
      if (batch.length < BATCH.changes && bytes < BATCH.bytes) continue;
      yield batch;
      [batch, bytes] = [[], 0];
    }
  }
  yield batch;
}

/** Returns the clock of stored changes. It must be called with ascending revisions. */
function receiptClock({ receipts }: Changes): Clock {
  let at = 0;
  return (revision) => {
    while ((receipts[at] ?? revision) < revision) at += 3;
    return { notBefore: receipts[at + 1], notAfter: receipts[at + 2] };
  };
}
