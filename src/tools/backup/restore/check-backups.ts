import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { runStep } from '../../../base/operation.js';
import { isoText, type Period } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { isLatest, type RecoveryTarget, type RestoreWords } from '../../../base/recovery-target.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupDamage } from '../../archives/damage.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { alarmWarnings, storedAlarms } from '../../files/database/stored-alarms.js';
import { backupOf } from '../../stores/file-names.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import { backupError } from '../backup-error.js';
import { isDescribed } from '../catalog.js';
import { withoutDoubtful } from '../doubt.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { type Inventory, inventoryOf, laterOrphan, lostEnd, readInventory } from '../inventory.js';
import { type ListedSpan, listedSpans } from '../listing/list-backups.js';
import { keyText, ownDrillFailure, readableKeys, v2Warning } from '../manifest.js';
import { restorablePeriod } from '../metrics/backup-metrics.js';
import { updateMetricsFile } from '../metrics/metrics-file.js';
import { rebuildDatabase } from '../rebuilding/rebuild-database.js';
import { planRecovery, planWith } from '../rebuilding/recovery-plan.js';
import { chainsWithin } from '../retention/recovery-window.js';
import { type Chain, furthestOf, lastMillis } from '../segments/chain.js';
import { SegmentDamage } from '../segments/continuation.js';
import { IndexCheck, type IndexCheckOptions } from '../segments/index-check.js';
import { SegmentRefusal } from '../segments/segment-store.js';
import { verifyChanges } from '../segments/stored-changes.js';
import { type SnapshotFacts, snapshotFacts } from '../snapshot-facts.js';
import { type BackupTarget, backupTargets } from '../stores/backup-location.js';
import { clustersWarning } from '../timelines/clusters.js';
import { type EmptyEnd, emptyEndAdvice } from '../timelines/empty-end.js';
import { recordTimelines } from '../timelines/record-timelines.js';
import {
  spansAcrossRestores,
  spansWithin,
  unbrokenSpans,
  type WindowDemand,
  windowProblems,
} from '../window.js';
import {
  checkArchives,
  checkNodes,
  type DrilledState,
  drilledState,
  type FileCheck,
  type FileCheckOptions,
} from './check-files.js';
import { asProblem, type Problem, stateOf } from './check-problem.js';
import type { StartMember } from './drill.js';
import { latestUsersShortfalls } from './known-users.js';
import {
  requireLatest,
  storedChains,
  type UnpackSettings,
  withTimelines,
} from './recovered-snapshot.js';
import { archivesOf } from './stored-files.js';
import { recordDrillFailure, recordVerification, verifyBackup } from './verify-backup.js';

/*
 * The work of `backup verify`. It chooses the backups to check, checks the stored changes and the
 * snapshot of each, writes the results into the manifests, and finally judges whether the store
 * meets the *demand*: that every state of a period can be restored (`--window`), and that the
 * newest state is recent enough (`--max-age`). Results are yielded one by one, so that the command
 * can print them as they come.
 */

export { DEFAULT_MAX_AGE_MILLIS } from '../window.js';

export interface CheckOptions extends UnpackSettings, IndexCheckOptions, FileCheckOptions {
  /** Whether all backups of a store are checked. */
  readonly all?: boolean | undefined;
  /** Without `all`, the backup that has this state is checked. Default: the latest state. */
  readonly state?: RecoveryTarget | undefined;
  /** Without it, there is no drill. */
  readonly startMember?: StartMember | undefined;
  /** If it is set, the backups that the window needs are checked, and then the window itself. */
  readonly demand?: WindowDemand | undefined;
  /** Whether the operator says that the cluster was emptied on purpose. */
  readonly acceptsReset?: boolean | undefined;
  /** The file that gets the outcome of the drill, and the period that can be restored. */
  readonly metricsFile?: string | undefined;
}

