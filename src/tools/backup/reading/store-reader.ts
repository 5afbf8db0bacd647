import type { LogPosition } from '../../../base/history-match.js';
import type { RangeBounds } from '../../../base/range-bounds.js';
import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { ToolError } from '../../../base/tool-error.js';
import type { RevisionSpan } from '../../files/keys/changes.js';
import { doubtText, isDoubtful, withoutDoubtful } from '../doubt.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { keyText, logPositionOf, problemOf } from '../manifest.js';
import { planRecovery } from '../rebuilding/recovery-plan.js';
import { storedChains, type UnpackSettings, withTimelines } from '../restore/recovered-snapshot.js';
import { choiceWarnings, wantsEndOfStore } from '../restore/restore-advice.js';
import { chooseState } from '../restore/state-choice.js';
import { type Chain, furthestOf } from '../segments/chain.js';
import { indexedFile } from '../segments/segment-index.js';
import { type BackupTarget, backupTargets } from '../stores/backup-location.js';
import { inventoryWithin } from '../stores/inventory-within.js';
import { Ancestry } from '../timelines/ancestry.js';
import { isSharedId } from '../timelines/clusters.js';
import {
  type BranchPoint,
  earlierTimelines,
  latestTimelineOf,
  numberedTimeline,
  type StoreTimeline,
  timelineWith,
} from '../timelines.js';
import { withoutCovered, withoutOtherKeys } from './chain-choice.js';
import { type OpenChains, openChains } from './chain-reader.js';
import type { StoreAccess } from './chain-rows.js';
import { type StoreShortfall, storeShortfalls } from './store-shortfalls.js';

/*
 * How other folders read a store without knowing its format. `listStore` needs no decryption key.
 * The listing opens a `StoreReader`, which chooses backups and follows timelines, and hands out a
 * `ChainReader` for the content of each backup. Callers pass errors through `backupError`.
 */

export interface StoreListing {
  /** What the location names: a whole store, one of its backups, or a file without a manifest. */
  readonly kind: 'store' | 'backup' | 'snapshot';
  /** Returns the revision of the latest full backup, or infinity if none is usable. */
  lastBackupRevision(): number;
  /** Returns the numbers of the timelines before the latest one, newest first. */
  abandonedTimelines(settings: UnpackSettings): Promise<number[]>;
  open(settings: ReadSettings): Promise<StoreReader>;
}

export interface ReadSettings extends Omit<StoreAccess, 'store' | 'indexFiles'> {
  /** The keys that the caller expects to read. */
  readonly scope: RangeBounds;
}

/** What is known of a timeline without fetching a backup. */
export interface TimelineOutline {
  readonly number: number;
  /** In hexadecimal. */
  readonly clusterId: string;
  readonly firstBackupRevision: number;
  /** This and the next fields are those of the chain that reaches furthest. */
  readonly lastRevision: number;
  readonly untilMillis: number;
  readonly backupPosition: LogPosition;
  readonly isDamaged: boolean;
  readonly isEncrypted: boolean;
}

interface OpenTimeline extends OpenChains {
  readonly timeline: TimelineOutline;
}

export interface OpenHistory extends OpenTimeline {
  /** The revision of the chosen time, or else infinity. The chains may reach further. */
  readonly last: number;
  readonly shortfalls: readonly StoreShortfall[];
}

interface OpenState extends OpenChains {
  readonly revision: number;
  /** Tells the user which backup was chosen, with the warnings that a restore would give. */
  announce(): void;
}

/** A branch point that a history passes. */
export interface Restore {
  /** The timeline that began with it, and the one from which that has branched. */
  readonly timeline: number;
  readonly parent: number;
  /** The last revision that both are known to share. */
  readonly revision: number;
  /** False if the restored revision may be a later one. */
  readonly isExact: boolean;
  readonly bumpedTo: number | undefined;
  /** The stored revisions of the parent that the restore has dropped, as far as they are known. */
  readonly dropped: RevisionSpan | undefined;
  /** When the first backup of the new timeline began. The restore was earlier. */
  readonly beforeMillis: number;
}

/** How a timeline began. It is a `root` if it is the first one, or follows an accepted reset. */
type TimelineOrigin =
  | { readonly kind: 'root' }
  | { readonly kind: 'branch'; readonly restore: Restore; readonly isCertain: boolean }
  | { readonly kind: 'unknown'; readonly previous: number; readonly reason: string };

