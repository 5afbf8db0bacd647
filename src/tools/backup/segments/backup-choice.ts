import { errorMessage } from '../../../base/errors.js';
import { FROM_KEY_END } from '../../../base/key-range.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { readManifest } from '../catalog.js';
import { BackupDamage } from '../damage.js';
import { BackupKeyError } from '../encryption-keys.js';
import { backupOf, type Manifest, ManifestError } from '../manifest.js';
import { type Chain, completeMillis, startOf } from './chain.js';
import type { FollowerOptions } from './follower-options.js';
import { HistoryLostError } from './history-watch.js';
import { readChains } from './recovery-plan.js';
import { isEmptySegment, type Position, type Segment } from './segment.js';
import { hashRow } from './segment-content.js';
import { SegmentReader } from './segment-store.js';

/**
 * If the cluster was not followed for longer than this, a new full backup is made, because the
 * times of the changes in the gap are unknown.
 */
const LONG_PAUSE_MILLIS = 60 * 60 * 1000;
/** How often the store is searched for newer full backups made by other processes. */
const SEARCH_MILLIS = 60_000;
/**
 * Minimum total size at which segments trigger a new full backup. It applies even if the last full
 * backup is smaller.
 */
const MIN_OUTGROWN_BYTES = 1024 * 1024;
/** Number of segments after which a new full backup is made. */
const MAX_SEGMENTS = 10_000;
/** Pause after a failed full backup. Segments are still written during the pause. */
const RETRY_MILLIS = 5 * 60 * 1000;
/** Time limit for hashing a large database. */
const HASH_MILLIS = 10 * 60 * 1000;

/** A full backup that is being extended. */
export interface FollowedBackup {
  readonly manifest: Manifest;
  end: Position;
  untilMillis: number;
  /** Number of segments. `bytes` is their total size. */
  segments: number;
  bytes: number;
  /**
   * File name of the last segment, if that segment is empty. The next segment replaces this file.
   */
  idleFile: string | undefined;
}