/** The result for a backup's snapshot, or for the changes that were stored after it. */
type DataCheck = { readonly name: string } & (
  | {
      readonly part: 'snapshot';
      readonly state: 'sound';
      readonly revision: number;
      readonly keys: number;
    }
  | {
      readonly part: 'changes';
      readonly state: 'sound';
      readonly revision: number;
      readonly until: string;
    }
  /**
   * `unreadable`: the file is encrypted, and its contents cannot be checked because the decryption
   * key is missing or wrong. `refused`: the store does not hand out the file, for example because
   * it is archived or permission is denied. `doubtful`: the file is intact, but its member was known
   * to be damaged. `failed`: the file is intact, but its last drill has failed, and this check has none.
   */
  | {
      readonly part: 'snapshot' | 'changes';
      readonly state: 'damaged' | 'doubtful' | 'failed' | 'unreadable' | 'refused';
      readonly problem: string;
    }
);

export type BackupCheck = DataCheck | FileCheck;

/** The result for a {@link WindowDemand}. */
export interface WindowCheck {
  readonly part: 'window';
  /**
   * `unreadable`: going by the names of the files the demand is met, but a backup that it needs
   * could not be checked, because its decryption key is missing.
   */
  readonly state: 'sound' | 'damaged' | 'unreadable';
  readonly problems: readonly string[];
  /** The newest span. */
  readonly span: ListedSpan | undefined;
  /** The spans of earlier timelines that the window reaches, oldest first. */
  readonly earlier: readonly ListedSpan[];
}

/** The backups may be intact, but their cluster has come back empty, or all keys were deleted. */
export interface ResetCheck extends Pick<EmptyEnd, 'problem' | 'timeline' | 'dataTimeline'> {
  readonly part: 'reset';
  /** Returns the commands that restore either state, or accept the reset. */
  advice(words: RestoreWords): string;
}

/** Earlier releases took the row of a bump for a key, and recorded this for good backups. */
const MISCOUNT = /has the number of keys (\d+) instead of (\d+)$/;

/**
 * Checks backups, and writes the results into their manifests.
 * @param location a directory or bucket of backups, or one file
 * @throws ToolError, also if no backup was checked; after sound results, a ShortfallError if they
 *   do not cover all that a restore needs
 */
export async function* checkBackups(
  location: string,
  options: CheckOptions,
): AsyncGenerator<BackupCheck | WindowCheck | ResetCheck> {
  const { demand, metricsFile = '', startMember } = options;
  const started = nodeClock.monotonicMillis();
  const record = async (isSuccess: boolean, bytes?: number, restorable?: Period): Promise<void> => {
    if (metricsFile === '') return;
    const durationMillis = Math.round(nodeClock.monotonicMillis() - started);
    const outcome = startMember && {
      endedAt: nodeClock.wallMillis(),
      isSuccess,
      durationMillis,
      bytes,
    };
    await updateMetricsFile({ fs: nodeFs, path: metricsFile }, 'verify', outcome, restorable);
  };
  const shortfalls: Shortfall[] = [];
  try {
    const targets = await chosenTargets(location, options);
    shortfalls.push(...uncheckedParts(targets, options));
    const states = new Set<BackupCheck['state']>();
    const lost = new Set<string>();
    const unread = new Set<string>();
    const failed = new Set<string>();
    let damage: string | undefined;
    for await (const check of checkTargets(targets, lost, options)) {
      states.add(check.state);
      if (check.state === 'unreadable') unread.add(check.name);
      if (check.state === 'failed') failed.add(check.name);
      if (check.state === 'damaged' || check.state === 'doubtful') {
        const isOfLast = check.name === targets.at(-1)?.name;
        damage = isOfLast ? check.problem : `${check.name}: ${check.problem}`;
      }
      yield check;
    }
    const last = targets.at(-1);
    if (last === undefined || states.size === 0) {
      throw new ToolError('failed', 'no backup was checked');
    }
    // Read the store again: the checks have changed the manifests, and a backup follower may have
    // stored more changes meanwhile.
    const listed = last.inventory && (await readInventory(last.store, { index: 'rebuild', lost }));
    const isWholeStore = listed !== undefined && !last.isNamed && isLatest(options.state ?? {});
    const all = options.all || Boolean(demand?.windowMillis);
    const { reset, inventory: after = listed } = isWholeStore
      ? await recordTimelines(listed, { ...options, all, store: last.store })
      : {};
    if (startMember)
      await recordFailure(last, damage, states.has('unreadable') ? undefined : reset, options);
    if (reset !== undefined) {
      const { problem, timeline, dataTimeline } = reset;
      const advice = (words: RestoreWords): string => emptyEndAdvice(reset, location, words);
      yield { part: 'reset', problem, timeline, dataTimeline, advice };
    }
    const window =
      demand &&
      after &&
      (await checkWindow(last.store, after, demand, { unread, failed }, options));
    if (window !== undefined) yield window;
    const bytes = last.manifest instanceof Error ? undefined : last.manifest?.file.bytes;
    const isSound = states.size === 1 && states.has('sound') && reset === undefined;
    const period = after && restorablePeriod(unbrokenSpans(after, { demand }).spans);
    await record(isSound && shortfalls.length === 0, bytes, period);
    // The caller fails on any other result, which is graver.
    if (!isSound || (window?.state ?? 'sound') !== 'sound') return;
  } catch (error) {
    await record(false).catch((refusal: unknown) => {
      options.onNotice?.(`the metrics are not written: ${errorMessage(refusal)}`);
    });
    throw backupError(error);
  }
  requireNoShortfall(shortfalls);
}

