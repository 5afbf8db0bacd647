/**
 * The part of the backup follower (`backup follow`) that decides which full backup the next
 * segments extend, and when a new full backup is due. Segments may only be added to a backup if the
 * cluster is proved to continue that backup's history. Otherwise a restore would mix two histories,
 * for example from before and after a restore of the cluster.
 */

import { errorMessage } from '../../../base/errors.js';
import { compareLogs } from '../../../base/history-match.js';
import { FROM_KEY_END } from '../../../base/key-range.js';
import { DAY, HOUR, MINUTE } from '../../../base/period.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { StatusResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { doubtOf } from '../../../protocol/proto/status-errors.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { BackupDamage } from '../../archives/damage.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { StoreError } from '../../stores/store.js';
import { isDoubtful } from '../doubt.js';
import { OwnKeys } from '../encryption/key-ids.js';
import { type Inventory, readInventory } from '../inventory.js';
import { keyKindOf, lastDrillOf, logPositionOf, type Manifest } from '../manifest.js';
import { restorablePeriod } from '../metrics/backup-metrics.js';
import { requireEncryption } from '../plain-backups.js';
import { type Chain, chainOf, completeMillis, furthestOf, lastMillis } from '../segments/chain.js';
import { markFile, parseMark, type Unwatched, writeMark } from '../segments/marks.js';
import { isEmptySegment, type Position, type Segment } from '../segments/segment.js';
import { hashRow } from '../segments/segment-content.js';
import { KEY_SUFFIX, keyFiles } from '../segments/segment-keys.js';
import { SegmentReader, SegmentRefusal } from '../segments/segment-store.js';
import { latestTimelineOf } from '../timelines.js';
import { unbrokenSpans } from '../window.js';
import { JUMP_MILLIS } from './chain-clock.js';
import type { FollowerOptions } from './follower-options.js';
import { HistoryLostError } from './history-watch.js';
import { MembersWatch } from './members-watch.js';
import { type UsersVerdict, UsersWatch } from './users-watch.js';

/**
 * If nobody has stored the cluster's changes for longer than this, a new full backup is made,
 * because the times of the changes in that pause are unknown.
 */
const LONG_PAUSE_MILLIS = HOUR;
/** How often the store is searched for lost files, and for newer backups of other processes. */
const SEARCH_MILLIS = MINUTE;
/**
 * A new full backup is made when the segments together have become larger than the last one. But
 * they must also exceed this size, so that a tiny backup is not replaced all the time.
 */
const MIN_OUTGROWN_BYTES = 1024 * 1024;
/**
 * Age of a full backup at which a new one is made. Old states are removed only by whole backups
 * with their segments, so without new backups the store would keep everything.
 */
const MAX_AGE_MILLIS = DAY;
/**
 * Minimum interval at which the cluster's users and members are compared with those of the backup,
 * unless changes are to be stored. etcd writes an entry to its Raft log for each request about
 * users, so the comparisons must be rare.
 */
const COMPARE_MILLIS = 5000;
/**
 * The minimum interval for comparing the users of etcd 3.4 without its metrics, where each comparison
 * must read all users and roles.
 */
const COSTLY_COMPARE_MILLIS = MINUTE;
/**
 * Segments do not hold users or members, so a change of these is stored by a new full backup. This
 * is the minimum interval between two such backups.
 */
const CHANGED_BACKUP_MILLIS = MINUTE;
/**
 * Time limit of the full backup that stores changed users or members when the process stops.
 * Kubernetes kills a pod after 30 s.
 */
const LAST_BACKUP_MILLIS = 20_000;
const UNWATCHED: readonly Unwatched[] = ['users', 'members'];
/** Pause after a failed full backup. Segments are still written during the pause. */
const RETRY_MILLIS = 5 * MINUTE;
/** Time limit for hashing a large database. */
const HASH_MILLIS = 10 * MINUTE;

/** A full backup that is being extended. */
export interface ExtendedBackup {
  readonly manifest: Manifest;
  end: Position;
  untilMillis: number;
  /** Total size of the segments. */
  bytes: number;
  /**
   * If the backup's last segment was empty when this process began to extend it: that segment's
   * file. An empty segment only records a time, and is removed once a later segment is stored.
   */
  readonly idleFile: string | undefined;
  /**
   * Whether this backup is of the same history as the one that this process has extended before.
   */
  readonly isContinued?: boolean;
  /** Up to these revisions the cluster had the users and the members of the backup. */
  readonly sameUntil: Record<Unwatched, number>;
  /** What is known to differ from the backup. */
  readonly changed: Set<Unwatched>;
  /** Whether the store has a mark that the users may differ from those of the backup. */
  areUsersMarked: boolean;
}

