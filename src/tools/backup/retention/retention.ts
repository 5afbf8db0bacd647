import { nounFor } from '../../../base/counted.js';
import { DAY, lengthText } from '../../../base/period.js';
import { isDoubtful } from '../doubt.js';
import { archivesIn } from '../included/archive-name.js';
import type { Inventory } from '../inventory.js';
import { drillFailureOf, type Manifest, problemOf, type Verification } from '../manifest.js';
import { type Chain, completeMillis } from '../segments/chain.js';
import { hasTag } from '../tags.js';
import { clustersOf } from '../timelines/clusters.js';
import { backupsAroundChanges, backupsAroundDoubts } from '../timelines/history-change.js';
import { historyChanges, timelinesOf } from '../timelines.js';
import type { KeepRule, Retention } from './policy.js';
import { chainsWithin, recordedWindow } from './recovery-window.js';

/*
 * Decides which backups of a store stay and which go. This file only decides: `prune.ts` calls
 * `judgeBackups` and removes the files.
 *
 * The user can give two kinds of retention. The window (`--keep-within 14d`) keeps every state of a
 * period, and so needs full backups together with their stored changes. A rule (`--keep 1d:7`)
 * keeps single full backups, here the last one of each of seven days. In addition, some backups are
 * protected whatever the user says; see `protectionOf`. A backup is *sound* if no check has found
 * it damaged.
 */

/** The window of a store that has stored changes, if the user has not given one. */
const DEFAULT_WINDOW_MILLIS = DAY;
export const NO_WINDOW_WARNING = `--keep keeps full backups, and incremental backups only for ${lengthText(DEFAULT_WINDOW_MILLIS)}; --keep-within sets that retention period`;

/** Bounds what is kept for nodes, in case each backup comes from a pod with a new host name. */
const MAX_KEPT_NODES = 9;
const RETIRED_NODE_MILLIS = 30 * DAY;

type Backups = Pick<Inventory, 'entries' | 'chains' | 'orphans' | 'nowMillis' | 'files'>;

/** Whether a backup stays, and why. */
export interface Decision {
  readonly name: string;
  readonly action: 'keep' | 'remove' | 'remove-changes';
  readonly reason: string;
}

/**
 * Returns the full backups that stay even if they are older than the window, each with the reason:
 * those that a rule or a tag keeps, the last that passed a check and a drill, and the last with the
 * files of each node. The result depends
 * only on the times of the backups, not on the current time, so neither a pause in backups nor a
 * wrong clock removes them all.
 * @param manifests the sound backups of one cluster, oldest first
 */
function singleBackups(
  manifests: readonly Manifest[],
  rules: readonly KeepRule[],
  nodes: ControlPlaneNodes,
): ReadonlyMap<Manifest | undefined, string> {
  const kept = new Map([
    ...lastWithFiles(manifests, nodes),
    ...lastChecked(manifests),
    ...keptByRules(manifests, rules, nodes),
  ]);
  for (const manifest of manifests) {
    if (manifest.tags !== undefined) kept.set(manifest, taggedReason(manifest.tags));
  }
  return kept;
}

/** For each backup, the control-plane nodes of which it has all files. */
type ControlPlaneNodes = (backup: Manifest) => readonly string[];

function controlPlaneNodes({ files }: Backups): ControlPlaneNodes {
  const nodes = new Map<string, Set<string>>();
  for (const { backup, node, isControlPlane, isComplete } of archivesIn(files)) {
    if (isControlPlane && isComplete) nodes.set(backup, new Set(nodes.get(backup)).add(node));
  }
  return ({ name }) => [...(nodes.get(name) ?? [])];
}

/**
 * A node that is lost stores no more files, and the backups of the others must not push out its last
 * ones. They go when other nodes have stored theirs for {@link RETIRED_NODE_MILLIS}.
 */
function lastWithFiles(
  manifests: readonly Manifest[],
  nodes: ControlPlaneNodes,
): ReadonlyMap<Manifest, string> {
  const newest = manifests.findLast((manifest) => nodes(manifest).length > 0);
  const sinceMillis = newest ? completeMillis(newest) - RETIRED_NODE_MILLIS : 0;
  const last = new Map<string, Manifest>();
  for (const manifest of manifests.filter((each) => completeMillis(each) >= sinceMillis)) {
    for (const node of nodes(manifest)) {
      last.delete(node);
      last.set(node, manifest);
    }
  }
  const latest = [...last].slice(-MAX_KEPT_NODES);
  return new Map(latest.map(([node, backup]) => [backup, `it has the last files of ${node}`]));
}