/** Yields what a restore would miss, although the chosen backups may be sound. */
function* uncheckedParts(
  targets: readonly BackupTarget[],
  { all, state = {}, startMember }: CheckOptions,
): Generator<Shortfall> {
  const { inventory, isNamed, manifest } = targets.at(-1) ?? {};
  if (inventory === undefined || manifest === undefined || manifest instanceof Error) return;
  // What an earlier backup lacks cannot be added any more, so only the last one counts.
  const latest = new Map(archivesOf(inventory, [{ manifest }]).map((each) => [each.node, each]));
  for (const { node, isComplete } of latest.values()) {
    if (isComplete) continue;
    yield {
      kind: 'left-out',
      text: `${manifest.name} lacks files of ${node} that could not be read`,
    };
  }
  if (isNamed || !isLatest(state)) return;
  if (startMember) yield* latestUsersShortfalls(inventory.timelines.at(-1)?.chains ?? []);
  const text = all ? undefined : clustersWarning(inventory.chains);
  if (text !== undefined) yield { kind: 'unchecked', text, hint: '--all checks all of them' };
}

/** Records why a drill has failed, if it has, so that nobody takes it for one that passed. */
async function recordFailure(
  { store, name, inventory }: BackupTarget,
  damage: string | undefined,
  reset: EmptyEnd | undefined,
  options: CheckOptions,
): Promise<void> {
  const reason = reset?.problem ?? damage;
  if (reason === undefined || inventory === undefined) return;
  const at = isoText(nodeClock.wallMillis());
  const failure = { at, reason, ...(reset && { is_reset: true as const }) };
  await recordDrillFailure(store, name, failure).catch(noticeOfRefusal(options));
}

/** A store that may only be read gets a notice instead of the result. */
function noticeOfRefusal({ onNotice }: CheckOptions): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof StoreError)) throw error;
    onNotice?.(`the result is not in the manifest: ${error.message}`);
  };
}

/**
 * Judges whether a store meets a demand, after its backups have been checked.
 * @param unread the backups that could not be checked for lack of a decryption key
 * @param failed those whose last drill has failed
 */
async function checkWindow(
  store: BackupStore,
  inventory: Inventory,
  demand: WindowDemand,
  { unread, failed }: Record<'unread' | 'failed', ReadonlySet<string>>,
  options: CheckOptions,
): Promise<WindowCheck> {
  const { windowMillis } = demand;
  const unbroken = unbrokenSpans(inventory, { demand });
  const spans = listedSpans(spansWithin(unbroken.spans, windowMillis, inventory.nowMillis));
  const problems = windowProblems(inventory, demand);
  const needed = neededChains(await withoutOtherKeys(store, inventory, options), demand);
  const unsound = needed.findLast(({ manifest }) => failed.has(manifest.name));
  if (unsound !== undefined) problems.push(`the last drill of ${unsound.manifest.name} failed`);
  let state: WindowCheck['state'] = 'sound';
  if (problems.length > 0) state = 'damaged';
  else if (needed.some(({ manifest }) => unread.has(manifest.name))) state = 'unreadable';
  return { part: 'window', state, problems, span: spans.at(-1), earlier: spans.slice(0, -1) };
}