/** Chooses the full backup to extend, and makes new ones. */
export class BackupChoice {
  readonly #options: FollowerOptions;
  readonly #watches: { readonly users: UsersWatch; readonly members: MembersWatch };
  readonly #keys: OwnKeys;
  /**
   * The name of a backup that is known to be of the cluster's current history, and so needs no
   * further proof. It is cleared when the watch is interrupted, because the cluster may have been
   * restored meanwhile.
   */
  #trusted: string | undefined;
  /** The names of the backups in the last listing. */
  #listed: readonly string[] = [];
  /** Backups that cannot be extended. */
  #lost: ReadonlySet<string> = new Set();
  /**
   * The name of a backup whose history the cluster no longer continues, as after a restore. The
   * manifest of the next full backup records that, so that readers do not join the two.
   */
  #left: string | undefined;
  /**
   * The earliest time from which every state up to the present one can be restored, for metrics.
   */
  #fromMillis: number | undefined;
  readonly #comparedMillis = { users: Number.NEGATIVE_INFINITY, members: Number.NEGATIVE_INFINITY };
  #changedBackupMillis = Number.NEGATIVE_INFINITY;
  /**
   * The highest reading of the wall clock since this process made a backup, to notice if the clock
   * is set back.
   */
  #highestMillis = Number.POSITIVE_INFINITY;
  /**
   * The last segment with changes that this process has written. It is remembered for the hash of
   * its last revision (see `Position`), which the file name of an encrypted segment does not show.
   */
  #lastOwn: Segment | undefined;
  /** A newer full backup, which is extended as soon as the segments have reached its revision. */
  #successor: Manifest | undefined;
  /** The full backup that is being made in the background. */
  #making: Promise<void> | undefined;
  #searchedMillis = 0;
  /** When a full backup may be tried again after a failure. */
  #retryMillis = 0;
  /** Whether the member that sends the changes had a known fault when it was last asked. */
  #isMemberDoubtful = false;
  /** Whether {@link finish} has made a full backup. */
  #hasLastBackup = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#watches = { users: new UsersWatch(options), members: new MembersWatch(options) };
    this.#keys = new OwnKeys(options.store, options.keys);
  }

  /**
   * Returns the backup to extend: the one that has the latest segment, or a newer backup if the
   * segments have reached its revision. Makes a new full backup if there is none, if the cluster no
   * longer continues the backup's history, or after a long pause.
   * @throws RpcError, StoreError, and what a full backup throws
   */
  async next(): Promise<ExtendedBackup> {
    const { client, callOptions, onEvent, signal } = this.#options;
    await this.#making;
    this.#successor = undefined;
    const inventory = await this.#list('update');
    const { header } = await client.kv.range(
      { key: FROM_KEY_END, keysOnly: true },
      { ...callOptions(), requireLeader: true, expected: 'any' },
    );
    const { clusterId = 0n, revision = 0, raftTerm = 0 } = header ?? {};
    const status = await client.maintenance.status({ ...callOptions(), expected: 'any' });
    this.#isMemberDoubtful = doubtOf(status) !== undefined;
    const history = latestTimelineOf(inventory.timelines, clusterId.toString(16))?.chains ?? [];
    const newest = furthestOf(history);
    if (newest !== undefined && revision < newest.end.revision) {
      this.#left = newest.manifest.name;
      this.#lost = new Set(this.#listed);
      onEvent({ kind: 'problem', problem: `the cluster has gone back to revision ${revision}` });
    }
    // A restored cluster starts again with a low Raft term. So a backup with a higher term than the
    // cluster's is from before a restore, and must not be extended.
    const chains = history.filter(({ manifest }) => manifest.raftTerm <= Number(raftTerm));
    const recent = chains.filter((chain) => !this.#isTooOld(chain));
    const latest = await this.#lastExtensible(recent);
    const extended = await this.#lastExtensible(recent.filter(({ segments }) => segments.length));
    const isReached = (latest?.manifest.revision ?? 0) <= (extended?.end.revision ?? 0);
    const isContinued = history.some(({ manifest }) => manifest.name === this.#lastOwn?.backup);
    if (!isContinued) this.#lastOwn = undefined;
    for (const chain of isReached ? [latest] : [extended, latest]) {
      if (chain === undefined) continue;
      // A cluster that was restored to the end of this chain continues it. But its next full backup
      // will begin a timeline, and by then the branch point may be compacted.
      if (this.#hasNewLog((newest ?? chain).manifest, revision, status)) break;
      const resumed = await this.#resume(chain);
      if (resumed === undefined) continue;
      await this.#markWindow(inventory, resumed.manifest);
      this.#noteSpan(inventory, resumed.manifest);
      if (chain === history.at(-1)) this.#options.onResumed?.(resumed.manifest);
      return { ...resumed, isContinued };
    }
    const manifest = await this.#backUp(signal);
    await this.#markWindow(inventory, manifest);
    this.#noteSpan(await this.#list(), manifest);
    this.#options.onOutcome?.(true);
    return extendedOf(chainOf(manifest, []));
  }

  /** Whether the cluster's Raft log has started again since a backup, as it does at a restore. */
  #hasNewLog(backup: Manifest, revision: number, status: StatusResponse): boolean {
    const present = { revision, term: Number(status.raftTerm), index: Number(status.raftIndex) };
    const { kind } = compareLogs(logPositionOf(backup), present) ?? {};
    const isStandby = status.follow !== undefined;
    return kind === 'contradiction' || (kind === 'suspicion' && !isStandby);
  }

  /**
   * Records the period of `--keep-within` in the store, so that `backup prune` and other programs
   * keep that period too.
   */
  async #markWindow({ files }: Inventory, { name: backup }: Manifest): Promise<void> {
    const { store, windowMillis: millis } = this.#options;
    if (millis === undefined) return;
    const mark = { backup, kind: 'window', millis } as const;
    const file = markFile(mark);
    if (!files.some(({ name }) => name === file)) await writeMark(store, mark);
  }

  /**
   * Returns the newest chain that is whole and is encrypted for the keys of this process. If a
   * backup and its segments had different keys, neither key could restore them.
   */
  async #lastExtensible(chains: readonly Chain[]): Promise<Chain | undefined> {
    for (const chain of chains.toReversed()) {
      const { manifest, restorable, end } = chain;
      // Nothing proves that the cluster continues an imported file, or when it had that state.
      if (manifest.imported !== undefined) continue;
      // A damaged member's changes must not pass for sound, and sound ones need a sound backup.
      if (isDoubtful(chain) !== this.#isMemberDoubtful) continue;
      // Otherwise another program's backups would take the place of all drilled ones.
      if (this.#options.needsDrill && lastDrillOf(manifest) === undefined) continue;
      const isWhole = !this.#lost.has(manifest.name) && restorable?.end.revision === end.revision;
      if (isWhole && (await this.#keys.match(manifest))) return chain;
    }
    return undefined;
  }

  #isTooOld(chain: Chain): boolean {
    return this.#options.clock.wallMillis() - lastMillis(chain) > LONG_PAUSE_MILLIS;
  }

  /**
   * Returns where to go on with a chain, or undefined if nothing can prove that the cluster
   * continues it.
   */
  async #resume(chain: Chain): Promise<ExtendedBackup | undefined> {
    const { manifest, end } = chain;
    const extended = extendedOf(chain);
    const own = this.#lastOwn;
    const ownHash = own?.end.revision === end.revision ? own.end.hash : undefined;
    // If the hash of the last stored revision is known, no proof is needed yet. The watch receives
    // that revision again and compares the hashes (`history-watch.ts`).
    const hash = end.hash ?? ownHash ?? (await this.#encryptedHash(chain));
    if (hash !== undefined) return { ...extended, end: { ...end, hash } };
    if (end.revision === manifest.revision) {
      return (await this.#isOfCluster(manifest)) ? extended : undefined;
    }
    // Another backup follower has gone further, in files that this one cannot decrypt. So this one
    // goes on from its own last segment.
    if (own?.backup === manifest.name && own.end.revision < end.revision) {
      return { ...extended, end: own.end, untilMillis: own.untilMillis, idleFile: undefined };
    }
    return this.#trusted === manifest.name ? extendedOf(chainOf(manifest, [])) : undefined;
  }

  /** Returns the hash at the end of encrypted segments, if this process can decrypt them. */
  async #encryptedHash({ manifest, segments, end }: Chain): Promise<number | undefined> {
    const { store, keys } = this.#options;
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
      const isUnread = error instanceof BackupKeyError || error instanceof SegmentRefusal;
      if (!(error instanceof BackupDamage || isUnread)) throw error;
      this.#options.onEvent({ kind: 'problem', problem: error.message });
      return undefined;
    }
  }

  /**
   * Forgets that a backup was proved to belong to the cluster. This is called after an interruption
   * of the watch, because the endpoint may now lead to a restored cluster.
   */
  distrust(): void {
    this.#trusted = undefined;
  }

  /** Ensures that neither this backup nor an older one is extended again. */
  giveUp({ manifest: { name } }: ExtendedBackup, isOtherHistory: boolean): void {
    const at = isOtherHistory ? -1 : this.#listed.indexOf(name);
    this.#lost = new Set([name, ...(at < 0 ? this.#listed : this.#listed.slice(0, at))]);
    if (isOtherHistory) this.#left = name;
  }

  /**
   * Whether the received changes have reached the revision of a newer full backup. Further changes
   * then extend that backup.
   */
  isReplaced({ revision }: Position): boolean {
    return this.#successor !== undefined && this.#successor.revision <= revision;
  }

  /** Records a new segment. */
  add(extended: ExtendedBackup, segment: Segment): void {
    const { untilMillis, end, bytes } = segment;
    if (!isEmptySegment(segment)) this.#lastOwn = segment;
    extended.untilMillis = untilMillis;
    extended.end = end;
    extended.bytes += bytes;
    const fromMillis = this.#fromMillis;
    if (fromMillis !== undefined) this.#options.onRestorable?.({ fromMillis, untilMillis });
  }

  /**
   * Checks from time to time that the store still has the backup, and starts a new one if needed.
   * @throws StoreError, HistoryLostError
   */
  async review(extended: ExtendedBackup): Promise<void> {
    const { clock, signal } = this.#options;
    if (signal.aborted) return;
    const now = clock.monotonicMillis();
    if (now - this.#searchedMillis >= SEARCH_MILLIS) await this.search(extended);
    for (const kind of UNWATCHED) {
      const isCostly = kind === 'users' && this.#watches.users.isCostly;
      const pause = isCostly ? COSTLY_COMPARE_MILLIS : COMPARE_MILLIS;
      if (now - this.#comparedMillis[kind] >= pause) await this.#compare(extended, kind);
    }
    const hasChanged =
      extended.changed.size > 0 && now - this.#changedBackupMillis >= CHANGED_BACKUP_MILLIS;
    if (!this.#isOutdated(extended) && !hasChanged) return;
    if (this.#successor !== undefined || this.#making !== undefined) return;
    if (now < this.#retryMillis) return;
    if (hasChanged) this.#changedBackupMillis = now;
    // Segments of the old backup are still written until they reach the new backup's revision.
    this.#making = this.#backUp(signal).then(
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

  #isOutdated({ manifest, bytes, untilMillis }: ExtendedBackup): boolean {
    const now = this.#options.clock.wallMillis();
    this.#highestMillis = Math.max(this.#highestMillis, now);
    // The times in a chain never go back (`chain-clock.ts`). So after the clock was set back,
    // changes get their true times again only with a new full backup. But `untilMillis` may also be
    // ahead because another backup follower has written it, whose clock is always ahead. The clock
    // therefore counts as set back only if this process has itself seen the later time.
    const wasSetBack = Math.min(this.#highestMillis, untilMillis) - now >= JUMP_MILLIS;
    return (
      wasSetBack ||
      bytes > Math.max(MIN_OUTGROWN_BYTES, manifest.file.bytes) ||
      Math.min(now, untilMillis) - completeMillis(manifest) >= MAX_AGE_MILLIS
    );
  }

  /**
   * Call this before changes are published. It ensures that they were made under the users of the
   * backup, or else that the store has a mark (`marks.ts`), which stops a restore of them. So the
   * process may be killed at any point.
   * @param revision the last one that is to be published
   * @param received the last one that has arrived
   * @throws StoreError
   */
  async checkUsers(extended: ExtendedBackup, revision: number, received: number): Promise<void> {
    if (extended.areUsersMarked || revision <= extended.sameUntil.users) return;
    if (revision === extended.end.revision) return;
    const verdict = await this.#compareUsers(extended, received);
    // The last changes of a lost cluster can never be compared. If it had no users until moments
    // before, as with most Kubernetes clusters, that must not stand in the way of its restore.
    const hadNoUsers = (extended.manifest.auth_revision ?? 1) <= 1;
    if (verdict === 'hidden' || (verdict === 'unreachable' && !hadNoUsers))
      await this.#markUsers(extended);
  }

  /** Compares the cluster's users or members with those of the backup, and marks a difference. */
  async #compare(extended: ExtendedBackup, kind: Unwatched): Promise<void> {
    const { clock, store } = this.#options;
    const { manifest, end, sameUntil, changed } = extended;
    if (changed.has(kind)) return;
    if (kind === 'users') return void (await this.#compareUsers(extended, end.revision));
    this.#comparedMillis[kind] = clock.monotonicMillis();
    const differ = await this.#watches[kind].differFrom(manifest);
    if (differ === false) sameUntil[kind] = end.revision;
    if (!differ) return;
    await writeMark(store, { backup: manifest.name, kind, revision: sameUntil[kind] });
    changed.add(kind);
  }

  /** @param received a revision that the cluster has reached before this call */
  async #compareUsers(extended: ExtendedBackup, received: number): Promise<UsersVerdict> {
    const { manifest, sameUntil, changed } = extended;
    this.#comparedMillis.users = this.#options.clock.monotonicMillis();
    const verdict = await this.#watches.users.compareWith(manifest);
    if (verdict === 'changed') {
      // Another backup follower may have removed an earlier mark.
      extended.areUsersMarked = false;
      await this.#markUsers(extended);
      changed.add('users');
    } else if (verdict === 'same') {
      sameUntil.users = Math.max(sameUntil.users, received);
      if (extended.areUsersMarked && (await this.#unmarkUsers(extended))) {
        // The users may have changed since the comparison, and another backup follower's mark of that
        // may have gone with the others.
        const again = await this.#compareUsers(extended, received);
        if (again !== 'same') await this.#markUsers(extended);
        return again;
      }
    }
    return verdict;
  }

  async #markUsers(extended: ExtendedBackup): Promise<void> {
    if (extended.areUsersMarked) return;
    const [backup, revision] = [extended.manifest.name, extended.sameUntil.users];
    await writeMark(this.#options.store, { backup, kind: 'users', revision });
    extended.areUsersMarked = true;
  }

  /**
   * The marks were written while the users could not be read, and have turned out needless.
   * @returns whether they are gone
   */
  async #unmarkUsers(extended: ExtendedBackup): Promise<boolean> {
    const { store } = this.#options;
    try {
      for (const { name } of await store.list()) {
        const mark = parseMark(name);
        if (mark?.kind === 'users' && mark.backup === extended.manifest.name)
          await store.remove(name);
      }
      extended.areUsersMarked = false;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // Some stores allow no removals. A new full backup ends the doubt too.
      extended.changed.add('users');
    }
    return !extended.areUsersMarked;
  }

  /**
   * Runs when the backup follower stops. If the users or members have changed since the full
   * backup, makes a last full backup to store them, but gives up after {@link LAST_BACKUP_MILLIS}.
   * @throws StoreError
   */
  async finish(extended: ExtendedBackup): Promise<void> {
    await this.#making;
    await Promise.all(UNWATCHED.map((kind) => this.#compare(extended, kind)));
    if (extended.changed.size === 0) return;
    const { clock, onEvent } = this.#options;
    const limit = new AbortController();
    const timer = clock.setTimer(LAST_BACKUP_MILLIS, () =>
      limit.abort(new Error('it takes too long')),
    );
    try {
      await this.#backUp(limit.signal);
      this.#hasLastBackup = true;
    } catch (error) {
      onEvent({ kind: 'problem', problem: `a new full backup has failed: ${errorMessage(error)}` });
    } finally {
      timer.cancel();
    }
  }

  /** At the end: the changes of users or members that no full backup has stored. */
  shortfalls({ changed }: ExtendedBackup): Shortfall[] {
    if (changed.size === 0 || this.#hasLastBackup) return [];
    const what = changed.has('users') ? 'users or roles' : 'the members';
    const text = `${what} have changed, but the full backup that stores them was not made`;
    return [{ kind: 'not-written', text, hint: '"etcdkit backup run" stores them.' }];
  }

  /** Waits until a full backup that is under way has ended. */
  async close(): Promise<void> {
    await this.#making;
  }

  async #backUp(signal: AbortSignal): Promise<Manifest> {
    const { backUp, onEvent } = this.#options;
    const left = this.#left;
    const { users, members } = this.#watches;
    const manifest = await users.during(() => members.during(() => backUp(signal, left)));
    if (this.#left === left) this.#left = undefined;
    this.#trusted = manifest.name;
    this.#highestMillis = Date.parse(manifest.startedAt);
    onEvent({ kind: 'backup', manifest });
    return manifest;
  }

  async #list(index?: 'update'): Promise<Inventory> {
    const { clock, store } = this.#options;
    this.#searchedMillis = clock.monotonicMillis();
    const inventory = await readInventory(store, { index, nowMillis: clock.wallMillis() });
    await requireEncryption(this.#options, inventory.files, clock);
    this.#listed = inventory.entries.map(({ name }) => name);
    return inventory;
  }

  /** Reports the newest period in which every state of a backup's cluster can be restored. */
  #noteSpan(inventory: Inventory, { name, clusterId }: Manifest): void {
    const span = inventory.spans.findLast(
      ({ chains }) => chains[0]?.manifest.clusterId === clusterId,
    );
    const period = restorablePeriod(span ? unbrokenSpans(inventory, { newest: span }).spans : []);
    this.#options.onRestorable?.(period);
    const isOwn = span?.chains.some(({ manifest }) => manifest.name === name);
    this.#fromMillis = isOwn ? period.fromMillis : undefined;
  }

  /**
   * Looks for a newer full backup that another process has made.
   * @throws HistoryLostError if the store has lost files of the backup that is being extended
   */
  async search({ manifest, end }: ExtendedBackup): Promise<void> {
    const inventory = await this.#list();
    const isOwn = (chain: Chain): boolean => chain.manifest.name === manifest.name;
    const history = inventory.timelines.find(({ chains }) => chains.some(isOwn))?.chains ?? [];
    const own = history.find(isOwn);
    this.#noteSpan(inventory, manifest);
    const isCut = (own?.restorable?.end.revision ?? 0) < end.revision;
    const lacksKey = own?.restorable !== undefined && this.#lacksKey(inventory, manifest);
    if (isCut || lacksKey) {
      this.#fromMillis = undefined;
      this.#options.onOutcome?.(false);
      const loss = lacksKey ? `has lost the key of its changes (*${KEY_SUFFIX})` : lossText(own);
      throw new HistoryLostError(`the backup ${manifest.name} ${loss}`);
    }
    const latest = await this.#lastExtensible(history.slice(history.findIndex(isOwn) + 1));
    if (latest === undefined || this.#making !== undefined) return;
    if (latest.manifest.name !== this.#trusted) this.#options.onAdopted?.(latest.manifest);
    this.#successor = latest.manifest;
    this.#trusted = latest.manifest.name;
  }

  /**
   * Whether the file with the key of the segments is missing or archived. With a passphrase,
   * segments are encrypted for a random key, which is stored in that file (`segment-keys.ts`).
   */
  #lacksKey({ files }: Inventory, manifest: Manifest): boolean {
    if (keyKindOf(this.#options.keys) !== 'passphrase') return false;
    return keyFiles(files, manifest.name).every(({ isArchived }) => isArchived);
  }

  /**
   * Whether the cluster's keys at the backup's revision match the backup. The cluster id is not
   * enough, because another cluster can have the same id, for example after a restore. Returns
   * false if the hashes cannot be compared, as after a compaction.
   */
  async #isOfCluster({ name, revision, hashKv, compactRevision }: Manifest): Promise<boolean> {
    if (this.#trusted === name) return true;
    const { client } = this.#options;
    try {
      const answer = await client.maintenance.hashKv(revision, {
        timeoutMillis: HASH_MILLIS,
        expected: 'any',
      });
      return answer.compactRevision === compactRevision && answer.hash === hashKv;
    } catch (error) {
      if (isEtcdError(error, 'Compacted') || isEtcdError(error, 'FutureRev')) return false;
      throw error;
    }
  }
}

function extendedOf(chain: Chain): ExtendedBackup {
  const { manifest, segments, end, untilMillis } = chain;
  const last = segments.at(-1);
  return {
    manifest,
    end,
    untilMillis,
    bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
    idleFile: last !== undefined && isEmptySegment(last) ? last.file : undefined,
    // Stored changes have had their users compared, or have a mark. The members are compared only
    // from time to time, so for them only the backup's own revision is certain.
    sameUntil: { users: end.revision, members: manifest.revision },
    changed: new Set(),
    areUsersMarked: Number.isFinite(chain.usersChangedAt),
  };
}

function lossText(chain: Chain | undefined): string {
  if (chain === undefined) return 'was removed, or its manifest is damaged';
  const { restorable, manifest } = chain;
  if (restorable === undefined) {
    return `cannot be restored: ${manifest.verification.problem ?? 'its file is archived'}`;
  }
  return `has missing or damaged changes after revision ${restorable.end.revision}`;
}
