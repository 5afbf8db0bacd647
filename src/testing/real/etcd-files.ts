import { join } from 'node:path';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isAtLeast } from '../../base/release.js';
import { ToolError } from '../../base/tool-error.js';
import { memberDirectories } from '../../member/bootstrap/directories.js';
import type { Bucket, RowBatch } from '../../storage/backend/backend.js';
import { MemoryBackend } from '../../storage/backend/memory.js';
import { amendBboltFile } from '../../storage/bbolt/amend-file.js';
import { backendImageSource } from '../../storage/bbolt/backend-image.js';
import { writeBboltFile } from '../../storage/bbolt/write-file.js';
import { readBboltFile } from '../../tools/files/bbolt/read-bbolt.js';
import { EXPORT_TARGETS, exportedVersions } from '../../tools/files/export/exported-versions.js';
import { storedMembers } from '../../tools/files/snapshot-restore/stored-members.js';
import { type MemberPlace, replaceFiles, restoreMember } from '../restore-snapshot.js';

/* Makes and checks the data directories of real members. */

/** The buckets that say which release has written a database. */
const VERSION_BUCKETS = ['cluster', 'meta'] as const;

/** Creates a data directory on which etcd of this version starts, whichever release wrote `source`. */
export async function seedDirectory(
  source: string,
  place: MemberPlace,
  version: string,
): Promise<void> {
  await restoreMember(source, place, 'etcd');
  const path = databaseIn(place);
  const batches = await readBuckets(path, VERSION_BUCKETS);
  const target = EXPORT_TARGETS.findLast((series) => isAtLeast(version, series));
  const { leftOut } = exportedVersions(await (await backendOf(batches)).snapshot(), target);
  if (leftOut.size === 0) return;
  const kept = batches.map(
    ({ bucket, rows }) =>
      [bucket, rows.filter(([key]) => !leftOut.has(`${bucket}/${key}`))] as const,
  );
  await amendBboltFile(nodeFs, path, { replaced: new Map(kept) });
}

/** Replaces the files of a stopped member with those that `snapshot restore` makes of these rows. */
export function rewindDirectory(rows: () => Iterable<RowBatch>, place: MemberPlace): Promise<void> {
  return replaceFiles(rows, place, nodeFs, async (restored) => {
    const snapshot = await (await backendOf(restored)).snapshot();
    await writeBboltFile(nodeFs, databaseIn(place), backendImageSource(snapshot));
  });
}

/**
 * A member on the directory of another cluster would contact the peers of that cluster.
 * @throws ToolError unless the directory is that of an earlier test server of this kind
 */
export async function requireOwnDirectory(place: MemberPlace, peerUrl: string): Promise<void> {
  const path = databaseIn(place);
  const members = (await nodeFs.stat(path)) === undefined ? [] : await storedMembers(nodeFs, path);
  if (members.map(({ peerUrls }) => peerUrls.join()).join() === peerUrl) return;
  const message = `${place.dataDir} is not the directory of a single real etcd of an earlier test; "exec --seed" starts with a copy of its data`;
  throw new ToolError('failed', message);
}

export function readBuckets(path: string, buckets: readonly Bucket[]): Promise<RowBatch[]> {
  return readBboltFile(nodeFs, path, async (file) => {
    const batches: RowBatch[] = [];
    for (const bucket of buckets) batches.push({ bucket, rows: await file.allRows(bucket) });
    return batches;
  });
}

export async function backendOf(batches: readonly RowBatch[]): Promise<MemoryBackend> {
  const backend = new MemoryBackend();
  await backend.replaceWith(batches);
  return backend;
}

function databaseIn({ dataDir }: MemberPlace): string {
  return join(memberDirectories(dataDir, '').snap, 'db');
}
