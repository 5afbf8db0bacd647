import type { Fs } from '../../../base/platform/files/fs.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { BUILD_COMMIT, PACKAGE_VERSION } from '../../../base/version.js';
import { FileGrowth } from '../../../storage/file-growth.js';
import { membersDigest, storedMembers } from '../../files/snapshot-restore/stored-members.js';
import { SnapshotFile } from '../../files/snapshots/snapshot-save.js';
import { claimName } from '../../stores/claims.js';
import type { BackupStore } from '../../stores/store.js';
import { laterNames } from '../backup-order.js';
import { readManifest, writeManifest } from '../catalog.js';
import { OwnKeys } from '../encryption/key-ids.js';
import type { IncludedFiles } from '../included/inclusion.js';
import { keyKindOf, type Manifest, ManifestError } from '../manifest.js';
import { requireEncryption } from '../plain-backups.js';
import type { Chain } from '../segments/chain.js';
import { placedManifest } from '../timelines/continuity.js';
import type { DrillFindings } from './drill-new-backup.js';
import { withConfirmedIds } from './imported-cluster.js';
import type { BackupJob } from './job.js';
import type { ImportPlan } from './snapshot-import.js';
import { type Capture, storeSnapshot } from './store-snapshot.js';

/*
 * Stores one full backup: claims its name, has `store-snapshot.ts` store the snapshot, adds the
 * included files, drills it if asked to, and then writes the manifest. After a failure nothing is left. `make-backup.ts`
 * calls it, and does what comes before and after.
 */

/** What is known about a backup when its snapshot is about to be taken. */
export interface Draft extends Capture {
  readonly clock: Clock;
  /** See `BackupRun.leftBackup`. */
  readonly leftBackup?: string | undefined;
  /**
   * The latest backups of the store, oldest first. They must have been listed before `source` was
   * checked to be up to date, so that a snapshot with a lower revision proves a loss of data.
   */
  readonly earlier?: readonly Chain[] | undefined;
  /** Set if the snapshot comes from a file, and not from a running member. */
  readonly imported?: Pick<ImportPlan, 'millis' | 'place'> | undefined;
  readonly onWarning: (warning: string) => void;
  /** Where the uncompressed, unencrypted snapshot is kept until the backup is complete. */
  readonly temporaryPath: string;
}

export interface StoredBackup {
  readonly manifest: Manifest;
  /** Undefined if the job includes no files. */
  readonly files: IncludedFiles | undefined;
  /** Set if the backup has just been drilled. The result is in the manifest. */
  readonly findings?: DrillFindings | undefined;
}

/**
 * Backs up a member, see {@link storeSnapshot}. The new backup becomes visible when its manifest is
 * published.
 * @throws SnapshotSaveError if the snapshot is incomplete or cannot be stored
 * @throws RpcError if the member fails
 * @throws StoreError, MissingEncryptionError
 * @throws what snapshotFacts throws if the member's database is damaged
 */
export async function runBackup(job: BackupJob, draft: Draft): Promise<StoredBackup> {
  const { store, keys, tags, inclusion } = job;
  const { fs, clock, source, temporaryPath, signal, imported, earlier = [] } = draft;
  const listing = await store.list();
  await requireEncryption(job, listing, clock);
  const keyIds = await new OwnKeys(store, keys).ids(earlier.map((each) => each.manifest));
  // Both clocks are read together, because the start plus the duration must give the end.
  const [startedWallMillis, startedMillis] = [
    imported?.millis ?? clock.wallMillis(),
    clock.monotonicMillis(),
  ];
  const growth = new FileGrowth();
  const snapshot = await SnapshotFile.create(fs, temporaryPath, {
    partPath: `${temporaryPath}.part`,
    growth,
  });
  const claimed = await claimName(store, startedWallMillis).catch(async (error: unknown) => {
    await snapshot.discard();
    throw error;
  });
  const { name, startedAt } = claimed;
  let mayBePublished = false;
  try {
    const stored = await storeSnapshot(job, draft, name, { file: snapshot, growth });
    const files = await inclusion?.store(store, { name, revision: stored.revision });
    const described: Manifest = {
      name,
      startedAt: startedAt.toISOString(),
      durationMillis: Math.round(clock.monotonicMillis() - startedMillis),
      createdBy: `etcdkit ${PACKAGE_VERSION}`,
      git_sha: BUILD_COMMIT,
      clusterId: source.clusterId.toString(16),
      memberId: source.memberId.toString(16),
      serverVersion: source.serverVersion,
      ...stored,
      ...(keys === undefined
        ? {}
        : { hashKv: undefined, key_kind: keyKindOf(keys), key_ids: keyIds }),
      raftTerm: stored.raftTerm || source.raftTerm,
      made_after: laterNames(listing, startedAt.getTime()),
      ...(source.quotaBytes && { quota_bytes: source.quotaBytes }),
      ...(await membersField(fs, snapshot.partPath)),
      ...(source.hasV2Keys && { omits_v2_keys: true }),
      ...(source.doubt && { doubt: source.doubt }),
      ...(tags?.length ? { tags } : {}),
      ...(files?.archive && { included_files: files.archive.file }),
      verification: {},
    };
    const backup = { ...draft, store, keys, manifest: described, snapshot: snapshot.partPath };
    const placed =
      imported === undefined
        ? await placedManifest(backup, await withConfirmedIds(backup, earlier))
        : await imported.place(backup);
    // The manifest is written once, with the result. So no other program takes a backup that is about
    // to fail for a good one, and a store that never replaces a file has the result too.
    const drilled =
      job.drill &&
      (await (
        await import('./drill-new-backup.js')
      ).drillNewBackup({ ...backup, facts: stored, files }, job.drill));
    const manifest = drilled ? { ...placed, verification: drilled.verification } : placed;
    mayBePublished = true;
    await writeManifest(store, manifest);
    // The claim is the hidden file that has reserved the name (`claims.ts`). A failure to remove it
    // is ignored: it does not affect a complete backup, and a later backup cleans it up.
    await claimed.release().catch(() => {});
    return { manifest, files, findings: drilled?.findings };
  } catch (error) {
    // Remove the backup, because a file may have been published although the store reported an
    // error. If the store refuses to remove the file, the claim stays: the file is not listed, and
    // a later backup removes it. But a backup with a manifest stays, because another program may
    // already have removed older ones for it.
    if (!mayBePublished || (await lacksManifest(store, name)))
      await store.removeBackup(name).catch(() => {});
    signal?.throwIfAborted();
    throw error;
  } finally {
    await snapshot.discard();
  }
}

/** False also if the store does not tell. */
async function lacksManifest(store: BackupStore, name: string): Promise<boolean> {
  return readManifest(store, name).then(
    () => false,
    (error: unknown) => error instanceof ManifestError,
  );
}

/**
 * Returns the manifest's digest of the members. If the snapshot's list of members is damaged, the
 * field is left out, because the keys must be backed up all the same.
 */
async function membersField(fs: Fs, snapshot: string): Promise<Pick<Manifest, 'members_digest'>> {
  try {
    return { members_digest: membersDigest(await storedMembers(fs, snapshot)) };
  } catch (error) {
    if (error instanceof SyntaxError) return {};
    throw error;
  }
}