function taggedReason(tags: readonly string[]): string {
  return `it has the ${nounFor(tags.length, 'tag')} ${tags.join(', ')}`;
}

function lastChecked(manifests: readonly Manifest[]): ReadonlyMap<Manifest | undefined, string> {
  const lastWith = (passed: (verification: Verification) => unknown) =>
    manifests.findLast(({ verification }) => passed(verification));
  return new Map([
    [lastWith((each) => each.verifiedAt), 'it is the last that passed a check'],
    [
      lastWith((each) => each.drilledAt && !each.drill_failure),
      'it is the last that passed a drill before its encryption',
    ],
    // Later backups may be for a public key whose private key nobody has.
    [
      lastWith((each) => each.drilledAt && !each.drill_failure && !each.before_encryption),
      'it is the last that passed a drill',
    ],
  ]);
}

function keptByRules(
  manifests: readonly Manifest[],
  rules: readonly KeepRule[],
  nodes: ControlPlaneNodes,
): ReadonlyMap<Manifest, string> {
  const kept = new Map<Manifest, string>();
  for (const { intervalOf, count, text } of rules.toReversed()) {
    const covered = new Map<number, Manifest[]>();
    for (const manifest of manifests.toReversed()) {
      const interval = intervalOf(new Date(manifest.startedAt));
      const later = covered.get(interval) ?? [];
      const laterNodes = later.flatMap(nodes);
      const hasOtherNode =
        later.length < MAX_KEPT_NODES && nodes(manifest).some((node) => !laterNodes.includes(node));
      if (!hasOtherNode && later.some((other) => canReplace(other, manifest))) continue;
      if (later.length === 0 && covered.size === count) break;
      covered.set(interval, [...later, manifest]);
      kept.set(manifest, `the rule ${text} keeps it`);
    }
  }
  return kept;
}

/**
 * Whether a later backup makes an earlier one of the same interval needless. It does only if every
 * encryption key that opens the earlier backup opens the later one too. Otherwise a backup that
 * somebody made for another key would displace the one that the operator can decrypt.
 */
function canReplace({ key_ids: later }: Manifest, { key_ids = [] }: Manifest): boolean {
  return later === undefined || key_ids.every((id) => later.includes(id));
}

/**
 * Says for each backup of a store whether it stays, oldest first.
 * @param made the backup that was just made. Default: the latest sound one. Only backups of the
 *   same cluster as this backup are ever removed
 */
export function judgeBackups(
  inventory: Backups,
  retention: Retention,
  made?: Manifest,
): Decision[] {
  return withoutDisplacing(inventory, (some) =>
    judgeAll(
      some,
      retention,
      some === inventory || !(made && isSuspect({ manifest: made })) ? made : undefined,
    ),
  );
}

/** Whether a backup is doubtful, or has failed a drill although it is not damaged. */
function isSuspect({ manifest }: { readonly manifest: Manifest | Error }): boolean {
  if (manifest instanceof Error) return false;
  const hasFailed = problemOf(manifest) === undefined && drillFailureOf(manifest) !== undefined;
  return hasFailed || isDoubtful({ manifest });
}

/**
 * Judges a store twice, the second time as if its suspect backups did not exist, and keeps what
 * either keeps. So suspect backups displace no others, and still expire instead of filling the store.
 */
function withoutDisplacing<Store extends Backups>(
  inventory: Store,
  judge: (inventory: Store) => Decision[],
): Decision[] {
  const { entries, chains } = inventory;
  const decisions = judge(inventory);
  if (!chains.some(isSuspect)) return decisions;
  const rest = {
    ...inventory,
    entries: entries.filter((entry) => !isSuspect(entry)),
    chains: chains.filter((chain) => !isSuspect(chain)),
  };
  const second = new Map(judge(rest).map((decision) => [decision.name, decision]));
  return decisions.map((decision) => {
    const other = second.get(decision.name) ?? decision;
    return decision.action === 'keep' || other.action === 'remove' ? decision : other;
  });
}

function judgeAll(inventory: Backups, retention: Retention, made?: Manifest): Decision[] {
  const { entries, chains, nowMillis } = inventory;
  const latest = made ?? chains.findLast(isSound)?.manifest;
  const own = clusterOf(chains, latest);
  const sound = own.filter(isSound);
  const window = keptWindow(sound, retention.withinMillis, nowMillis);
  const reasons: KeepReasons = {
    window,
    singles: singleBackups(
      sound.map(({ manifest }) => manifest),
      retention.rules,
      controlPlaneNodes(inventory),
    ),
    protection: protectionOf(own, latest),
  };
  const byName = new Map(chains.map((chain) => [chain.manifest.name, chain]));
  return [
    ...judgeOrphans(inventory, window.isGiven ? window.oldest : undefined),
    ...entries.map(({ name, manifest }): Decision => {
      if (manifest instanceof Error) {
        return { name, action: 'keep', reason: `it cannot be judged: ${manifest.message}` };
      }
      return { name, ...judgeChain(byName.get(name) as Chain, reasons) };
    }),
  ];
}

