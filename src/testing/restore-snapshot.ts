import { join } from 'node:path';
import { CleanupStack } from '../base/cleanup-stack.js';
import { silentLogger } from '../base/logger.js';
import type { Fs } from '../base/platform/files/fs.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../base/platform/files/temporary-directory.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../base/shortfall.js';
import { makeDirectories, memberDirectories } from '../member/bootstrap/directories.js';
import { identities, type NewMember } from '../member/bootstrap/new-member.js';
import type { ServerConfig } from '../server/config/server-config.js';
import type { RowBatch } from '../storage/backend/backend.js';
import { createLmdbDatabase } from '../storage/backend/lmdb-builder.js';
import { MemoryBackend, type MemoryDisk } from '../storage/backend/memory.js';
import { endsWithPage, hasHash } from '../storage/snap/hash-place.js';
import { planChanges } from '../tools/files/snapshot-restore/restored-rows.js';
import {
  type RestoreFormat,
  restoreSnapshot,
  writeRestoredLog,
} from '../tools/files/snapshot-restore/snapshot-restore.js';
import { memberState } from '../tools/replay/latest/member-state.js';

/** Where the files of a member are, and which cluster it founds. */
export type MemberPlace = Pick<
  ServerConfig,
  'name' | 'dataDir' | 'walDir' | 'initialCluster' | 'initialClusterToken'
>;

/**
 * Creates the data directory of a member from a file that `snapshot save` wrote, from a member's
 * database file, which has no checksum, or from a data directory with its WAL.
 * @throws ShortfallError if a data directory may lack its last changes; the errors of
 *   `restoreSnapshot`
 */
export async function restoreMember(
  source: string,
  config: MemberPlace,
  format: RestoreFormat,
): Promise<void> {
  const cleanups = new CleanupStack();
  try {
    const { path, shortfalls } = await memberState(nodeFs, source, {
      temporaryDirectory: async () =>
        (await cleanups.own(temporaryDirectory('etcdkit-testing-'), (made) => made.remove())).path,
    });
    requireNoShortfall(shortfalls);
    await restoreFile(path, config, format);
  } finally {
    await cleanups.unwind();
  }
}

async function restoreFile(
  path: string,
  config: MemberPlace,
  format: RestoreFormat,
): Promise<void> {
  const size = (await nodeFs.stat(path))?.size ?? 0;
  await restoreSnapshot({
    fs: nodeFs,
    clock: nodeClock,
    logger: silentLogger,
    path,
    dataDirectory: config.dataDir,
    walDirectory: memberDirectories(config.dataDir, config.walDir ?? '').wal,
    cluster: clusterOf(config),
    format,
    skipsHashCheck: endsWithPage(size) && !(await hasHash(nodeFs, path)),
    bumpRevision: 0n,
    initialMemoryMapBytes: 0n,
  });
}

/**
 * Replaces the files of a stopped member with those that `snapshot restore` makes of these rows.
 * @param memory holds the database, unless it is a file
 */
export function restoreRows(
  rows: () => Iterable<RowBatch>,
  config: MemberPlace,
  fs: Fs,
  memory: MemoryDisk | undefined,
): Promise<void> {
  return replaceFiles(rows, config, fs, async (restored, snapDirectory) => {
    if (memory === undefined)
      await createLmdbDatabase(fs, join(snapDirectory, 'db.lmdb'), restored);
    else await new MemoryBackend({ disk: memory }).replaceWith(restored);
  });
}

/** Like {@link restoreRows}, for a database of any format. */
export async function replaceFiles(
  rows: () => Iterable<RowBatch>,
  config: MemberPlace,
  fs: Fs,
  writeDatabase: (rows: RowBatch[], snapDirectory: string) => Promise<void>,
): Promise<void> {
  const cluster = clusterOf(config);
  const batches = [...rows()];
  const meta = batches.flatMap((batch) => (batch.bucket === 'meta' ? batch.rows : []));
  const { replaced } = planChanges(meta, cluster, undefined);
  const restored = [
    ...batches.filter(({ bucket }) => !replaced.has(bucket)),
    ...[...replaced].map(([bucket, rows]) => ({ bucket, rows })),
  ];
  const directories = memberDirectories(config.dataDir, config.walDir ?? '');
  const { snap: snapDirectory, wal: walDirectory } = directories;
  // The directory that `--wal-dir` names may hold other files too.
  for (const name of await fs.readDirectory(walDirectory)) {
    if (name.endsWith('.wal')) await fs.remove(join(walDirectory, name));
  }
  await fs.removeTree(directories.member);
  await makeDirectories(fs, directories);
  await writeDatabase(restored, snapDirectory);
  await writeRestoredLog({ fs, clock: nodeClock, walDirectory, snapDirectory }, cluster);
}

function clusterOf({ name, initialCluster, initialClusterToken: token }: MemberPlace): NewMember {
  const peerUrls = new Map(
    [...initialCluster].map(([member, urls]) => [member, urls.map(({ text }) => text)]),
  );
  return identities({ name, peerUrls, token });
}