/** @throws ToolError if there are no backups; StoreError */
export async function listStore(
  location: string,
  settings?: UnpackSettings,
): Promise<StoreListing> {
  const targets = await backupTargets(location, settings);
  const { inventory, isNamed, manifest } = targets[0] as BackupTarget;
  const kind = isNamed ? 'backup' : 'store';
  return {
    kind: manifest === undefined ? 'snapshot' : kind,
    lastBackupRevision() {
      const chains = isNamed
        ? inventory?.chains.filter((chain) => chain.manifest === manifest)
        : inventory?.timelines.at(-1)?.chains;
      const revisions = (chains ?? []).map((chain) => chain.manifest.revision);
      return revisions.length === 0 ? Infinity : Math.max(...revisions);
    },
    async abandonedTimelines(settings) {
      const timelines = (await withTimelines(targets, settings))[0]?.inventory?.timelines ?? [];
      const latest = timelines.at(-1);
      return latest ? earlierTimelines(timelines, latest).map(({ number }) => number) : [];
    },
    open: async (settings) =>
      new StoreReader(location, await withTimelines(targets, settings), settings),
  };
}

/**
 * Returns the timelines that the manifests show. The one with the latest backup comes last.
 * @throws Error when the time is up; StoreError
 */
export async function timelinesWithin(store: string, millis: number): Promise<TimelineOutline[]> {
  return (await inventoryWithin(store, millis)).timelines.map(outlineOf);
}

/** The backups of a store as of one listing. The caller closes the chains that it opens. */
export class StoreReader {
  /** The store as the user has named it. */
  readonly location: string;
  readonly #targets: readonly BackupTarget[];
  readonly #access: StoreAccess & ReadSettings;
  readonly #ancestry: Ancestry;
  readonly #trial: KeyTrial;

  constructor(location: string, targets: readonly BackupTarget[], settings: ReadSettings) {
    const { store, inventory } = targets[0] as BackupTarget;
    const indexFiles = new Set(inventory?.files.map(({ name }) => name).filter(indexedFile));
    this.location = location;
    this.#targets = targets;
    this.#access = { ...settings, store, indexFiles };
    this.#ancestry = new Ancestry(inventory?.timelines ?? [], this.#access);
    this.#trial = new KeyTrial(store, settings.keys);
  }