/** Returns the backups to check: all of them, the one with a chosen state, or the needed ones. */
async function chosenTargets(
  location: string,
  options: CheckOptions,
): Promise<readonly BackupTarget[]> {
  const { all, state = {}, keys, demand, onNotice } = options;
  const targets = await withTimelines(await backupTargets(location, options, 'ignore'), options);
  const { store, inventory, isNamed } = targets[0] as BackupTarget;
  if (demand !== undefined && (inventory === undefined || isNamed)) {
    const message = `${location} is a file, but only a directory or a bucket supports point-in-time recovery`;
    throw new ToolError('invalid-argument', message);
  }
  if (options.acceptsReset && (inventory === undefined || isNamed || !isLatest(state))) {
    throw new ToolError(
      'invalid-argument',
      '--accept-reset takes a whole store, not a single backup or state',
    );
  }
  if (options.acceptsReset && isDescribed(store)) {
    const message = `--accept-reset cannot be recorded in ${location}, which has the snapshots of another tool`;
    throw new ToolError('invalid-argument', message, { hint: 'name one of its files instead' });
  }
  if (inventory === undefined) requireLatest(location, state);
  if (all || inventory === undefined) return targets;
  if (!isLatest(state)) {
    const chains = await storedChains(location, targets, state, options);
    const plan = await planRecovery(store, chains, state, keys);
    return targets.filter(({ manifest }) => manifest === plan.manifest);
  }
  if (isNamed) return targets;
  const neededIn = (some: Inventory): Set<string | undefined> =>
    new Set([
      ...neededChains(some, demand).map((at) => at.manifest.name),
      some.entries.at(-1)?.name,
    ]);
  const own = await withoutOtherKeys(store, inventory, options);
  for (const name of neededIn(inventory)) {
    if (own.entries.some((entry) => entry.name === name)) continue;
    onNotice?.(`Warning: the backup ${name} is for another key, and is not checked`);
  }
  const needed = neededIn(own);
  for (const name of options.startMember ? await miscounted(store, own, options) : [])
    needed.add(name);
  return targets.filter(({ name }) => needed.has(name));
}

/** Returns the backups whose drill may have failed wrongly. Retention would keep them for ever. */
async function miscounted(
  store: BackupStore,
  { chains }: Inventory,
  { keys }: CheckOptions,
): Promise<string[]> {
  const trial = new KeyTrial(store, keys);
  const names: string[] = [];
  for (const { manifest, restorable } of chains) {
    const [, found, expected] = MISCOUNT.exec(manifest.verification.drillProblem ?? '') ?? [];
    const isOffByOne = Number(found) + 1 === Number(expected);
    if (isOffByOne && restorable && (await trial.opens(manifest))) names.push(manifest.name);
  }
  return names;
}

/**
 * Returns the inventory without the backups that the user's decryption keys do not open, provided
 * that the remaining backups still have the newest state and meet the demand. A stray backup for
 * somebody else's key then does not fail the check. Otherwise returns the inventory unchanged.
 * @throws StoreError
 */
