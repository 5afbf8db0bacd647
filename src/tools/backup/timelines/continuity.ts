import { buffer } from 'node:stream/consumers';
import { oneByOne } from '../../../base/chunks.js';
import { crc32c } from '../../../base/crc32c.js';
import {
  agreement,
  contradiction,
  type HistoryEvidence,
  judgeHistory,
  suspicion,
} from '../../../base/history-match.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { decrypted, encrypted } from '../../encryption/encryption.js';
import type { EncryptionKeys } from '../../encryption/encryption-keys.js';
import type { BackupStore } from '../../stores/store.js';
import { isDoubtful } from '../doubt.js';
import { type Inventory, withManifestFields } from '../inventory.js';
import type { Manifest } from '../manifest.js';
import { type Chain, chainOf, furthestOf } from '../segments/chain.js';
import { hashRow } from '../segments/segment-content.js';
import {
  latestTimelineOf,
  openComparisons,
  type StoreTimeline,
  timelinesOf,
} from '../timelines.js';
import { resumedBy } from './clusters.js';
import { type NewBackup as NewSnapshot, predecessorsOf } from './predecessors.js';
import { hasCompactedPut, lastCreations, lastRows, matchSamples, RowSample } from './row-sample.js';
import { resumedTimeline } from './same-id.js';
import { changeRows, type StoreReading, unlessUnreadable } from './stored-rows.js';

/*
 * Decides whether a new backup continues the newest stored state of its cluster, or begins a
 * timeline. Revisions alone do not tell, because a restored cluster can pass its old revision
 * before the next backup. So a few rows of the new snapshot are compared with the stored ones.
 *
 * Unknown is the usual answer between two backups of a cluster that compacts. The backup then stays on
 * its timeline, unless something points to a restore. Reads across such a join warn.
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
  const known = timelinesOf(earlier);
  const timeline = latestTimelineOf(known, backup.manifest.clusterId);
  // The rows of a damaged member differ from those of a sound one without any restore.
  const chains = timeline?.chains.filter((chain) => isDoubtful(chain) === isDoubtful(backup)) ?? [];
  const stored = timeline && chains.length > 0 ? { ...timeline, chains } : undefined;
  const newest = stored && furthestOf(stored.chains);
  const { evidence = [], continues } = stored ? await gatherEvidence(backup, stored, known) : {};
  const match = judgeHistory(newest?.end.revision ?? 0, evidence);
  const compared = {
    ...backup.manifest,
    last_rows: await lastRowsText(backup, newest?.manifest),
    ...(continues && { continues }),
    ...(newest && match.kind === 'different' && divergedFrom(newest)),
  };
  const succeeds = await predecessorsOf({ ...backup, manifest: compared }, earlier);
  const manifest = succeeds.length === 0 ? compared : { ...compared, succeeds };
  const timelines = timelinesOf([...earlier, chainOf(manifest, [])]);
  const own = timelines.at(-1) as StoreTimeline;
  const next = Math.max(...known.map(({ number }) => number)) + 1;
  const resumes_timeline = await resumedTimeline(backup, known, own.chains.length === 1);
  if (resumes_timeline !== undefined) {
    const isContinued = resumedBy(own) === resumes_timeline && !match.isSuspect;
    return { ...manifest, resumes_timeline, timeline: isContinued ? own.number : next };
  }
  if (match.isSuspect && own.chains.length > 1) return { ...manifest, timeline: next };
  // A recorded number is final. If a restore is only suspected, stored changes may yet disprove it.
  const isSuspected = timelines.length > 1 && own.chains.length === 1 && own.change === undefined;
  return isSuspected ? manifest : { ...manifest, timeline: own.number };
}

/**
 * Returns {@link Manifest.last_rows}. One of the previous backup's last rows is repeated, so that
 * readers find the proof of the join in the two manifests.
 */
async function lastRowsText(
  { fs, snapshot, manifest, keys, secret }: NewBackup,
  previous: Manifest | undefined,
): Promise<string> {
  const own = await lastRows(fs, snapshot, manifest.revision);
  const shared = previous && (await lastRows(fs, snapshot, previous.revision)).at(-1);
  const sample = new RowSample(keys !== undefined, secret);
  if (shared && !own.some(([key]) => key.equals(shared[0]))) sample.add(...shared);
  for (const row of own) sample.add(...row);
  return sample.text;
}

function divergedFrom({ manifest }: Chain): Partial<Manifest> {
  return { diverged: true, diverged_from: manifest.name };
}

