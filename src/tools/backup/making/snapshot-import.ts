import { sha256Of } from '../../../base/chunks.js';
import { isoText } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { chunksOfFile } from '../../../storage/file-chunks.js';
import { HASH_BYTES, hashOffsetOf } from '../../../storage/snap/hash-place.js';
import type { SnapshotPart, SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import { damagePhrase } from '../../replay/examination/file-verdict.js';
import { unlessRefused } from '../../stores/store.js';
import { isInFuture } from '../backup-order.js';
import { OwnKeys } from '../encryption/key-ids.js';
import { readInventory } from '../inventory.js';
import { hasPassedDrill, type ImportFacts, type Manifest, problemOf } from '../manifest.js';
import { type Chain, chainOf, completeMillis } from '../segments/chain.js';
import { clusterOfSnapshot, doubtOfFile, type SnapshotCluster } from '../snapshot-cluster.js';
import { type SnapshotFacts, snapshotFacts } from '../snapshot-facts.js';
import { isUpperBound, type SnapshotTime, snapshotTime, type TimeClues } from '../snapshot-time.js';
import { hasTag } from '../tags.js';
import { type NewBackup, placedManifest } from '../timelines/continuity.js';
import { matchSamples } from '../timelines/row-sample.js';
import { timelinesOf, timelineWith } from '../timelines.js';
import type { BackupJob } from './job.js';

/*
 * Makes a backup from a snapshot file, for `backup run --from`.
 *
 * A running member proves that its snapshot is the cluster's present state, so a lower revision than
 * the store's means a restore. A file proves nothing of the kind. It is therefore named after the
 * time at which it was taken, and put between the backups of that time. It may begin a timeline only
 * if it is known to be newer than all of them. In any other case that does not fit, it is refused.
 */

/** A snapshot file that has passed all checks. */
export interface CheckedSnapshot {
  readonly path: string;
  /** Its length without any padding, which etcdutl refuses, and which is therefore not stored. */
  readonly bytes: number;
  readonly facts: SnapshotFacts;
  readonly cluster: SnapshotCluster;
  readonly time: SnapshotTime;
  /** Set if the file is a backup in another store. */
  readonly original: Manifest | undefined;
  readonly doubt: string | undefined;
}

/**
 * @param path an unpacked copy, which nobody else changes
 * @throws ToolError
 */
export async function checkSnapshotFile(path: string, clues: TimeClues): Promise<CheckedSnapshot> {
  const damage = await damagePhrase(nodeFs, path);
  if (damage !== undefined) throw new ToolError('failed', `${path} ${damage}`);
  const hashOffset = await hashOffsetOf(nodeFs, path);
  if (hashOffset === undefined) {
    const hint = `if it is a member's database, "backup restore FILE --skip-hash-check --to-snapshot NEW_FILE" makes a snapshot of it`;
    throw new ToolError('failed', `${path} has no hash at its end, so it may be incomplete`, {
      hint,
    });
  }
  const time = await snapshotTime(path, clues);
  if (time.millis < 0 || isInFuture(time.millis, clues.nowMillis)) {
    const message = `the snapshot cannot have been taken at ${isoText(time.millis)}`;
    throw new ToolError('invalid-argument', message);
  }
  const [facts, cluster] = [
    await snapshotFacts(nodeFs, path),
    await clusterOfSnapshot(nodeFs, path),
  ];
  const original = clues.manifest;
  const doubt = original === undefined ? await doubtOfFile(nodeFs, path) : original.doubt;
  return { path, bytes: hashOffset + HASH_BYTES, facts, cluster, time, original, doubt };
}

/** Where a snapshot file goes in a store. */
export interface ImportPlan {
  /** Set if the store has this very snapshot, as it is asked for. */
  readonly existing: Manifest | undefined;
  readonly source: SnapshotSource;
  /** The time after which the backup is named. */
  readonly millis: number;
  /** The backups from before that time, oldest first. */
  readonly earlier: readonly Chain[];
  /** The store's latest backup, if the file is older than that. */
  readonly newer: Manifest | undefined;
  /**
   * Completes the new manifest.
   * @throws ToolError if the snapshot does not fit into the store
   */
  place(backup: NewBackup): Promise<Manifest>;
}

/** @throws StoreError */
export async function planImport(
  job: BackupJob,
  file: CheckedSnapshot,
  secret: Uint8Array | undefined,
): Promise<ImportPlan> {
  const { chains } = await readInventory(job.store);
  const relative = file.original ?? (await backupOfSameCluster(file, chains, secret));
  const clusterId = relative?.clusterId ?? file.cluster.derivedId;
  const own = chains.filter(({ manifest }) => manifest.clusterId === clusterId);

  // A job that imports one stale file again and again must not seem to make fresh backups.
  const twin = await twinOf(file, own, secret);
  const isRepeated =
    twin !== undefined &&
    (file.time.source !== 'flag' || Date.parse(twin.startedAt) === file.time.millis);
  const millis = isRepeated ? completeMillis(twin) + 1 : timeAmong(file, own);
  const earlier = chains.filter(({ manifest }) => Date.parse(manifest.startedAt) <= millis);
  const later = chains.filter((chain) => !earlier.includes(chain));

  const imported: ImportFacts = {
    dated_by: file.time.source,
    is_id_derived: relative === undefined || relative.imported?.is_id_derived,
  };
  const before = own.findLast((chain) => earlier.includes(chain))?.manifest;
  return {
    existing: isRepeated && (await meets(twin, job)) ? twin : undefined,
    source: sourceOf(file, clusterId, before),
    millis,
    earlier,
    newer: later.at(-1)?.manifest,
    place: (backup) => {
      const manifest = { ...backup.manifest, durationMillis: 0, made_after: [], imported };
      return placeBetween({ ...backup, manifest }, file, { earlier, later, millis });
    },
  };
}

/** A member may have joined after the file was taken, so equal rows count as well as a known member. */
async function backupOfSameCluster(
  { path, cluster, time }: CheckedSnapshot,
  chains: readonly Chain[],
  secret: Uint8Array | undefined,
): Promise<Manifest | undefined> {
  const distance = ({ startedAt }: Manifest): number =>
    Math.abs(Date.parse(startedAt) - time.millis);
  const manifests = chains
    .map(({ manifest }) => manifest)
    .sort((a, b) => distance(a) - distance(b));
  const byMember = manifests.find(({ memberId }) => cluster.memberIds.includes(memberId));
  const next = manifests.find(({ startedAt }) => Date.parse(startedAt) > time.millis);
  if (byMember !== undefined || next === undefined) return byMember;
  const [match] = await matchSamples(nodeFs, path, [next], secret);
  return match && !match.hasOtherRow && match.equal > match.sampled / 2 ? next : undefined;
}

/** Returns the last backup that has the same state, at the same position in the Raft log. */
async function twinOf(
  { path, facts }: CheckedSnapshot,
  chains: readonly Chain[],
  secret: Uint8Array | undefined,
): Promise<Manifest | undefined> {
  const compared = ['revision', 'compactRevision', 'raftIndex', 'keys', 'hashKv'] as const;
  const twin = chains.findLast(({ manifest }) =>
    compared.every((fact) => (manifest[fact] ?? facts[fact]) === facts[fact]),
  )?.manifest;
  return twin === undefined || (await hasOtherRows(path, twin, secret)) ? undefined : twin;
}

async function hasOtherRows(
  path: string,
  manifest: Manifest,
  secret?: Uint8Array,
): Promise<boolean> {
  const samples = [manifest, { ...manifest, row_sample: manifest.last_rows }];
  return (await matchSamples(nodeFs, path, samples, secret)).some((match) => match.hasOtherRow);
}

/** Whether a backup is intact, and has the tags, the drill and the encryption keys that a new one would get. */
async function meets(
  manifest: Manifest,
  { store, keys, tags = [], drill }: BackupJob,
): Promise<boolean> {
  return (
    problemOf(manifest) === undefined &&
    tags.every((tag) => hasTag(manifest, tag)) &&
    (drill === undefined || hasPassedDrill(manifest)) &&
    (await new OwnKeys(store, keys).match(manifest)) &&
    (await sha256Of(store.read(manifest.file.name)).catch(unlessRefused)) === manifest.file.sha256
  );
}

/**
 * Clocks differ, and the last heartbeat is older than its snapshot, by far if the API server is down.
 * So a file moves behind the backups of its timeline that have lower revisions, but later dates.
 */
function timeAmong({ time, facts }: CheckedSnapshot, chains: readonly Chain[]): number {
  let { millis } = time;
  const { timeline } =
    chains.findLast(({ manifest }) => completeMillis(manifest) < millis) ?? chains[0] ?? {};
  for (const chain of chains) {
    const { revision, raftIndex } = chain.manifest;
    const end = completeMillis(chain.manifest);
    if (end < millis) continue;
    const isBefore = revision < facts.revision && raftIndex < facts.raftIndex;
    const isHeartbeatOld = time.source === 'leases' && chain.timeline === timeline;
    if (!isBefore || (isInFuture(end, time.millis) && !isHeartbeatOld)) break;
    millis = end + 1;
  }
  return millis;
}

/** @param before the cluster's previous backup, for what a file does not say */
function sourceOf(file: CheckedSnapshot, clusterId: string, before?: Manifest): SnapshotSource {
  const { path, bytes, facts, cluster, original } = file;
  return {
    clusterId: BigInt(`0x${clusterId}`),
    memberId: BigInt(`0x${original?.memberId ?? cluster.memberIds[0] ?? 0}`),
    serverVersion: original?.serverVersion ?? cluster.version,
    raftTerm: (original ?? before)?.raftTerm ?? 0,
    revision: facts.revision,
    doubt: file.doubt,
    async *snapshot(): AsyncGenerator<SnapshotPart> {
      let remainingBytes = bytes;
      for await (const chunk of chunksOfFile(nodeFs, path)) {
        const blob = chunk.subarray(0, remainingBytes);
        remainingBytes -= blob.length;
        yield { blob, remainingBytes };
        if (remainingBytes === 0) return;
      }
    },
  };
}

interface Position {
  readonly earlier: readonly Chain[];
  readonly later: readonly Chain[];
  readonly millis: number;
}

async function placeBetween(
  backup: NewBackup,
  file: CheckedSnapshot,
  { earlier, later, millis }: Position,
): Promise<Manifest> {
  // The file is compared with what the store had at its time.
  const then = earlier.map(({ manifest, segments }) =>
    chainOf(
      manifest,
      segments.filter(({ untilMillis }) => untilMillis <= millis),
    ),
  );
  const placed = await placedManifest(backup, then);
  const isNewest = later.length === 0 && earlier.every(({ untilMillis }) => untilMillis <= millis);
  if (isNewest && !isUpperBound(file.time) && millis === file.time.millis) return placed;

  // The later backups already have the number of the timeline.
  const manifest = later.length === 0 ? placed : { ...placed, timeline: undefined };
  const chain = chainOf(manifest, []);
  const timelines = timelinesOf([...earlier, chain, ...later]);
  const { chains } = timelineWith(timelines, chain);
  const next = chains[chains.indexOf(chain) + 1]?.manifest;
  const fits =
    timelines.length === Math.max(1, timelinesOf([...earlier, ...later]).length) &&
    !(
      next &&
      (next.revision < manifest.revision || (await hasOtherRows(file.path, next, backup.secret)))
    );
  if (fits) return manifest;
  throw misfit(file, (isNewest ? earlier.at(-1) : (later[0] ?? earlier.at(-1))) as Chain);
}

function misfit({ facts, time }: CheckedSnapshot, { manifest, end }: Chain): ToolError {
  const own = `the snapshot (revision ${facts.revision}, dated ${isoText(time.millis)})`;
  const message = `${own} does not fit the history of the backup ${manifest.name} (revision ${end.revision}), and is not stored`;
  const hint = isUpperBound(time)
    ? 'it may be a copy of an older file, or of a restored or another cluster. Name it alone and say with --taken-at when it was taken, or give it a store of its own'
    : 'it is from another cluster or timeline, or its date is wrong. Give it a store of its own, or correct the date with --taken-at';
  return new ToolError('failed', message, { hint });
}