async function withoutOtherKeys(
  store: BackupStore,
  inventory: Inventory,
  { keys, demand }: CheckOptions,
): Promise<Inventory> {
  const { chains, entries, files, spans, nowMillis } = inventory;
  const known = chains.map(({ manifest }) => manifest).filter(({ key_ids }) => key_ids);
  if (new Set(known.map(keyText)).size < 2) return inventory;
  const trial = new KeyTrial(store, keys);
  const locked = new Set<string>();
  for (const manifest of known)
    if ((await trial.opens(manifest)) === false) locked.add(manifest.name);
  const own = inventoryOf(
    entries.filter(({ name }) => !locked.has(name)),
    files,
    nowMillis,
  );
  const [newest, ownNewest] = [spans.at(-1), own.spans.at(-1)];
  const hasNewestState =
    ownNewest?.toRevision === newest?.toRevision &&
    newest?.chains.some(({ manifest }) => manifest === ownNewest?.chains.at(-1)?.manifest);
  const meetsDemand = demand === undefined || windowProblems(own, demand).length === 0;
  return hasNewestState && meetsDemand ? own : inventory;
}

/** Returns the backups that have the newest state, the newest sound one, and those of the window. */
function neededChains(inventory: Inventory, demand?: WindowDemand): Chain[] {
  const history = inventory.timelines.at(-1)?.chains ?? [];
  const newest = furthestOf(history);
  const revision = newest?.end.revision ?? 0;
  const latest = history.filter(
    (chain) => chain === newest || chain.stored.some(({ end }) => end.revision > revision),
  );
  const sound = inventory.timelines.flatMap(
    ({ chains }) => furthestOf(withoutDoubtful(chains)) ?? [],
  );
  return [
    ...latest,
    ...sound.slice(-1),
    ...(demand?.windowMillis ? chainsOfWindow(inventory, demand.windowMillis) : []),
  ];
}

/** Returns the backups that a window may need, with the damaged ones between them. */
function chainsOfWindow(inventory: Inventory, windowMillis: number): Chain[] {
  const { timelines, nowMillis } = inventory;
  // Branch points are found after the checks, so any restore may yet turn out to leave no gap.
  const spans = spansWithin(spansAcrossRestores(inventory), windowMillis, nowMillis);
  const within = chainsWithin(
    spans.flatMap(({ chains }) => chains),
    windowMillis,
    nowMillis,
  );
  const needed = new Set(within.map(({ manifest }) => manifest));
  return timelines.flatMap(({ chains }) => {
    const first = chains.findIndex(({ manifest }) => needed.has(manifest));
    return first < 0 ? [] : withoutDoubtful(chains.slice(first));
  });
}

/**
 * Checks each backup. If the latest state of a store is wanted, also reports newer changes that the
 * store once had and can no longer restore.
 * @param lost collects the names of the files that turn out to be damaged or refused
 */
async function* checkTargets(
  targets: readonly BackupTarget[],
  lost: Set<string>,
  options: CheckOptions,
): AsyncGenerator<BackupCheck> {
  const { inventory: listed, isNamed } = targets[0] ?? {};
  const inventory = isNamed || !isLatest(options.state ?? {}) ? undefined : listed;
  const newest = furthestOf(inventory?.timelines.at(-1)?.chains ?? []);
  const problem = inventory && lostEnd(inventory);
  for (const target of targets) {
    for await (const check of checkTarget(target, target === targets.at(-1), lost, options)) {
      const isCut = problem !== undefined && check.name === newest?.manifest.name;
      if (!(isCut && check.part === 'changes' && check.state === 'sound')) yield check;
    }
  }
  if (problem !== undefined && newest !== undefined)
    yield { name: newest.manifest.name, part: 'changes', state: 'damaged', problem };
  const name = inventory && newest && laterOrphan(inventory, newest)?.backup;
  if (name === undefined || targets.some((target) => target.name === name)) return;
  yield { name, part: 'changes', state: 'damaged', problem: 'their backup is missing or damaged' };
}

type CheckedSnapshot = SnapshotFacts & { readonly drilled: DrilledState | undefined };

/** What the check of one backup has found. */
interface Findings {
  /** Undefined if the backup has no usable manifest. */
  readonly chain: Chain | undefined;
  readonly snapshot: CheckedSnapshot | Problem;
  /** Undefined if no changes are stored after the backup. */
  readonly changes: Awaited<ReturnType<typeof verifyChanges>> | Problem | undefined;
  readonly durationMillis: number;
}

