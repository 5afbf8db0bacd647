import { join } from 'node:path';
import { sha256Of } from '../../../base/chunks.js';
import { isoText } from '../../../base/period.js';
import { failureText } from '../../../base/platform/files/file-error-text.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { BackupDamage } from '../../archives/damage.js';
import { alarmWarnings, storedAlarms } from '../../files/database/stored-alarms.js';
import { damagePhrase } from '../../replay/examination/file-verdict.js';
import type { BackupStore } from '../../stores/store.js';
import { readArchiveFile } from '../included/archive.js';
import type { IncludedFiles } from '../included/inclusion.js';
import { type Manifest, readableKeys, type Verification } from '../manifest.js';
import { checkNewFiles, drilledState, type FileCheck } from '../restore/check-files.js';
import { drillSnapshot, type StartMember } from '../restore/drill.js';
import { verificationAfter } from '../restore/verify-backup.js';
import type { SnapshotFacts } from '../snapshot-facts.js';

/*
 * The drill of `backup run --drill`. A machine with only a public key cannot read its backup again,
 * so the test restore uses the plain snapshot and files while they are at hand, and the stored files
 * are read back and compared with what was sent. That leaves one thing unproven: that somebody has
 * the private key.
 */

/** A backup whose files are stored, and whose manifest is about to be. */
export interface NewlyStored {
  readonly fs: Fs;
  readonly clock: Clock;
  readonly store: BackupStore;
  readonly manifest: Manifest;
  /** The plain snapshot. The drill may change it. */
  readonly snapshot: string;
  readonly facts: SnapshotFacts;
  readonly files: IncludedFiles | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What a drill has found besides its result. */
export interface DrillFindings {
  /** Whether this node would start from the included files, and could read its encrypted values. */
  readonly checks: readonly FileCheck[];
  /** What a restore would meet, although it does not fail the drill. */
  readonly notes: readonly string[];
}

/**
 * Returns the result for the manifest. A drill that fails, or cannot be run, must not cost the
 * backup, which may be the only copy. So this throws only the reason of the signal.
 */
export async function drillNewBackup(
  backup: NewlyStored,
  startMember: StartMember,
): Promise<{ readonly verification: Verification; readonly findings: DrillFindings }> {
  const { clock, manifest, files, signal } = backup;
  const startedMillis = clock.monotonicMillis();
  let findings: DrillFindings = { checks: [], notes: [] };
  let damage: BackupDamage | undefined;
  let reason: string | undefined;
  try {
    await compareStoredFiles(backup);
    findings = await restoreAndUse(backup, startMember);
    reason = files?.failure ? 'not all included files are stored' : failureAmong(findings.checks);
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof BackupDamage) damage = error;
    else reason = `it could not be completed: ${failureText(error)}`;
  }
  const at = isoText(clock.wallMillis());
  const durationMillis = Math.round(clock.monotonicMillis() - startedMillis);
  const verification: Verification =
    reason === undefined
      ? verificationAfter({}, { damage, isDrilled: true, durationMillis }, at)
      : { drill_failure: { at, reason }, drillMillis: durationMillis };
  // Damage of the content is not recorded as a drill, but this one has found it.
  const failure = verification.problem && { drill_failure: { at, reason: verification.problem } };
  // `verifiedAt` says that somebody has opened the stored file.
  const unopened = manifest.key_kind && { verifiedAt: undefined, before_encryption: true as const };
  return { verification: { ...verification, ...failure, ...unopened }, findings };
}

/** @throws BackupDamage, StoreError */
async function compareStoredFiles({ store, manifest, files, signal }: NewlyStored): Promise<void> {
  const { name, sha256 } = manifest.file;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of store.read(name)) {
      signal?.throwIfAborted();
      yield chunk;
    }
  }
  if ((await sha256Of(chunks())) !== sha256)
    throw new BackupDamage('the store returns other bytes than were sent');
  if (files?.archive !== undefined) await readArchiveFile(store, files.archive);
}

/** @throws BackupDamage, ErrnoException */
async function restoreAndUse(
  { fs, manifest, snapshot, facts, files, signal }: NewlyStored,
  startMember: StartMember,
): Promise<DrillFindings> {
  const damage = await damagePhrase(fs, snapshot);
  if (damage !== undefined) throw new BackupDamage(`its database ${damage}`);
  signal?.throwIfAborted();
  // The drill disarms alarms, and so passes in spite of them. A real restore keeps them.
  const alarms = alarmWarnings(await storedAlarms(fs, snapshot)).match(/.+/g) ?? [];
  const notes = alarms.map((line) => line.replace(/^Warning: /, ''));
  const millis = Date.parse(manifest.startedAt);
  const { revision } = facts;
  const state = await drilledState(snapshot, { revision, keys: readableKeys(facts), millis });
  // Not beside the snapshot, which may be in the store: a member needs a local disk.
  const temporary = await temporaryDirectory('etcdkit-backup-');
  try {
    await drillSnapshot(snapshot, facts, join(temporary.path, 'drill'), startMember, signal);
  } finally {
    await temporary.remove();
  }
  if (files?.failure !== undefined) return { checks: [], notes };
  const own = files?.archive && files.tree && { archive: files.archive, tree: files.tree };
  const checks = await checkNewFiles(manifest.name, own, state, (note) => notes.push(note));
  return { checks, notes };
}

function failureAmong(checks: readonly FileCheck[]): string | undefined {
  const problems = checks.flatMap((check) => (check.state === 'sound' ? [] : [check.problem]));
  return problems.length === 0 ? undefined : problems.join('; ');
}
