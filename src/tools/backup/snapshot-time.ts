import { nodeFs } from '../../base/platform/files/node-fs.js';
import { keyOf, valueBytesOf } from '../../protocol/proto/hot/key-value.js';
import { mainRevisionOf } from '../../storage/mvcc/revision-key.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { rowsAtEnd } from './kubernetes-data.js';
import { type ImportFacts, type Manifest, UPPER_BOUNDS } from './manifest.js';

/* Finds out when a snapshot file was taken. It does not say so itself, and a copy gets a new date. */

export interface SnapshotTime {
  readonly millis: number;
  readonly source: ImportFacts['dated_by'];
}

export interface TimeClues {
  /** The value of `--taken-at`. */
  readonly givenMillis: number | undefined;
  /** Set if the file is a backup in another store. */
  readonly manifest: Manifest | undefined;
  /** Undefined for a pipe. */
  readonly modifiedMillis: number | undefined;
  readonly nowMillis: number;
}

export async function snapshotTime(snapshot: string, clues: TimeClues): Promise<SnapshotTime> {
  const { givenMillis, manifest, modifiedMillis, nowMillis } = clues;
  if (givenMillis !== undefined) return { millis: givenMillis, source: 'flag' };
  if (manifest !== undefined)
    return {
      millis: Date.parse(manifest.startedAt),
      source: manifest.imported?.dated_by ?? 'manifest',
    };
  const latest = Math.floor(Math.min(modifiedMillis ?? nowMillis, nowMillis));
  const renewal = await lastRenewal(snapshot);
  if (renewal !== undefined) return { millis: Math.min(renewal, nowMillis), source: 'leases' };
  return { millis: latest, source: modifiedMillis === undefined ? 'arrival' : 'file-time' };
}

/** Whether a time only says that the snapshot is not newer. It may be any amount older. */
export function isUpperBound({ source }: SnapshotTime): boolean {
  return UPPER_BOUNDS.includes(source);
}

/** Kubernetes renews its Leases every few seconds, with the time in them. */
async function lastRenewal(snapshot: string): Promise<number | undefined> {
  const renewals: Parameters<LeaseClocks['see']>[] = [];
  for await (const [revision, row] of rowsAtEnd(nodeFs, snapshot, 'last')) {
    if (keyOf(row).includes('/leases/'))
      renewals.push([keyOf(row), valueBytesOf(row), mainRevisionOf(revision)]);
  }
  const clocks = new LeaseClocks();
  for (const renewal of renewals.reverse()) clocks.see(...renewal);
  const times = clocks.evidence().spans.map(({ notBefore }) => notBefore);
  return times.length === 0 ? undefined : Math.max(...times);
}