/** Checks one backup, records the result, and yields it for the snapshot, changes and files. */
async function* checkTarget(
  target: BackupTarget,
  isLast: boolean,
  lost: Set<string>,
  options: CheckOptions,
): AsyncGenerator<BackupCheck> {
  const { name, file } = target;
  const findings = await examine(target, options);
  const { chain, snapshot, changes } = findings;
  const doubt = chain?.manifest.doubt;
  const files =
    snapshot instanceof Error ? [] : await checkFiles(target, snapshot, isLast, options);
  // A backup that another program prunes during the check looks damaged, but is not.
  const looksDamaged =
    snapshot instanceof BackupDamage ||
    changes instanceof BackupDamage ||
    files.some(({ state }) => state === 'damaged');
  if (looksDamaged && (await isRemoved(target))) {
    options.onNotice?.(`${name} was removed before it was checked`);
    return;
  }

  if (snapshot instanceof Error) {
    if (!(snapshot instanceof BackupKeyError)) lost.add(file);
    yield { name, part: 'snapshot', ...snapshotProblem(snapshot, chain) };
  } else {
    const omitted = chain && v2Warning(chain.manifest);
    if (omitted !== undefined) options.onNotice?.(`Warning: ${omitted}`);
    const { revision, keys } = snapshot;
    const failure = chain && !options.startMember ? ownDrillFailure(chain.manifest) : undefined;
    if (doubt !== undefined) yield { name, part: 'snapshot', state: 'doubtful', problem: doubt };
    else if (failure) yield { name, part: 'snapshot', state: 'failed', problem: failure };
    else yield { name, part: 'snapshot', state: 'sound', revision, keys };
  }
  if (changes instanceof SegmentDamage || changes instanceof SegmentRefusal) {
    lost.add(changes.segment.file);
  }
  const areFilesChecked = files.every(({ state }) => state === 'sound' || state === 'damaged');
  if (isConclusive(findings) && (areFilesChecked || changes instanceof Error))
    await recordFindings(target, findings, options);

  // Without their snapshot the changes cannot be restored, so their result would mislead.
  if (snapshot instanceof Error) return;
  if (changes instanceof Error) yield { name, part: 'changes', ...stateOf(changes) };
  else if (changes !== undefined && doubt === undefined)
    yield { name, part: 'changes', state: 'sound', ...changes };
  yield* files;
}

async function checkFiles(
  target: BackupTarget,
  { drilled }: CheckedSnapshot,
  isLast: boolean,
  options: CheckOptions,
): Promise<FileCheck[]> {
  const checks: FileCheck[] = [];
  for await (const check of checkArchives(target, options)) checks.push(check);
  if (drilled === undefined || checks.some(({ state }) => state !== 'sound')) return checks;
  for await (const check of checkNodes(target, drilled, isLast, options)) {
    // Whether a node would start replaces the result that its archive is intact.
    const at = checks.findIndex(({ part, node }) => part === check.part && node === check.node);
    checks[at < 0 ? checks.length : at] = check;
  }
  return checks;
}

/** Checks the stored changes first, because a drill includes them only if they are sound. */
async function examine(target: BackupTarget, options: CheckOptions): Promise<Findings> {
  const { store, inventory } = target;
  const started = nodeClock.monotonicMillis();
  const chain = inventory?.chains.find(({ manifest }) => manifest === target.manifest);
  let changes: Findings['changes'];
  if (chain !== undefined) {
    const { manifest } = chain;
    const indexes = new IndexCheck(store, manifest, inventory?.files ?? [], options);
    changes = await verifyChanges(store, manifest, options.keys, chain, indexes.see).catch(
      asProblem,
    );
    indexes.report();
  }
  const soundChain = changes instanceof Error ? undefined : chain;
  const snapshot = await checkSnapshot(target, soundChain, options).catch(asProblem);
  const durationMillis = Math.round(nodeClock.monotonicMillis() - started);
  return { chain, snapshot, changes, durationMillis };
}