/** The backups that `backup prune` is limited to: the named ones, or else those with the tags. */
export interface Selection {
  readonly names: readonly string[];
  readonly tags: readonly string[];
}

/**
 * Like {@link judgeBackups}, but only for selected backups. As in restic, the retention counts only
 * these. Unlike there, they stay if the store needs them, for example for a continuous backup.
 */
export function judgeSelected(
  inventory: Inventory,
  retention: Retention,
  selection: Selection,
): Decision[] {
  return withoutDisplacing(inventory, (some) => judgeSelection(some, retention, selection));
}

function judgeSelection(
  inventory: Inventory,
  retention: Retention,
  { names, tags }: Selection,
): Decision[] {
  const { chains, nowMillis } = inventory;
  const isSelected = ({ manifest }: Chain): boolean =>
    names.length > 0 ? names.includes(manifest.name) : tags.some((tag) => hasTag(manifest, tag));
  const latest = chains.findLast(isSound)?.manifest;
  const own = clusterOf(chains, latest);
  const sound = own.filter(isSound);
  const selected = sound.filter(isSelected);

  const protection = protectionOf(own, latest);
  const checked = lastChecked(sound.map(({ manifest }) => manifest));
  const byRule = keptByRules(
    selected.map(({ manifest }) => manifest),
    retention.rules,
    controlPlaneNodes(inventory),
  );
  const windows = [keptWindow(sound, undefined, nowMillis)];
  if (retention.withinMillis !== undefined)
    windows.push(keptWindow(selected, retention.withinMillis, nowMillis));
  const reasonToKeep = (chain: Chain): string | undefined => {
    const otherTags = chain.manifest.tags?.filter((tag) => !tags.includes(tag)) ?? [];
    if (otherTags.length > 0) return taggedReason(otherTags);
    const window = windows.find((each) => each.chains.has(chain));
    if (window !== undefined) return `it has states of the last ${window.length}`;
    return byRule.get(chain.manifest) ?? protection(chain) ?? checked.get(chain.manifest);
  };

  return chains.filter(isSelected).map((chain): Decision => {
    const { name } = chain.manifest;
    if (isClearable(chain, inventory))
      return { name, action: 'remove', reason: 'its file is missing' };
    const reason = reasonToKeep(chain);
    if (reason !== undefined) return { name, action: 'keep', reason };
    return { name, action: 'remove', reason: 'it is selected, and no rule keeps it' };
  });
}

/**
 * Whether a backup's snapshot is gone, and its manifest is not needed either. A manifest that
 * records a restore is needed while it separates earlier backups from later ones.
 */
export function isClearable(chain: Chain, { chains, files }: Inventory): boolean {
  const { manifest } = chain;
  if (isSound(chain) || files.some(({ name }) => name === manifest.file.name)) return false;
  return (manifest.diverged ?? manifest.begun_by) === undefined || chain === chains[0];
}

/** The period of which every state is kept. */
interface KeptWindow {
  /**
   * Whether this run was given `--keep-within`. Otherwise the window is a recorded or default one.
   */
  readonly isGiven: boolean;
  /** The length for messages, such as `14d`. */
  readonly length: string;
  /** The backups that stay, with all their changes, because they have states of the period. */
  readonly chains: ReadonlySet<Chain>;
  /** The backup that has the first state of the period. */
  readonly oldest: Chain | undefined;
}

/**
 * Works out the window. Without `--keep-within`, the window that a backup follower has recorded in
 * the store still applies, so that `backup run --keep` does not remove what the backup follower
 * must keep.
 * @param sound the sound backups of one cluster, oldest first
 */
function keptWindow(
  sound: readonly Chain[],
  withinMillis: number | undefined,
  nowMillis: number,
): KeptWindow {
  const wantedMillis = withinMillis ?? recordedWindow(sound, nowMillis);
  const windowMillis = withinMillis ?? Math.max(wantedMillis, DEFAULT_WINDOW_MILLIS);
  const recent = chainsWithin(sound, windowMillis, nowMillis);
  // If nobody has asked for a window and no changes are stored, only the rules keep backups.
  const applies = wantedMillis > 0 || recent.some(hasChanges);
  return {
    isGiven: withinMillis !== undefined,
    length: lengthText(windowMillis),
    chains: new Set(applies ? recent : []),
    oldest: recent[0],
  };
}

