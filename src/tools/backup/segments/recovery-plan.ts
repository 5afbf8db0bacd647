import { ToolError } from '../../../base/tool-error.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { type CatalogEntry, readCatalog } from '../catalog.js';
import type { DecryptionKeys } from '../encryption-keys.js';
import { type Manifest, ManifestError } from '../manifest.js';
import type { RecoveryTarget } from '../recovery-target.js';
import type { BackupStore } from '../store.js';
import { type Chain, chainOf, completeMillis } from './chain.js';
import type { Segment } from './segment.js';
import type { TimeRecord } from './segment-content.js';
import { listSegments, SegmentReader } from './segment-store.js';

/** What to read to restore a state. */
export interface RecoveryPlan {
  readonly manifest: Manifest;
  /** The segments with the changes up to `revision`. */
  readonly segments: readonly Segment[];
  /**
   * May be lower than the full backup's revision, because a backup also contains earlier states.
   */
  readonly revision: number;
}

/** The backups do not contain the requested state. */
class RecoveryError extends ToolError {
  override readonly name = 'RecoveryError';

  /** @param hint what the user can restore instead */
  constructor(message: string, hint?: string) {
    super('failed', message, { hint });
  }
}

/**
 * Returns the usable backups of a store with their segments, oldest first.
 * @throws StoreError
 */
export async function readChains(
  store: BackupStore,
  catalog?: readonly CatalogEntry[],
): Promise<readonly Chain[]> {
  const entries = catalog ?? (await readCatalog(store));
  const segments = await listSegments(store);
  return entries.flatMap(({ manifest }) =>
    manifest instanceof ManifestError || manifest.verification.problem !== undefined
      ? []
      : [chainOf(manifest, segments)],
  );
}

/**
 * Chooses the backup and the segments from which a state can be rebuilt.
 * @param chains the backups of one cluster, oldest first
 * @param keys only needed if the target is a time and the segments are encrypted
 * @throws RecoveryError, BackupDamage, BackupKeyError, StoreError
 */
export async function planRecovery(
  store: BackupStore,
  chains: readonly Chain[],
  { revision, timeMillis }: RecoveryTarget,
  keys?: DecryptionKeys,
): Promise<RecoveryPlan> {
  if (revision !== undefined) return planRevision(chains, revision);
  if (timeMillis !== undefined) return planTime(store, chains, timeMillis, keys);
  const [latest] = chains.toReversed().sort((a, b) => b.untilMillis - a.untilMillis);
  if (latest === undefined) throw new RecoveryError('there is no usable backup');
  if (latest.cutOff !== undefined) throw missingSegments(latest, latest.cutOff);
  return planWith(latest, latest.end.revision);
}

function planRevision(chains: readonly Chain[], revision: number): RecoveryPlan {
  const following = chains.findLast(
    ({ manifest, end }) => manifest.revision <= revision && revision <= end.revision,
  );
  if (following !== undefined) return planWith(following, revision);
  const later = chains.find(
    ({ manifest }) =>
      Math.max(1, manifest.compactRevision) <= revision && revision < manifest.revision,
  );
  if (later !== undefined) return planWith(later, revision);
  const cut = chains.findLast(
    ({ manifest, cutOff }) => manifest.revision <= revision && cutOff !== undefined,
  );
  if (cut?.cutOff !== undefined) throw missingSegments(cut, cut.cutOff);
  const known = chains.map(
    ({ manifest, end }) => `${Math.max(1, manifest.compactRevision)} to ${end.revision}`,
  );
  throw new RecoveryError(
    `the backups do not have revision ${revision}`,
    known.length === 0 ? undefined : `they have the revisions ${known.join(', ')}`,
  );
}

function missingSegments({ end }: Chain, { firstRevision }: Segment): RecoveryError {
  return new RecoveryError(
    `the segments with the revisions ${end.revision + 1} to ${firstRevision - 1} are missing`,
    `--rev=${end.revision} restores the state before them`,
  );
}

