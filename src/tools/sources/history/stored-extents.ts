import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import type { ChainReader, OpenChains } from '../../backup/reading/chain-reader.js';
import type { TimesRequest } from '../source.js';
import { ChainSource } from './chain-source.js';
import type { Extent, ExtentGroup } from './extent.js';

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

/** Returns the extents of some backups. No file is read until an extent is. */
export function storedExtents({ readers, joins, close }: OpenChains): ExtentGroup {
  const extents = readers.flatMap((reader): Extent[] => {
    const source = new ChainSource(reader);
    const { compacted, revision, isDoubtful } = reader.backup;
    const rank = isDoubtful ? ({ isLastResort: true } as const) : {};
    const full: Extent = { kind: 'full backup', source, first: compacted, last: revision, ...rank };
    const last = reader.lastRevision;
    const changes: Extent = { ...full, kind: 'stored changes', first: revision, last, reader };
    return last > revision ? [full, changes] : [full];
  });
  const times = (request: TimesRequest) => storedTimes(readers, request);
  return { extents, shortfalls: [], joins, times, close };
}

/**
 * Yields what the store tells about times: when each backup was made, and the exact times of the
 * changes around the request's `moments` and of those that it will list. For a moment that no
 * stored changes cover, estimates from Kubernetes' Leases follow.
 */
async function* storedTimes(
  chains: readonly ChainReader[],
  { moments = [], listed }: TimesRequest,
): AsyncGenerator<TimeEvidence> {
  const times = new StoredTimes(chains);
  for (const millis of moments) await times.readAround(millis);
  if (listed !== undefined) await times.readListed(listed);
  yield { name: 'the backups', spans: times.spans };
  for (const chain of times.backupsAfterPauses) {
    const hasOwnHistory = chain.backup.compacted < chain.backup.revision;
    if (hasOwnHistory) yield await chain.leaseTimes();
  }
}

/** Collects what a store tells about the times that one request asks for. */
class StoredTimes {
  /**
   * If no backup follower ran at a wanted time, no stored changes cover it. This set has the next
   * full backup after each such time. That backup may still have the revisions of that time, and
   * the renewals of Kubernetes' Leases among them tell when they were made.
   */
  readonly backupsAfterPauses = new Set<ChainReader>();
  readonly #chains: readonly ChainReader[];
  /** The times from manifests and from the content of files. */
  readonly #found: TimeSpan[][];
  /** The times from the names of files, only for the backups that matter to the request. */
  readonly #fromNames = new Map<ChainReader, TimeSpan[]>();

  constructor(chains: readonly ChainReader[]) {
    this.#chains = chains;
    this.#found = chains.map(endsOf);
  }

  get spans(): TimeSpan[] {
    return [...this.#found, ...this.#fromNames.values()].flat();
  }

  /** Reads the files whose changes may have been made at a time. */
  async readAround(millis: number): Promise<void> {
    const chains = this.#chains;
    const around = chains.filter(
      (chain) => chain.backup.startMillis <= millis + EXACT_MILLIS && millis <= chain.untilMillis,
    );
    for (const chain of around) {
      const files = this.#addFileNames(chain);
      const from = files.find(({ notAfter }) => millis <= notAfter)?.first ?? Infinity;
      const to = files.findLast(({ notBefore }) => notBefore <= millis)?.last ?? 0;
      this.#found.push(spansNear(await chain.receipts({ from, to }), millis));
    }
    if (around.some((chain) => chain.backup.endMillis <= millis)) return;
    // No stored changes cover this time, so the backups on both sides must bound it.
    const earlier = chains.findLast((chain) => chain.untilMillis < millis);
    if (earlier !== undefined) this.#addFileNames(earlier);
    const next = chains.find((chain) => millis < chain.backup.endMillis);
    if (next !== undefined) this.backupsAfterPauses.add(next);
  }

  /** Reads the newest files of the changes that will be listed, up to the limits {@link DATED}. */
  async readListed(listed: NonNullable<TimesRequest['listed']>): Promise<void> {
    const { since = 0, until = Infinity, after = 0 } = listed;
    const isListed = (chain: ChainReader): boolean =>
      chain.lastRevision > after && chain.untilMillis >= since && chain.backup.startMillis <= until;
    const isListedFile = ({ last, notBefore, notAfter }: TimeSpan): boolean =>
      last > after && notAfter >= since && notBefore <= until;
    for (const chain of this.#chains.filter(isListed).slice(-DATED.chains)) {
      const files = this.#addFileNames(chain).filter(isListedFile).slice(-DATED.files);
      const to = files.at(-1)?.last ?? 0;
      const from = Math.max(files[0]?.first ?? 1, to - DATED.revisions);
      this.#found.push(await chain.receipts({ from, to }));
    }
  }

  /** Adds the times that the names of a backup's files tell, and returns them. */
  #addFileNames(chain: ChainReader): TimeSpan[] {
    const files = this.#fromNames.get(chain) ?? chain.fileTimes();
    this.#fromNames.set(chain, files);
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

/**
 * Returns three facts about times that need no file to be read. For a full backup at revision 100
 * with stored changes up to 200, they are:
 * - Revision 100 was made before the backup ended.
 * - Revision 101 was made after the backup began.
 * - Revision 201 was made after the time up to which the stored changes are complete.
 */
function endsOf({ backup, lastRevision, untilMillis }: ChainReader): TimeSpan[] {
  const { revision, startMillis, endMillis } = backup;
  const after = (last: number, millis: number): TimeSpan => {
    const notBefore = millis - EXACT_MILLIS;
    return { first: last + 1, last: last + 1, notBefore, notAfter: Infinity };
  };
  const made = { first: revision, last: revision, notBefore: 0, notAfter: endMillis };
  if (backup.mayBeOlder && lastRevision === revision) return [made];
  return [made, after(revision, startMillis), after(lastRevision, untilMillis)];
}