/** Compares a new backup with the end of a timeline. `continues` is the part that is left to readers. */
async function gatherEvidence(
  backup: NewBackup,
  stored: StoreTimeline,
  timelines: readonly StoreTimeline[],
): Promise<{ readonly evidence: HistoryEvidence[] } & Pick<Manifest, 'continues'>> {
  const { manifest, store, keys, leftBackup, signal } = backup;
  const newest = furthestOf(stored.chains) as Chain;
  const isLeft = stored.chains.some((chain) => chain.manifest.name === leftBackup);
  if (isLeft || manifest.revision < newest.end.revision)
    return { evidence: [contradiction('the cluster has gone back')] };
  const ofSnapshot = await compareWithSnapshot(backup, newest.manifest);
  const evidence = [ofSnapshot, findReturn(manifest, stored, timelines)];
  if (ofSnapshot?.kind === 'contradiction') return { evidence };

  const { hashes, proof } = await hashesToCompare(backup, newest);
  if (hashes.length === 0) return { evidence };
  if (keys !== undefined && 'recipients' in keys) {
    const sealed = await buffer(encrypted(oneByOne([Buffer.from(JSON.stringify(hashes))]), keys));
    const continues = { backup: newest.manifest.name, rows: sealed.toString('base64') };
    // If the rows differ after all, the readers begin the timeline.
    return { evidence: [...evidence, proof], continues };
  }
  const reading = { store, signal, keys: { identities: [], passphrase: keys?.passphrase } };
  const areEqual = await unlessUnreadable(hasRows(newest, hashes, reading));
  if (areEqual === undefined) return { evidence };
  return { evidence: [...evidence, areEqual ? proof : contradiction('a stored change differs')] };
}

/**
 * Looks for a restored cluster that is back after another cluster id has taken its place in the
 * store. It has either run beside the other one, or was restored again.
 */
function findReturn(
  manifest: Manifest,
  stored: StoreTimeline,
  timelines: readonly StoreTimeline[],
): HistoryEvidence {
  const latest = (stored.chains.at(-1) as Chain).manifest;
  // A higher number would only rename a timeline that has no recorded one.
  if (latest.timeline === undefined) return undefined;
  // A cluster that was never restored has a Raft entry for each of its revisions.
  const wasRestored = manifest.raftIndex < manifest.revision;
  const wasReplaced = timelines.some(
    ({ number, chains }) =>
      number > stored.number && (chains[0] as Chain).manifest.startedAt > latest.startedAt,
  );
  return wasRestored && wasReplaced ? suspicion('another cluster has taken its place') : undefined;
}

/** Compares the rows of a new backup with those of an earlier full backup at the same revisions. */
async function compareWithSnapshot(
  { fs, snapshot, secret, source }: NewBackup,
  earlier: Manifest,
): Promise<HistoryEvidence> {
  const samples = [earlier, { ...earlier, row_sample: earlier.last_rows }];
  const matches = await matchSamples(fs, snapshot, samples, secret);
  if (matches.some(({ hasOtherRow }) => hasOtherRow)) return contradiction('a row differs');
  if (await hasCompactedPut(fs, snapshot, earlier)) return contradiction('a compacted row is back');
  // HashKV, etcd's hash of the key history, is comparable only if the cluster was never compacted.
  const isComparable = earlier.hashKv !== undefined && earlier.compactRevision <= 0;
  const hash = isComparable ? await source.uncompactedHash?.(earlier.revision) : undefined;
  if (hash === undefined) return agreement(Math.max(...matches.map(({ lastEqual }) => lastEqual)));
  return hash === earlier.hashKv ? agreement(earlier.revision) : contradiction('the hashes differ');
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
    results.set(name, { continues: undefined, ...(!isContinued && divergedFrom(earlier)) });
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
  return withManifestFields(inventory, results);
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

/**
 * Returns what a new snapshot still tells of the last stored changes of a chain, and the `proof` that
 * equal hashes give. The creations of keys give none, because their values are gone.
 */
async function hashesToCompare(
  { fs, snapshot }: NewBackup,
  { manifest, end }: Chain,
): Promise<{ readonly hashes: RowHashes; readonly proof?: HistoryEvidence }> {
  if (end.revision === manifest.revision) return { hashes: [] };
  const inChanges = (hashes: RowHashes): RowHashes =>
    hashes.filter(([revision]) => revision > manifest.revision);
  const rows = await lastRows(fs, snapshot, end.revision);
  const ofRows = inChanges(rows.map((row) => [mainRevisionOf(row[0]), hashRow(row)]));
  const [newest] = ofRows.at(-1) ?? [];
  if (newest !== undefined) return { hashes: ofRows, proof: agreement(newest) };
  const creations = await lastCreations(fs, snapshot, end.revision);
  return { hashes: inChanges(creations.map(([revision, key]) => [revision, crc32c(key)])) };
}