/** Chooses the full backup to extend, and makes new ones. */
export class BackupChoice {
  readonly #options: FollowerOptions;
  /** Names of backups that are known to belong to the cluster's current history. */
  readonly #trusted = new Set<string>();
  /**
   * Name of the latest backup whose history the cluster no longer continues. Neither it nor any
   * older backup can be extended.
   */
  #lost = '';
  /** The last segment of this process. The name of an encrypted segment lacks its hash. */
  #lastOwn: Segment | undefined;
  #successor: Manifest | undefined;
  #making: Promise<void> | undefined;
  #searchedMillis = 0;
  /** When a full backup may be tried again after a failure. */
  #retryMillis = 0;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /**
   * Returns the backup to extend: the one that has the latest segment, or a newer backup if the
   * segments have reached its revision. Makes a new full backup if there is none, if the cluster no
   * longer continues the backup's history, or after a long pause.
   * @throws RpcError, StoreError, and what a full backup throws
   */
  async next(): Promise<FollowedBackup> {
    const { client, clock, store, keys, callOptions } = this.#options;
    await this.#making;
    this.#successor = undefined;
    const { header } = await client.kv.range({ key: FROM_KEY_END, keysOnly: true }, callOptions());
    const clusterId = (header?.clusterId ?? 0n).toString(16);
    const isEncrypted = keys !== undefined;
    const chains = (await readChains(store)).filter(
      ({ manifest }) =>
        manifest.clusterId === clusterId &&
        manifest.name > this.#lost &&
        // A restored cluster starts again with a low term, so skip backups with a higher term.
        manifest.raftTerm <= Number(header?.raftTerm ?? 0) &&
        manifest.file.encodings.includes('age') === isEncrypted,
    );
    const latest = chains.at(-1);
    const followed = chains.findLast(({ segments }) => segments.length > 0);
    const isReached = (latest?.manifest.revision ?? 0) <= (followed?.end.revision ?? 0);
    for (const chain of isReached ? [latest] : [followed, latest]) {
      if (chain === undefined) continue;
      const { manifest, segments, untilMillis } = chain;
      const since = Math.max(untilMillis, completeMillis(manifest));
      if (clock.wallMillis() - since > LONG_PAUSE_MILLIS) continue;
      const end = { ...chain.end, hash: chain.end.hash ?? (await this.#encryptedHash(chain)) };
      // Without a hash of the last changes, the watch cannot prove that the history is the same.
      // The full backup proves it only if no changes are stored after it.
      if (end.hash === undefined) {
        if (end.revision > manifest.revision || !(await this.#isOfCluster(manifest))) continue;
      }
      const last = segments.at(-1);
      return {
        manifest,
        end,
        untilMillis,
        segments: segments.length,
        bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
        idleFile: last !== undefined && isEmptySegment(last) ? last.file : undefined,
      };
    }
    return startOfBackup(await this.#backUp());
  }

  /**
   * Returns the hash at the end of encrypted segments, if this process wrote the last of them or can
   * decrypt it.
   */
  async #encryptedHash({ manifest, segments, end }: Chain): Promise<number | undefined> {
    const { store, keys } = this.#options;
    const own = this.#lastOwn;
    const isOwn = own?.backup === manifest.name && own.end.revision === end.revision;
    if (isOwn && own.end.hash !== undefined) return own.end.hash;
    const last = segments.findLast((segment) => !isEmptySegment(segment));
    if (last === undefined || keys === undefined || !('passphrase' in keys)) return undefined;
    const reader = new SegmentReader(store, manifest, { identities: [], ...keys });
    try {
      let hash: number | undefined;
      for (const record of (await reader.read(last)).records()) {
        if (record.kind !== 'key' || mainRevisionOf(record.row[0]) !== end.revision) continue;
        hash = hashRow(record.row, hash);
      }
      return hash;
    } catch (error) {
      if (!(error instanceof BackupDamage || error instanceof BackupKeyError)) throw error;
      this.#options.onEvent({ kind: 'problem', problem: error.message });
      return undefined;
    }
  }

  /** Ensures that neither this backup nor an older one is extended again. */
  giveUp({ manifest }: FollowedBackup): void {
    this.#lost = manifest.name;
  }

  /** Whether the history has reached a newer full backup, which must be extended from now on. */
  isReplaced({ revision }: Position): boolean {
    return this.#successor !== undefined && this.#successor.revision <= revision;
  }

  /**
   * Records a new segment. Starts a full backup if the segments have become too large.
   * @throws StoreError
   */
  async add(followed: FollowedBackup, segment: Segment): Promise<void> {
    this.#lastOwn = segment;
    const { idleFile } = followed;
    if (idleFile !== undefined && idleFile !== segment.file) {
      await this.#options.store.remove(idleFile);
    }
    followed.idleFile = isEmptySegment(segment) ? segment.file : undefined;
    followed.untilMillis = segment.untilMillis;
    followed.end = segment.end;
    followed.segments++;
    followed.bytes += segment.bytes;
    await this.#search(followed);
    const { manifest, bytes, segments } = followed;
    const isOutgrown =
      bytes > Math.max(MIN_OUTGROWN_BYTES, manifest.file.bytes) || segments >= MAX_SEGMENTS;
    if (!isOutgrown || this.#successor !== undefined || this.#making !== undefined) return;
    if (this.#options.clock.monotonicMillis() < this.#retryMillis) return;
    // Segments of the old backup are still written until they reach the new backup's revision.
    this.#making = this.#backUp().then(
      (made) => {
        this.#successor = made;
        this.#making = undefined;
      },
      (error: unknown) => {
        this.#making = undefined;
        this.#retryMillis = this.#options.clock.monotonicMillis() + RETRY_MILLIS;
        const problem = `a new full backup has failed: ${errorMessage(error)}`;
        if (!this.#options.signal.aborted) this.#options.onEvent({ kind: 'problem', problem });
      },
    );
  }

  /** Waits until a full backup that is under way has ended. */
  async close(): Promise<void> {
    await this.#making;
  }

  async #backUp(): Promise<Manifest> {
    const { backUp, signal, onEvent } = this.#options;
    const manifest = await backUp(signal);
    this.#trusted.add(manifest.name);
    onEvent({ kind: 'backup', manifest });
    return manifest;
  }

  /** Looks for a newer full backup that another process has made. */
  async #search({ manifest }: FollowedBackup): Promise<void> {
    const { clock, store } = this.#options;
    if (clock.monotonicMillis() - this.#searchedMillis < SEARCH_MILLIS) return;
    this.#searchedMillis = clock.monotonicMillis();
    const names = (await store.list()).flatMap(({ name }) => backupOf(name) ?? []);
    if (!names.includes(manifest.name)) {
      // The backup was removed before the new segment was published. Remove that segment, too.
      await store.removeBackup(manifest.name);
      throw new HistoryLostError(`the backup ${manifest.name} was removed`);
    }
    const latest = names.sort().at(-1);
    if (latest === undefined || latest === manifest.name) return;
    const found = await readManifest(store, latest).catch((error: unknown) => {
      if (error instanceof ManifestError) return undefined;
      throw error;
    });
    if (found?.clusterId !== manifest.clusterId || found.revision < manifest.revision) return;
    this.#successor = found;
    this.#trusted.add(found.name);
  }

  /**
   * Whether the cluster's keys at the backup's revision match the backup. The cluster id is not
   * enough, because another cluster can have the same id, for example after a restore. Returns
   * false if the hashes cannot be compared, as after a compaction.
   */
  async #isOfCluster({ name, revision, hashKv, compactRevision }: Manifest): Promise<boolean> {
    if (this.#trusted.has(name)) return true;
    const { client, clock } = this.#options;
    try {
      const deadlineMillis = clock.monotonicMillis() + HASH_MILLIS;
      const answer = await client.maintenance.hashKv(revision, { deadlineMillis, expected: 'any' });
      return answer.compactRevision === compactRevision && answer.hash === hashKv;
    } catch (error) {
      if (isEtcdError(error, 'Compacted') || isEtcdError(error, 'FutureRev')) return false;
      throw error;
    }
  }
}

function startOfBackup(manifest: Manifest): FollowedBackup {
  const { startedAt } = manifest;
  return {
    manifest,
    end: startOf(manifest),
    untilMillis: Date.parse(startedAt),
    segments: 0,
    bytes: 0,
    idleFile: undefined,
  };
}
