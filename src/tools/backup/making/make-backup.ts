import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { DAY, lengthText } from '../../../base/period.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../../base/platform/files/temporary-directory.js';
import { nodeRandom } from '../../../base/platform/random/node-random.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { SnapshotSaveError } from '../../files/snapshots/snapshot-save.js';
import type { SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import { type BackupStore, isFileRefusal, unlessRefused } from '../../stores/store.js';
import { isInFuture } from '../backup-order.js';
import { latestBackup, readCatalog } from '../catalog.js';
import { machineSecret, machineSecretPath } from '../encryption/machine-secret.js';
import { type Archive, archivesIn } from '../included/archive-name.js';
import { readInventory } from '../inventory.js';
import {
  drillFailureOf,
  keyText,
  lastDrillOf,
  type Manifest,
  type Verification,
} from '../manifest.js';
import { backupOutcome, type Outcome } from '../metrics/backup-metrics.js';
import { type Pruned, removeExpired } from '../retention/prune.js';
import { NO_WINDOW_WARNING } from '../retention/retention.js';
import { type Chain, chainOf } from '../segments/chain.js';
import { hasTag } from '../tags.js';
import { clustersWarning, isSharedId } from '../timelines/clusters.js';
import { changeText, unrecoveredChange } from '../timelines/history-change.js';
import { looksReset } from '../timelines/reset.js';
import { historyChanges, timelinesOf } from '../timelines.js';
import type { DrillFindings } from './drill-new-backup.js';
import type { BackupJob } from './job.js';
import { type Draft, runBackup, type StoredBackup } from './run-backup.js';
import { type CheckedSnapshot, planImport } from './snapshot-import.js';

/*
 * All steps of one full backup: it reads the store, has `run-backup.ts` store the snapshot and
 * its manifest, writes the metrics, warns of anything unusual, and applies the retention.
 */

/**
 * A new backup is compared with this many of the latest backups, to notice a loss of data or a
 * restore. The number is limited because reading each manifest may cost a request.
 */
const COMPARED_BACKUPS = 32;

/** What a backup tells its user. */
export type BackupEvent =
  | { readonly kind: 'warning'; readonly warning: string }
  | { readonly kind: 'saved'; readonly manifest: Manifest }
  /** The store already has the snapshot file. */
  | { readonly kind: 'present'; readonly manifest: Manifest }
  | { readonly kind: 'files'; readonly archive: Archive; readonly count: number }
  | ({
      readonly kind: 'drilled';
      readonly backup: string;
      readonly verification: Verification;
    } & DrillFindings)
  | { readonly kind: 'removed'; readonly count: number };

/** What differs between the backups of one job. */
export interface BackupRun extends Pick<Draft, 'onProgress'> {
  /**
   * Set by the backup follower if it has found that the cluster does not continue the changes
   * stored after this backup. The new backup then begins a new timeline.
   */
  readonly leftBackup?: string | undefined;
  /** Chooses the member to back up, or returns a snapshot file. */
  readonly source: () => Promise<SnapshotSource | CheckedSnapshot>;
  /**
   * When a scheduled backup was due, in milliseconds since the Unix epoch. No backup is made if the
   * cluster has one since then.
   */
  readonly due?: number | undefined;
  readonly signal: AbortSignal;
  readonly onEvent: (event: BackupEvent) => void;
  /** Writes the metrics. The outcome is undefined if the backup failed. */
  readonly record: (outcome: Outcome | undefined) => void | Promise<void>;
}

/**
 * The new backup or, if a scheduled backup had already been made, that one. The caller must check
 * it with `backupShortfalls` and `drillShortfalls`.
 */
export interface BackupResult extends StoredBackup {
  /**
   * Why files were not included, the metrics not written or old backups not removed. The snapshot is
   * stored anyway.
   */
  readonly laterFailures: readonly unknown[];
}

/**
 * Makes a backup, records its outcome, and removes the backups that no rule keeps. `backup run`,
 * `backup follow` and the server all make their backups here.
 * @throws the errors of {@link runBackup}, if there is no new backup
 */
export async function makeBackup(job: BackupJob, run: BackupRun): Promise<BackupResult> {
  const { store } = job;
  const { signal, onEvent } = run;
  const record = async (outcome: Outcome | undefined): Promise<void> => run.record(outcome);
  const { manifest, earlier, newer, files, findings } = await backUpIfDue(job, run).catch(
    async (error: unknown) => {
      if (signal.aborted) throw error;
      await record(undefined).catch((refusal: unknown) => {
        onEvent({
          kind: 'warning',
          warning: `the metrics are not written: ${errorMessage(refusal)}`,
        });
      });
      throw error;
    },
  );
  const laterFailures: unknown[] = files?.failure ? [files.failure] : [];
  const remember = (error: unknown): void => void laterFailures.push(error);
  // The metrics describe the latest backup, which an old file does not change.
  const isReset = newer ? undefined : earlier && endsWithReset([...earlier, chainOf(manifest, [])]);
  const outcome = backupOutcome(newer ?? manifest, job.drill !== undefined);
  const hasFailed = files?.failure !== undefined || hasFailedDrill(job, manifest);
  await record({ ...outcome, isSuccess: outcome.isSuccess && !hasFailed, isReset }).catch(remember);
  if (earlier !== undefined) onEvent({ kind: 'saved', manifest });
  if (files?.archive) onEvent({ kind: 'files', archive: files.archive, count: files.count });
  for (const warning of files?.warnings ?? []) onEvent({ kind: 'warning', warning });
  const { name: backup, verification } = manifest;
  if (findings !== undefined) onEvent({ kind: 'drilled', backup, verification, ...findings });
  if (earlier === undefined) return { manifest, laterFailures, files };
  const warnings = [
    historyWarning(store, earlier, manifest),
    newKeyWarning(earlier, manifest),
    misdatedWarning(earlier, manifest),
    job.retention && repeatedTagWarning(earlier, manifest),
  ];
  for (const warning of warnings) {
    if (warning !== undefined) onEvent({ kind: 'warning', warning });
  }
  await applyRetention(job, manifest, onEvent).catch(remember);
  if (store.isRemote) await readCatalog(store, { index: 'update' }).catch(unlessRefused);
  return { manifest, laterFailures, files };
}

function hasFailedDrill({ drill }: BackupJob, manifest: Manifest): boolean {
  return drill !== undefined && drillFailureOf(manifest) !== undefined;
}

/**
 * Removes the backups that the retention no longer keeps now that `latest` exists. Tells the user
 * how many were removed, and which are locked. Nothing is removed for a backup that has failed a drill.
 * @returns what became of each backup
 * @throws StoreError
 */
export async function applyRetention(
  { store, retention }: Pick<BackupJob, 'store' | 'retention'>,
  latest: Manifest,
  onEvent: BackupRun['onEvent'],
): Promise<readonly Pruned[]> {
  if (retention === undefined || drillFailureOf(latest) !== undefined) return [];
  const { withinMillis } = retention;
  const onWarning = (warning: string): void => onEvent({ kind: 'warning', warning });
  const outcomes = await removeExpired(store, { ...retention, onWarning }, latest);
  const removed = outcomes.filter(({ action }) => action === 'remove');
  if (removed.length > 0) onEvent({ kind: 'removed', count: removed.length });
  if (withinMillis === undefined && removed.some(({ lacksWindow }) => lacksWindow)) {
    onEvent({ kind: 'warning', warning: NO_WINDOW_WARNING });
  }
  const [locked, ...others] = outcomes.filter(({ action }) => action === 'locked');
  if (locked === undefined) return outcomes;
  const more = others.length === 0 ? 'is' : `and ${others.length} more are`;
  const warning = `the old backup ${locked.name} ${more} locked, and will be removed later: ${locked.reason}`;
  onEvent({ kind: 'warning', warning });
  return outcomes;
}

/** Returns a warning if the cluster has lost its data, or was restored, emptied or replaced. */
function historyWarning(
  store: BackupStore,
  earlier: readonly Chain[],
  latest: Manifest,
): string | undefined {
  const chains = [...earlier, chainOf(latest, [])];
  if (isSharedId(chains, latest.clusterId)) return clustersWarning(chains);
  const change = unrecoveredChange(historyChanges(chains), latest);
  return change && changeText(store, change);
}

/** Returns a warning if a job seems to tag all its backups, which would fill the store. */
function repeatedTagWarning(earlier: readonly Chain[], latest: Manifest): string | undefined {
  const tag = latest.tags?.find((each) => earlier.some(({ manifest }) => hasTag(manifest, each)));
  if (tag === undefined) return undefined;
  return `the retention policy removes no tagged backups; apply it to them with "backup prune --tag ${tag}"`;
}

/** Returns a warning if the previous backup is dated after the new one. */
function misdatedWarning(earlier: readonly Chain[], latest: Manifest): string | undefined {
  const previous = earlier.at(-1)?.manifest;
  if (previous === undefined) return undefined;
  if (!isInFuture(Date.parse(previous.startedAt), Date.parse(latest.startedAt))) return undefined;
  return `the previous backup, ${previous.name}, is dated after this one: a clock is or was wrong`;
}

/** Returns a warning if the new backup is the first that is encrypted for a different key. */
function newKeyWarning(earlier: readonly Chain[], latest: Manifest): string | undefined {
  const known = earlier.flatMap(({ manifest }) => (manifest.key_ids ? keyText(manifest) : []));
  if (latest.key_ids === undefined || known.length === 0) return undefined;
  if (known.includes(keyText(latest))) return undefined;
  return `this backup needs the key ${keyText(latest)}, but the one before needs ${known.at(-1)}; keep both`;
}

interface MadeBackup extends StoredBackup {
  /** The backups before it. Undefined if it is not new. */
  readonly earlier?: readonly Chain[] | undefined;
  /** The store's latest backup, if this one is from an older file. */
  readonly newer?: Manifest | undefined;
}

/** Makes a backup, unless the store already has the scheduled one, or the snapshot file. */
async function backUpIfDue(job: BackupJob, run: BackupRun): Promise<MadeBackup> {
  const { store, keys, environment, inclusion } = job;
  const { due, onEvent } = run;
  // The order matters here: the store is listed first, and then the member is chosen and proves to
  // be up to date. The member must therefore have every revision that the listing shows, or else
  // the cluster has lost data. In the other order, a backup follower could store newer revisions in
  // between, and a healthy cluster would seem to have lost them.
  const [listed] = await Promise.allSettled([latestChains(store)]);
  const source = await run.source();
  if (listed.status === 'rejected' && !isFileRefusal(listed.reason)) throw listed.reason;
  const chains = listed.status === 'fulfilled' ? listed.value : [];
  await store.prepare();
  if (listed.status === 'rejected' && !listed.reason.isMissing) {
    const warning = `the backup is not compared with the earlier ones: ${errorMessage(listed.reason)}`;
    onEvent({ kind: 'warning', warning });
  }
  const secret = keys && (await machineSecret(nodeFs, nodeRandom, machineSecretPath(environment)));
  if ('path' in source) return importSnapshot(job, run, source, secret);
  // The backup that the store has may be that of another cluster with this id.
  if (due !== undefined && !isSharedId(chains, source.clusterId.toString(16))) {
    // A backup that is dated after now does not count: it was made while a clock was wrong.
    const latest = await latestBackup(store, source.clusterId.toString(16), nodeClock.wallMillis());
    const made = latest && Date.parse(latest.startedAt) >= due ? latest : undefined;
    // Another node may have made it, without the files of this one. A doubtful one does not spare a
    // sound member its backup.
    if (made !== undefined && (made.doubt === undefined || source.doubt !== undefined)) {
      const files = await inclusion?.store(store, made);
      if (job.drill === undefined || wasDrilledWith(made, files)) return { manifest: made, files };
    }
  }
  if (source.warning !== undefined) onEvent({ kind: 'warning', warning: source.warning });
  const made = await storeBackup(job, run, { source, secret, earlier: chains });
  if (!chains.some(({ manifest }) => manifest.imported?.is_id_derived)) return made;
  // The backup may have corrected the cluster ids of imported files.
  const current = await latestChains(store);
  return {
    ...made,
    earlier: current.filter(({ manifest }) => manifest.name !== made.manifest.name),
  };
}

/** Whether a backup has had a drill that covered the files of this node, if it has any. */
function wasDrilledWith(manifest: Manifest, files: StoredBackup['files']): boolean {
  if (lastDrillOf(manifest) === undefined) return false;
  if (files === undefined) return true;
  const [drilled] = archivesIn([{ name: manifest.included_files ?? '' }]);
  // Files get no new archive if this process has stored them with that backup.
  return drilled !== undefined && drilled.node === (files.archive ?? drilled).node;
}

async function importSnapshot(
  job: BackupJob,
  run: BackupRun,
  file: CheckedSnapshot,
  secret: Uint8Array | undefined,
): Promise<MadeBackup> {
  const imported = await planImport(job, file, secret);
  const { existing, source, earlier, newer } = imported;
  if (existing !== undefined) {
    run.onEvent({ kind: 'present', manifest: existing });
    // The files of the first import are closer to the snapshot than today's.
    return {
      manifest: existing,
      newer,
      files: await job.inclusion?.store(job.store, existing, true),
    };
  }
  const made = await storeBackup(job, run, { source, secret, earlier, imported });
  const ageMillis = nodeClock.wallMillis() - imported.millis;
  if (made.files?.archive !== undefined && ageMillis > DAY) {
    const warning = `the snapshot is ${lengthText(ageMillis)} older than the included files, whose keys or token may have changed since`;
    run.onEvent({ kind: 'warning', warning });
  }
  return { ...made, newer };
}

/** Gives {@link runBackup} this machine's disk and clock, and a temporary file. */
async function storeBackup(
  job: BackupJob,
  run: BackupRun,
  origin: Pick<Draft, 'source' | 'secret' | 'earlier' | 'imported'>,
): Promise<MadeBackup> {
  const { signal } = run;
  const onWarning = (warning: string): void => run.onEvent({ kind: 'warning', warning });
  const temporary = await snapshotDirectory(job);
  const temporaryPath = join(temporary.path, 'snapshot');
  // On abort, remove the temporary file at once, because a server may terminate this thread before
  // it has finished checking a large snapshot. The file may be open, or already be gone.
  const remove = (): void => void nodeFs.remove(`${temporaryPath}.part`).catch(() => {});
  signal.addEventListener('abort', remove, { once: true });
  try {
    const draft = { ...run, ...origin, fs: nodeFs, clock: nodeClock, temporaryPath, onWarning };
    return { ...(await runBackup(job, draft)), earlier: origin.earlier };
  } finally {
    signal.removeEventListener('abort', remove);
    await temporary.remove();
  }
}

/**
 * Makes the directory for the snapshot from which a backup is made. That file is never encrypted. For
 * an encrypted backup it therefore stays out of the store, whose volume others may be able to read.
 */
async function snapshotDirectory({ store, keys }: BackupJob): Promise<TemporaryDirectory> {
  const parent = keys === undefined ? store.directory : undefined;
  const prefix = parent === undefined ? 'etcdkit-backup-' : '.etcdkit-backup-';
  return temporaryDirectory(prefix, { parent }).catch((error: unknown) => {
    if (!isSystemError(error)) throw error;
    const text = fileErrorText('mkdir', error.path ?? '', error);
    throw new SnapshotSaveError(`could not write snapshot: ${text}`, error);
  });
}

/** Returns the backups with which a new one is compared. */
async function latestChains(store: BackupStore): Promise<readonly Chain[]> {
  const { chains, entries } = await readInventory(store, { limit: COMPARED_BACKUPS });
  // Earlier releases did not number timelines, so all their backups are read once to count them.
  const isNumbered = chains.some(({ manifest }) => manifest.last_rows !== undefined);
  return isNumbered || entries.length < COMPARED_BACKUPS
    ? chains
    : (await readInventory(store)).chains;
}

function endsWithReset(chains: readonly Chain[]): boolean {
  const timelines = timelinesOf(chains);
  const latest = timelines.at(-1);
  return latest !== undefined && looksReset(timelines, latest);
}
