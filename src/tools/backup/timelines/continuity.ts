import { buffer } from 'node:stream/consumers';
import { crc32c } from '../../../base/crc32c.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { oneByOne } from '../chunks.js';
import { decrypted, encrypted } from '../encryption/encryption.js';
import type { EncryptionKeys } from '../encryption/encryption-keys.js';
import { type Inventory, inventoryOf } from '../inventory.js';
import type { Manifest } from '../manifest.js';
import { type Chain, chainOf, furthestOf } from '../segments/chain.js';
import { hashRow } from '../segments/segment-content.js';
import type { BackupStore } from '../store.js';
import {
  latestTimelineOf,
  openComparisons,
  type StoreTimeline,
  timelinesOf,
} from '../timelines.js';
import { type NewBackup as NewSnapshot, predecessorsOf } from './predecessors.js';
import { lastCreations, lastRows, matchSamples, RowSample } from './row-sample.js';
import { changeRows, readProblem, type StoreReading } from './stored-rows.js';

/*
 * Decides whether a new backup continues the newest stored state of its cluster, or begins a
 * timeline. Revisions alone do not tell, because a restored cluster can pass its old revision
 * before the next backup. So a few rows of the new snapshot are compared with the stored ones.
 *
 * A writer with a public key cannot read stored changes. It puts the hashes of its own rows into
 * the manifest, encrypted, and readers finish the comparison.
 */

/** Readers finish at most this many comparisons, the latest ones. Each reads a file of changes. */
const MAX_DEFERRED_CHECKS = 32;