  /**
   * Opens the backups of one timeline, by default the latest.
   * @param state its revision is the last that will be read. Its time ends the history, and chooses
   *   the timeline from before a later restore.
   * @param clusterId chooses among the backups of several clusters
   */
  async openHistory(state: RecoveryTarget, clusterId: bigint | undefined): Promise<OpenHistory> {
    const { timeMillis, timeline } = state;
    const { store, keys } = this.#access;
    const { timelines } = this.#ancestry;
    const id = clusterId?.toString(16) ?? '';
    const isShared = isSharedId(this.#targets[0]?.inventory?.chains ?? [], id);
    const chains =
      (isShared ? undefined : latestTimelineOf(timelines, id)?.chains) ??
      (await storedChains(this.location, this.#targets, { timeMillis, timeline }));
    const newest = chains.at(-1);
    if (newest === undefined)
      throw new ToolError('failed', `there is no usable backup in ${this.location}`);
    const plan =
      timeMillis === undefined
        ? undefined
        : await planRecovery(store, chains, { timeMillis }, keys);
    const last = chains.find(({ manifest }) => manifest === plan?.manifest) ?? newest;
    const shortfalls = storeShortfalls(this.#targets, last, state);
    const own = timelineWith(timelines, last);
    const { doubt, ...opened } = await this.#openUsable(own, chainsUpTo(own, last));
    if (doubt !== undefined) shortfalls.push({ kind: 'doubtful-data', text: doubt });
    return { ...opened, last: plan?.revision ?? Infinity, shortfalls };
  }

  async openTimeline(number: number): Promise<OpenTimeline> {
    const { doubt, ...opened } = await this.#openUsable(this.#timeline(number));
    if (doubt !== undefined) this.#access.onNotice?.(`Warning: ${doubt}`);
    return opened;
  }

  /**
   * Opens the one backup from which a restore would take a state. Returns undefined if the state is
   * better unpacked as a restore does.
   * @throws ToolError if the store does not have the state
   */
  async openState(state: RecoveryTarget): Promise<OpenState | undefined> {
    const { store, scope, onNotice } = this.#access;
    const inventory = this.#targets[0]?.inventory;
    const chains = await storedChains(this.location, this.#targets, state, this.#access);
    if (inventory === undefined) return undefined;
    if (wantsEndOfStore(inventory, state)) {
      // A restore says what the listing shows to be lost, and has nothing to add to a last full backup.
      const newest = furthestOf(chains);
      const isMissing = ({ file }: BackupTarget) =>
        !inventory.files.some(({ name }) => name === file);
      const isDamaged =
        this.#targets.at(-1)?.manifest instanceof Error || this.#targets.some(isMissing);
      if (isDamaged || newest?.end.revision === newest?.manifest.revision) return undefined;
    }
    const request = { ...this.#access, location: this.location, inventory, state };
    const { manifest, revision } = await chooseState(chains, request);
    const chosen = chains.find((chain) => chain.manifest === manifest) as Chain;
    const announce = (): void => {
      const choice = { store, inventory, chosen, revision, state, isNamed: false };
      for (const warning of choiceWarnings(choice)) onNotice?.(`Warning: ${warning}`);
      onNotice?.(`reading revision ${revision} of the backup ${manifest.name}`);
    };
    return { ...openChains([chosen], this.#access, scope), revision, announce };
  }

  /** Opens a backup and all before it on its timeline, without indexes. Undefined if it is gone. */
  openUpTo(name: string): OpenChains | undefined {
    const last = this.#targets[0]?.inventory?.chains.find(({ manifest }) => manifest.name === name);
    if (last === undefined) return undefined;
    const chains = chainsUpTo(timelineWith(this.#ancestry.timelines, last), last);
    return openChains(chains, { ...this.#access, indexFiles: undefined }, this.#access.scope);
  }

  /** Finds out how a timeline began. That may unpack backups. */
  async originOf(number: number): Promise<TimelineOrigin> {
    const timeline = this.#timeline(number);
    const { branch, problem } = await this.#ancestry.originOf(timeline);
    if (branch !== undefined) {
      const restore = restoreOf(timeline, branch);
      // A standby's backups can look like those of a restored cluster, and then simply fit together.
      const isCertain = Boolean(timeline.change ?? restore.dropped ?? restore.bumpedTo);
      return { kind: 'branch', restore, isCertain };
    }
    const [previous] = earlierTimelines(this.#ancestry.timelines, timeline);
    const isAccepted = timeline.chains[0]?.manifest.begun_by === 'accepted-reset';
    if (previous === undefined || isAccepted) return { kind: 'root' };
    const reason =
      problem ?? 'the backups show no point at which it has branched from an earlier one';
    return { kind: 'unknown', previous: previous.number, reason };
  }

  /** Returns the last revision that two timelines are known to share, or 0. */
  lastShared(one: number, other: number): Promise<number> {
    return this.#ancestry.lastShared(this.#timeline(one), this.#timeline(other));
  }

  #timeline(number: number): StoreTimeline {
    return numberedTimeline(this.#ancestry.timelines, number);
  }

  async #openUsable(
    timeline: StoreTimeline,
    chains = timeline.chains,
  ): Promise<OpenTimeline & { readonly doubt: string | undefined }> {
    const readable = await withoutOtherKeys(chains, this.#trial);
    const used = withoutCovered(readable, withoutDoubtful(readable));
    const doubtful = used.findLast(isDoubtful);
    const doubt = doubtful && doubtText(doubtful.manifest);
    return {
      ...openChains(used, this.#access, this.#access.scope),
      timeline: outlineOf(timeline),
      doubt,
    };
  }
}

function chainsUpTo({ chains }: StoreTimeline, last: Chain): readonly Chain[] {
  return chains.slice(0, chains.indexOf(last) + 1);
}

function outlineOf({ number, chains }: StoreTimeline): TimelineOutline {
  const first = (chains[0] as Chain).manifest;
  const { manifest, end, untilMillis } = furthestOf(chains) as Chain;
  return {
    number,
    clusterId: first.clusterId,
    firstBackupRevision: first.revision,
    lastRevision: end.revision,
    untilMillis,
    backupPosition: logPositionOf(manifest),
    isDamaged: problemOf(manifest) !== undefined,
    isEncrypted: keyText(manifest) !== 'none',
  };
}

function restoreOf(timeline: StoreTimeline, branch: BranchPoint): Restore {
  const { parent, revision, isExact, bumpedTo } = branch;
  const { manifest } = timeline.chains[0] as Chain;
  const beforeMillis = Date.parse(manifest.startedAt);
  const { end, untilMillis } = furthestOf(parent.chains) as Chain;
  // After a restore of the latest state, a backup follower may have gone on extending the parent for
  // a while. Those changes are not dropped.
  const hasGoneOn = revision === manifest.revision && untilMillis > beforeMillis;
  const hasDropped = isExact && end.revision > revision && !hasGoneOn;
  return {
    timeline: timeline.number,
    parent: parent.number,
    revision,
    isExact,
    bumpedTo,
    dropped: hasDropped ? { from: revision + 1, to: end.revision } : undefined,
    beforeMillis,
  };
}
