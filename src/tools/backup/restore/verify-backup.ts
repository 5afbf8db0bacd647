import { join } from 'node:path';
import type { Clock } from '../../../base/platform/time/clock.js';
import { BackupDamage } from '../../archives/damage.js';
import { caveatsOf, damagePhrase } from '../../replay/examination/file-verdict.js';
import { manifestFile } from '../../stores/file-names.js';
import type { BackupStore } from '../../stores/store.js';
import { readManifest, writeManifest } from '../catalog.js';
import { type Manifest, ManifestError, type Verification } from '../manifest.js';
import { SegmentDamage } from '../segments/continuation.js';
import { type SnapshotFacts, snapshotFacts } from '../snapshot-facts.js';
import { type UnpackOptions, unpackBackup } from '../unpacking/unpack.js';
import { DrillFailure } from './check-problem.js';

/*
 * Checks one full backup, and records the result in its manifest, where `backup list`, retention
 * and restores see it. `restore/check-backups.ts` chooses the backups and checks their stored
 * changes.
 */

export interface VerifyBackupOptions extends Omit<UnpackOptions, 'path'> {
  /** An empty directory with space for the uncompressed snapshot. */
  readonly temporaryDirectory: string;
  /** Called if a part of the checks is not possible. */
  readonly onWarning?: ((warning: string) => void) | undefined;
  /**
   * Restores the snapshot at `path` and tests a member on it; see `drill.ts`.
   * @throws DrillFailure if a member cannot serve the snapshot
   */
  readonly drill?: ((path: string, facts: SnapshotFacts) => Promise<void>) | undefined;
}

/** Maps each fact to its name in error messages. */
const FACT_NAMES: Readonly<Record<keyof SnapshotFacts, string>> = {
  revision: 'revision',
  compactRevision: 'compacted revision',
  raftTerm: 'Raft term',
  raftIndex: 'Raft index',
  hashKv: 'HashKV',
  keys: 'number of keys',
  bumped_to: 'bumped revision',
  auth_revision: 'revision of users and roles',
  auth_enabled: 'setting of authentication',
};

/**
 * Checks the sizes and the SHA-256 of a backup, every page and row of its database, and whether the
 * database matches the manifest. Returns the facts read from the snapshot.
 * @throws BackupDamage with the first problem; a DrillFailure if only the drill failed
 * @throws BackupKeyError if the backup is encrypted and no key matches
 * @throws StoreError, or an ErrnoException if the temporary directory cannot be written
 */
export async function verifyBackup(options: VerifyBackupOptions): Promise<SnapshotFacts> {
  const { fs, manifest, temporaryDirectory, drill } = options;
  const path = join(temporaryDirectory, 'snapshot.db');
  await unpackBackup({ ...options, path });
  options.signal?.throwIfAborted();
  const damage = await damagePhrase(fs, path);
  if (damage !== undefined) throw new BackupDamage(`its database ${damage}`);
  for (const caveat of await caveatsOf(fs, path)) options.onWarning?.(caveat);
  const facts = await snapshotFacts(fs, path);
  if (manifest !== undefined) compare(facts, manifest);
  options.signal?.throwIfAborted();
  await drill?.(path, facts);
  return facts;
}

function compare(facts: SnapshotFacts, manifest: Manifest): void {
  for (const fact of Object.keys(FACT_NAMES) as (keyof SnapshotFacts)[]) {
    if (facts[fact] === manifest[fact]) continue;
    // Snapshots of etcd 3.4 do not contain the term, so the manifest has the term that the member
    // reported.
    if (fact === 'raftTerm' && facts.raftTerm === 0) continue;
    // A fact may be missing: the manifest of an encrypted backup has no HashKV, and one of an
    // earlier etcdkit release lacks some fields.
    if (manifest[fact] === undefined) continue;
    const found = `${FACT_NAMES[fact]} ${facts[fact]}`;
    throw new BackupDamage(`it has the ${found}, and the manifest says ${manifest[fact]}`);
  }
}

/** The result of a check that ran to its end. */
export interface CheckResult {
  /** Undefined if the backup is sound. */
  readonly damage: BackupDamage | undefined;
  /** What is wrong with the changes that are stored after a sound backup. */
  readonly changesDamage?: BackupDamage | undefined;
  /** Whether the check included a drill. */
  readonly isDrilled: boolean;
  readonly durationMillis?: number | undefined;
}

/**
 * Writes the result of a check to the manifest. Does nothing if the backup was removed meanwhile.
 * @throws StoreError, ManifestError
 */
export async function recordVerification(
  store: BackupStore,
  clock: Pick<Clock, 'wallMillis'>,
  name: string,
  result: CheckResult,
): Promise<void> {
  const manifest = await readManifest(store, name).catch((error: unknown) => {
    if (error instanceof ManifestError && error.isMissing) return undefined;
    throw error;
  });
  if (manifest === undefined) return;
  const now = new Date(clock.wallMillis()).toISOString();
  const verification = verificationAfter(manifest.verification, result, now);
  await writeManifest(store, { ...manifest, verification });
  // Keep the manifest of a damaged backup, even if its snapshot file is missing.
  if (result.damage !== undefined) return;
  // If the backup was removed meanwhile, the write above has recreated its manifest.
  const isPresent = (await store.list()).some((file) => file.name === manifest.file.name);
  if (!isPresent) await store.remove(manifestFile(name));
}

/**
 * Records that a drill has failed as a whole, in the manifest of the last backup that it checked.
 * @throws StoreError
 */
export async function recordDrillFailure(
  store: BackupStore,
  name: string,
  drill_failure: Verification['drill_failure'],
): Promise<void> {
  const manifest = await readManifest(store, name).catch((error: unknown) => {
    if (!(error instanceof ManifestError)) throw error;
  });
  if (!manifest || manifest.verification.drillProblem === drill_failure?.reason) return;
  await writeManifest(store, {
    ...manifest,
    verification: { ...manifest.verification, drill_failure },
  });
}

/** Merges a new result into the earlier ones. Only the fields that the new check covers change. */
export function verificationAfter(
  before: Verification,
  { damage, changesDamage, isDrilled, durationMillis }: CheckResult,
  now: string,
): Verification {
  const { problem: _problem, problemAt: _problemAt, ...others } = before;
  if (damage instanceof DrillFailure) {
    return {
      ...others,
      verifiedAt: now,
      drillProblem: damage.message,
      drillProblemAt: now,
      drillMillis: durationMillis,
    };
  }
  if (damage !== undefined) return { ...others, problem: damage.message, problemAt: now };
  const changes = {
    changes_problem: changesDamage?.message,
    damaged_file: changesDamage instanceof SegmentDamage ? changesDamage.segment.file : undefined,
  };
  if (!isDrilled) return { ...others, verifiedAt: now, ...changes };
  return { verifiedAt: now, drilledAt: now, drillMillis: durationMillis, ...changes };
}