export interface NewBackup extends NewSnapshot {
  readonly store: BackupStore;
  readonly keys?: EncryptionKeys | undefined;
  /** A backup whose stored changes the backup follower has found not to be the cluster's. */
  readonly leftBackup?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A hash is that of a row, or else that of a key which was created at the revision. */
type RowHashes = readonly (readonly [revision: number, hash: number])[];

/**
 * Returns the manifest of a new backup, with the fields that place it on a timeline.
 * @param earlier the latest backups of the store, oldest first
 */
export async function placedManifest(
  backup: NewBackup,
  earlier: readonly Chain[],
): Promise<Manifest> {
  const { fs, snapshot, keys, secret } = backup;
  const sample = new RowSample(keys !== undefined, secret);
  for (const row of await lastRows(fs, snapshot, backup.manifest.revision)) sample.add(...row);
  const known = timelinesOf(earlier);
  const stored = latestTimelineOf(known, backup.manifest.clusterId);
  const compared = {
    ...backup.manifest,
    last_rows: sample.text,
    ...(stored && (await compareWithStored(backup, stored))),
  };
  const succeeds = await predecessorsOf({ ...backup, manifest: compared }, earlier);
  const manifest = succeeds.length === 0 ? compared : { ...compared, succeeds };
  const timelines = timelinesOf([...earlier, chainOf(manifest, [])]);
  const own = timelines.at(-1) as StoreTimeline;
  const seemsToContinue = stored !== undefined && own.chains.length > 1;
  if (seemsToContinue && (await returnsWithoutProof(backup, stored, known)))
    return { ...manifest, timeline: Math.max(...known.map(({ number }) => number)) + 1 };
  // A recorded number is final. If a restore is only suspected, stored changes may yet disprove it.
  const isSuspected = timelines.length > 1 && own.chains.length === 1 && own.change === undefined;
  return isSuspected ? manifest : { ...manifest, timeline: own.number };
}

async function compareWithStored(
  backup: NewBackup,
  { chains }: StoreTimeline,
): Promise<Partial<Manifest>> {
  const { manifest, store, keys, leftBackup, signal } = backup;
  const newest = furthestOf(chains) as Chain;
  const diverged = { diverged: true, diverged_from: newest.manifest.name } as const;
  const isLeft = chains.some((chain) => chain.manifest.name === leftBackup);
  if (isLeft || manifest.revision < newest.end.revision) return diverged;
  if (await differsFromSnapshot(backup, newest.manifest)) return diverged;

  const hashes = await hashesToCompare(backup, newest);
  if (hashes.length === 0) return {};
  if (keys !== undefined && 'recipients' in keys) {
    const sealed = await buffer(encrypted(oneByOne([Buffer.from(JSON.stringify(hashes))]), keys));
    return { continues: { backup: newest.manifest.name, rows: sealed.toString('base64') } };
  }
  const reading = { store, signal, keys: { identities: [], passphrase: keys?.passphrase } };
  return (await unlessUnreadable(hasRows(newest, hashes, reading))) === false ? diverged : {};
}

/**
 * Whether a restored cluster is back after another cluster id has taken its place in the store,
 * and has no row left that could be compared. It has either run beside the other one, or was
 * restored again to the same point. The numbers in the manifests are the same in both cases, so the
 * backup begins a timeline, and readers join only what the rows prove.
 */
async function returnsWithoutProof(
  { fs, snapshot, manifest }: NewBackup,
  stored: StoreTimeline,
  timelines: readonly StoreTimeline[],
): Promise<boolean> {
  const latest = (stored.chains.at(-1) as Chain).manifest;
  // A higher number would only rename a timeline that has no recorded one.
  if (latest.timeline === undefined) return false;
  // A cluster that was never restored has a Raft entry for each of its revisions.
  const wasRestored = manifest.raftIndex < manifest.revision;
  const wasReplaced = timelines.some(
    ({ number, chains }) =>
      number > stored.number && (chains[0] as Chain).manifest.name > latest.name,
  );
  const { end } = furthestOf(stored.chains) as Chain;
  const bumpedTo = manifest.bumped_to ?? 0;
  const hasCompactedChanges = bumpedTo < end.revision && end.revision < manifest.compactRevision;
  if (!(wasRestored && wasReplaced && hasCompactedChanges)) return false;
  // The rows up to a bump prove nothing, because a second restore brings the same ones.
  const rows = await lastRows(fs, snapshot, end.revision);
  return rows.every(([key]) => mainRevisionOf(key) <= bumpedTo);
}

/** Whether a new backup has other rows than an earlier full backup at the same revisions. */
async function differsFromSnapshot(
  { fs, snapshot, secret, source }: NewBackup,
  earlier: Manifest,
): Promise<boolean> {
  const samples = [earlier, { ...earlier, row_sample: earlier.last_rows }];
  const matches = await matchSamples(fs, snapshot, samples, secret);
  if (matches.some(({ hasOtherRow }) => hasOtherRow)) return true;
  // HashKV, etcd's hash of the key history, is comparable only if the cluster was never compacted.
  if (earlier.hashKv === undefined || earlier.compactRevision > 0) return false;
  const hash = await source.uncompactedHash?.(earlier.revision);
  return hash !== undefined && hash !== earlier.hashKv;
}

/**
 * Finishes the comparisons that writers have left to readers.
 * @returns for each backup that could be compared, the fields that its manifest should have
 */
export async function finishComparisons(
  { timelines }: Inventory,
  reading: StoreReading,
): Promise<Map<string, Partial<Manifest>>> {
  const results = new Map<string, Partial<Manifest>>();
  for (const { name, earlier, sealed } of openComparisons(timelines).slice(-MAX_DEFERRED_CHECKS)) {
    const compare = async (): Promise<boolean> => {
      const text = await buffer(decrypted(oneByOne([Buffer.from(sealed, 'base64')]), reading.keys));
      return hasRows(earlier, JSON.parse(text.toString()), reading);
    };
    const isContinued = await unlessUnreadable(compare());
    if (isContinued === undefined) continue;
    const diverged = { diverged: true, diverged_from: earlier.manifest.name } as const;
    results.set(name, { continues: undefined, ...(!isContinued && diverged) });
  }
  return results;
}

/** Returns an inventory with the timelines that only a reader with the key can tell apart. */
export async function withFinishedComparisons(
  inventory: Inventory,
  reading: StoreReading,
): Promise<Inventory> {
  const results = await finishComparisons(inventory, reading);
  if (![...results.values()].some(({ diverged }) => diverged)) return inventory;
  const entries = inventory.entries.map((entry) =>
    entry.manifest instanceof Error
      ? entry
      : { ...entry, manifest: { ...entry.manifest, ...results.get(entry.name) } },
  );
  return inventoryOf(entries, inventory.files, inventory.nowMillis);
}

/** Whether the stored changes of a chain have these rows, as far as they reach. */
async function hasRows(chain: Chain, hashes: RowHashes, reading: StoreReading): Promise<boolean> {
  const unseen = new Map(hashes.filter(([revision]) => revision <= chain.end.revision));
  const [first, last] = [Math.min(...unseen.keys()), Math.max(...unseen.keys())];
  for await (const rows of changeRows(chain, reading, first - 1, last)) {
    for (const { revision, hash, key, isDeletion } of rows) {
      const wanted = unseen.get(revision);
      if (wanted === undefined) continue;
      const isCreation = !isDeletion && wanted === crc32c(Buffer.from(key, 'latin1'));
      if (wanted === hash || isCreation) unseen.delete(revision);
    }
  }
  return unseen.size === 0;
}

/** Returns what a new snapshot still tells of the last stored changes of a chain. */
async function hashesToCompare(
  { fs, snapshot }: NewBackup,
  { manifest, end }: Chain,
): Promise<RowHashes> {
  if (end.revision === manifest.revision) return [];
  const inChanges = (hashes: RowHashes): RowHashes =>
    hashes.filter(([revision]) => revision > manifest.revision);
  const rows = await lastRows(fs, snapshot, end.revision);
  const ofRows = inChanges(rows.map((row) => [mainRevisionOf(row[0]), hashRow(row)]));
  if (ofRows.length > 0) return ofRows;
  const creations = await lastCreations(fs, snapshot, end.revision);
  return inChanges(creations.map(([revision, key]) => [revision, crc32c(key)]));
}

/**
 * Returns undefined if a file cannot be read. That must not stop a backup, nor a read of other
 * files. Whoever needs the file's changes meets the error again, and reports it.
 */
function unlessUnreadable(comparison: Promise<boolean>): Promise<boolean | undefined> {
  return comparison.catch((error: unknown) => void readProblem(error));
}