/**
 * Whether the findings belong into the backup's manifest. A missing decryption key or a refused
 * file says nothing about the backup, and must not replace the result of an earlier check.
 */
function isConclusive({ chain, snapshot, changes }: Findings): boolean {
  if (chain === undefined) return false;
  if (snapshot instanceof Error) return snapshot instanceof BackupDamage;
  return !(changes instanceof Error) || changes instanceof BackupDamage;
}

/** Writes the findings into the manifest. */
async function recordFindings(
  { store, name }: BackupTarget,
  { snapshot, changes, durationMillis }: Findings,
  options: CheckOptions,
): Promise<void> {
  const result = {
    damage: snapshot instanceof BackupDamage ? snapshot : undefined,
    changesDamage: changes instanceof BackupDamage ? changes : undefined,
    isDrilled: options.startMember !== undefined,
    durationMillis,
  };
  await recordVerification(store, nodeClock, name, result).catch(noticeOfRefusal(options));
}

/** Describes why a snapshot has not passed, and names the decryption key if that is the reason. */
function snapshotProblem(error: Problem, chain: Chain | undefined): ReturnType<typeof stateOf> {
  const { state, problem } = stateOf(error);
  const key = state === 'unreadable' && chain?.manifest.key_ids && keyText(chain.manifest);
  return { state, problem: key ? `${problem}; it needs the key ${key}` : problem };
}

/**
 * Checks the snapshot of a backup in a temporary directory, with a drill if the options ask for
 * one.
 * @param chain if it is given, the drill restores its stored changes too
 */
async function checkSnapshot(
  { store, name, file, manifest }: BackupTarget,
  chain: Chain | undefined,
  options: CheckOptions,
): Promise<CheckedSnapshot> {
  if (manifest instanceof Error) throw manifest.refusal ?? new BackupDamage(manifest.message);
  const { startMember, keys, signal } = options;
  const temporary = await temporaryDirectory('etcdkit-backup-');
  try {
    const directory = join(temporary.path, 'drill');
    let drilled: DrilledState | undefined;
    const drill =
      startMember &&
      (async (snapshot: string, facts: SnapshotFacts) => {
        const { drillSnapshot } = await import('./drill.js');
        const millis = chain ? lastMillis(chain) : Date.parse(manifest?.startedAt ?? '');
        // The drill disarms any alarms in the snapshot, and so passes in spite of them. A real
        // restore keeps the alarms, so warn about them here.
        const warnings = alarmWarnings(await storedAlarms(nodeFs, snapshot));
        if (warnings !== '') options.onNotice?.(warnings.trimEnd());
        if (chain === undefined || chain.end.revision === facts.revision) {
          drilled = await drilledState(snapshot, {
            revision: facts.revision,
            keys: readableKeys(facts),
            millis,
          });
          return drillSnapshot(snapshot, facts, directory, startMember);
        }
        const path = join(temporary.path, 'rebuilt.db');
        const plan = planWith(chain, chain.end.revision);
        await rebuildDatabase({ ...plan, fs: nodeFs, store, keys, snapshot, path, signal });
        await nodeFs.remove(snapshot);
        const rebuilt = await snapshotFacts(nodeFs, path);
        drilled = await drilledState(path, {
          revision: plan.revision,
          keys: readableKeys(rebuilt),
          millis,
        });
        return drillSnapshot(path, rebuilt, directory, startMember);
      });
    const onWarning = (warning: string) => options.onNotice?.(`Warning: ${warning}`);
    const files = { fs: nodeFs, store, file, manifest, temporaryDirectory: temporary.path };
    const facts = await runStep(`verifying ${name}`, options, (onProgress) =>
      verifyBackup({ ...options, ...files, onWarning, onProgress, drill }),
    );
    return { ...facts, drilled };
  } finally {
    await temporary.remove();
  }
}

/** Returns whether all files of a backup have been removed since its manifest was read. */
async function isRemoved({ store, name, manifest }: BackupTarget): Promise<boolean> {
  if (manifest === undefined || isDescribed(store)) return false;
  return !(await store.list()).some((file) => backupOf(file.name) === name);
}