/** Returns the plan for a revision that the chain has. */
export function planWith(chain: Chain, revision: number): RecoveryPlan {
  const { manifest } = chain;
  if (revision <= manifest.revision) return { manifest, segments: [], revision };
  const last = chain.segments.findIndex(({ end }) => end.revision >= revision);
  return { manifest, segments: chain.segments.slice(0, last + 1), revision };
}

async function planTime(
  store: BackupStore,
  chains: readonly Chain[],
  timeMillis: number,
  keys: DecryptionKeys | undefined,
): Promise<RecoveryPlan> {
  const chain = chains.findLast(
    ({ manifest, untilMillis }) =>
      completeMillis(manifest) <= timeMillis && timeMillis <= untilMillis,
  );
  if (chain !== undefined) {
    const reader = new SegmentReader(store, chain.manifest, keys);
    return planWith(chain, await revisionAt(reader, chain, timeMillis));
  }
  const wanted = timeText(timeMillis);
  const earlier = chains.findLast(({ untilMillis }) => untilMillis <= timeMillis);
  if (earlier !== undefined) {
    const { untilMillis, end } = earlier;
    const known = timeText(untilMillis);
    throw new RecoveryError(
      `the backups do not have the changes between ${known} and ${wanted}`,
      `--rev=${end.revision} restores the state of ${known}`,
    );
  }
  const [first] = chains;
  throw new RecoveryError(
    `no backup was complete at ${wanted}`,
    first && `the first one was complete at ${timeText(completeMillis(first.manifest))}`,
  );
}

/** Returns the revision that was current at `timeMillis`. Reads the segments around that time. */
async function revisionAt(
  reader: SegmentReader,
  { manifest, segments }: Chain,
  timeMillis: number,
): Promise<number> {
  const isBefore = ({ isBehind, untilMillis }: Segment) => !isBehind && untilMillis <= timeMillis;
  const isAfter = ({ isBehind, untilMillis }: Segment) => !isBehind && untilMillis > timeMillis;
  const known = segments.findLastIndex(isBefore);
  let revision = segments[known]?.end.revision ?? manifest.revision;
  const before = revision;
  if (segments.some((segment, index) => index < known && isAfter(segment)))
    throw clockJumped(timeMillis, revision);
  if (segments[known]?.untilMillis === timeMillis) return revision;
  let time: TimeRecord | undefined;
  let isPast = false;
  for (const [index, segment] of segments.entries()) {
    if (index <= known) continue;
    const content = await reader.read(segment);
    for (const record of content.records()) {
      if (record.kind === 'time') time = record;
      if (record.kind !== 'key' || time === undefined) continue;
      const changed = mainRevisionOf(record.row[0]);
      if (changed <= before) continue;
      if (time.millis <= timeMillis) {
        if (isPast) throw clockJumped(timeMillis, revision);
        revision = changed;
      } else {
        if (!isPast && time.sinceMillis < timeMillis) throw unknownTime(timeMillis, time, revision);
        isPast = true;
      }
    }
    // If the clock was set back after this segment, later segments can cover the same time again.
    const isEarlier = (later: Segment) => later.untilMillis < segment.untilMillis;
    if (isAfter(segment) && !segments.slice(index + 1).some(isEarlier)) break;
  }
  return revision;
}

function clockJumped(timeMillis: number, revision: number): RecoveryError {
  return new RecoveryError(
    `the clock was set back while the changes around ${timeText(timeMillis)} were recorded`,
    `restore a revision instead, such as --rev=${revision}`,
  );
}

function unknownTime(timeMillis: number, next: TimeRecord, revision: number): RecoveryError {
  return new RecoveryError(
    `it is unknown whether the changes after revision ${revision} were made before or after ${timeText(timeMillis)}`,
    `restore a revision instead (--rev=${revision} has none of them), or a time from ${timeText(next.millis)} on`,
  );
}

function timeText(millis: number): string {
  return new Date(millis).toISOString();
}