/** Everything that can keep a backup. */
interface KeepReasons {
  readonly window: KeptWindow;
  /** See {@link protectionOf}. */
  readonly protection: (chain: Chain) => string | undefined;
  /** See {@link singleBackups}. */
  readonly singles: ReadonlyMap<Manifest | undefined, string>;
}

/** Judges one full backup together with the changes that are stored after it. */
function judgeChain(chain: Chain, reasons: KeepReasons): Omit<Decision, 'name'> {
  const { window, protection, singles } = reasons;
  if (window.chains.has(chain)) {
    return { action: 'keep', reason: `it has states of the last ${window.length}` };
  }
  const protectedFor = protection(chain);
  if (protectedFor !== undefined) return { action: 'keep', reason: protectedFor };

  const single = singles.get(chain.manifest);
  if (single === undefined) {
    const age = window.isGiven ? `its states are older than ${window.length}, and ` : '';
    return { action: 'remove', reason: `${age}no rule keeps it` };
  }
  // The full backup stays. Its changes go only if the user has said how long changes are wanted.
  const hasOnlySnapshot = !hasChanges(chain) && chain.untimed.length === 0;
  if (!window.isGiven || hasOnlySnapshot) return { action: 'keep', reason: single };
  return {
    action: 'remove-changes',
    reason: `${single}, but its changes are older than ${window.length}`,
  };
}

/**
 * Returns all backups of the cluster that `backup` belongs to. If that cluster was restored under a
 * new id, they include the backups with its earlier ids.
 */
function clusterOf(chains: readonly Chain[], backup: Manifest | undefined): readonly Chain[] {
  const clusters = clustersOf(chains);
  const having = (field: 'name' | 'clusterId') =>
    clusters.findLast((each) => each.some(({ manifest }) => manifest[field] === backup?.[field]));
  // Another program may have removed `backup` by now. Its cluster is then found by the id.
  return having('name') ?? having('clusterId') ?? [];
}

/**
 * Returns a function that says why a backup stays with all its changes, whatever the window and the
 * rules say. The function returns undefined for a backup without such protection.
 * @param own the backups of the cluster of `latest`
 */
function protectionOf(
  own: readonly Chain[],
  latest: Manifest | undefined,
): (chain: Chain) => string | undefined {
  const around = backupsAroundChanges(historyChanges(own));
  const doubtful = backupsAroundDoubts(timelinesOf(own));
  const lastSound = own.findLast(isSound);
  const lastExtended = own.findLast(hasChanges);
  const lastRestorable = own.findLast(({ restorable }) => restorable?.segments.length);
  const isOwn = new Set(own);
  return (chain) => {
    const { name, keys } = chain.manifest;
    if (!isSound(chain)) return `it is damaged: ${problemOf(chain.manifest)}`;
    if (latest === undefined || !isOwn.has(chain))
      return 'it belongs to another cluster than the latest backup';
    if (chain === lastSound || name === latest.name) return 'it is the latest';
    if (chain === lastExtended) return 'it is the last that backup follow has extended';
    if (chain === lastRestorable) return 'it is the last whose changes can be restored';
    if (around.has(name)) return 'the history has changed right before or after it';
    if (doubtful.has(name)) return '"backup verify" needs it to rule out a restore';
    if (chain.end.revision > latest.revision)
      return 'it has later revisions than the latest backup';
    return latest.keys === 0 && keys > 0 ? 'the latest backup has no keys' : undefined;
  };
}

/**
 * Judges stored changes whose full backup is gone. They cannot be restored, but they stay while
 * they lie within the window, because somebody may bring the full backup back.
 * @param first the oldest backup that the window needs. If it is undefined, all such changes stay
 */
function judgeOrphans({ entries, orphans }: Backups, first: Chain | undefined): Decision[] {
  const lastTimes = new Map(orphans.map(({ backup, untilMillis }) => [backup, untilMillis]));
  for (const { name } of entries) lastTimes.delete(name);
  return [...lastTimes].map(([name, untilMillis]) => ({
    name,
    action: first && untilMillis < completeMillis(first.manifest) ? 'remove' : 'keep',
    reason: 'only changes are left of it',
  }));
}

function isSound({ manifest }: Chain): boolean {
  return problemOf(manifest) === undefined;
}

function hasChanges({ stored }: Chain): boolean {
  return stored.length > 0;
}
