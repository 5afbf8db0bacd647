import { isoText } from '../../../base/period.js';
import { isLatest, type RecoveryTarget } from '../../../base/recovery-target.js';
import { shellWord } from '../../../base/shell-word.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import type { BackupStore } from '../../stores/store.js';
import { isLostFile } from '../backup-error.js';
import { doubtText, isDoubtful } from '../doubt.js';
import type { KeyTrial } from '../encryption/key-ids.js';
import { clockWarning, type Inventory } from '../inventory.js';
import { drillFailureOf, keyText } from '../manifest.js';
import { plansFor, type RecoveryPlan } from '../rebuilding/recovery-plan.js';
import { type Chain, furthestOf, revisionFlags } from '../segments/chain.js';
import { coveredTimes } from '../spans.js';
import { clusterName, clustersOf, clustersText } from '../timelines/clusters.js';
import { alarmingChanges, changeText } from '../timelines/history-change.js';

/*
 * What a reader of a store tells the user besides the state that they have asked for: that there are
 * others which they may want, and hints that name a state to try after a failure.
 */

/** Which state of a store is restored. */
interface Choice {
  readonly store: BackupStore;
  readonly inventory: Inventory;
  readonly chosen: Chain;
  readonly revision: number;
  /** What the user has asked for. */
  readonly state: RecoveryTarget;
  /** Whether the user has named the backup's file. */
  readonly isNamed: boolean;
}

/** Yields the reasons for which the user may want another state. */
export function* choiceWarnings(choice: Choice): Generator<string> {
  const { chosen, state, isNamed } = choice;
  // Only a backup that the user has named can be doubtful here.
  if (isDoubtful(chosen)) yield doubtText(chosen.manifest);
  const failure = drillFailureOf(chosen.manifest);
  if (failure !== undefined) yield `the last drill of ${chosen.manifest.name} failed: ${failure}`;
  if (isNamed) yield* namedFileWarnings(choice);
  else if (state.timeline === undefined && state.revision === undefined)
    yield* timeWarnings(choice);
}

/** The user has named a file, and may not know that later changes are stored after it. */
function* namedFileWarnings({ chosen, revision, state }: Choice): Generator<string> {
  const { end, untilMillis } = chosen.restorable ?? chosen;
  if (!isLatest(state) || end.revision === revision) return;
  yield `this file has revision ${revision}; add --rev=${end.revision} for the changes that are stored after it, until ${isoText(untilMillis)}`;
}

/** Whether the last state of the latest timeline is wanted, with or without naming the timeline. */
export function wantsEndOfStore(
  inventory: Inventory | undefined,
  { timeline, ...point }: RecoveryTarget,
): boolean {
  return (
    isLatest(point) && (timeline === undefined || timeline === inventory?.timelines.at(-1)?.number)
  );
}

/**
 * The user wants the latest state, or that of a time. That state may be from after a restore
 * or a deletion, or may have been chosen by dates from a wrong clock.
 */
function* timeWarnings({ store, inventory, chosen, revision, state }: Choice): Generator<string> {
  const { chains, entries } = inventory;
  const { manifest } = chosen;
  const change = alarmingChanges(chains.slice(0, chains.indexOf(chosen) + 1)).at(-1);
  if (change !== undefined) yield `${changeText(store, change)}; name that file to use it`;
  const clock = clockWarning(inventory);
  if (clock !== undefined) yield clock;
  if (!isLatest(state)) return;
  if (chains.at(-1)?.restorable === undefined && chains.at(-1) !== chosen) {
    yield `the backup ${entries.at(-1)?.name} is damaged or archived; revision ${revision} comes from ${manifest.name} instead`;
  }
}

/** Whether the members are known to have changed between a backup and a revision. */
export function hasOtherMembers(
  history: readonly Chain[],
  chosen: Chain,
  revision: number,
): boolean {
  const own = chosen.manifest.members_digest;
  const closest = history.findLast(({ manifest }) => manifest.revision <= revision)?.manifest;
  const differs = own !== undefined && (closest?.members_digest ?? own) !== own;
  return revision >= chosen.membersChangedAt || differs;
}

/**
 * If a restore has failed because the decryption key is wrong or missing, adds a hint: which key
 * the backup needs, and the newest state that the user's keys can restore. Returns other errors
 * unchanged.
 * @throws StoreError
 */
export async function withKeyAdvice(
  error: unknown,
  trial: KeyTrial,
  history: readonly Chain[],
  { manifest, revision }: RecoveryPlan,
): Promise<unknown> {
  if (!(error instanceof ToolError && error.cause instanceof BackupKeyError)) return error;
  if (manifest.key_ids === undefined) return error;
  const earlier = history
    .flatMap(({ restorable }) =>
      restorable && restorable.end.revision < revision ? restorable : [],
    )
    .sort((a, b) => b.end.revision - a.end.revision);
  const other = await trial.preferred(earlier, (chain) => chain.manifest);
  const hint = [
    `it needs the key ${keyText(manifest)}; --identity can be repeated`,
    ...(other !== undefined && (await trial.opens(other.manifest))
      ? [
          `the newest earlier state that needs no further key is ${revisionFlags(other, other.end.revision)}`,
        ]
      : []),
  ].join('\n');
  return new ToolError(error.kind, error.message, { cause: error.cause, hint });
}

/**
 * If a restore has failed because a file is damaged or refused, adds a hint that names the newest
 * state in the other backups. Returns other errors unchanged.
 * @param failed the name of the backup that has failed
 */
export function withAdvice(
  error: unknown,
  store: BackupStore,
  inventory: Inventory | undefined,
  failed: string,
): unknown {
  const newest = inventory?.spans
    .map(({ chains }) => furthestOf(chains.filter(({ manifest }) => manifest.name !== failed)))
    .findLast((chain) => chain !== undefined);
  if (newest === undefined || !isLostFile(error)) return error;
  const advice = `the newest state in another backup is ${argumentsFor(store, newest)}`;
  const known = error instanceof ToolError ? error : undefined;
  const hint = known?.hint === undefined ? advice : `${known.hint}\n${advice}`;
  return new ToolError(known?.kind ?? 'io', error.message, { cause: known?.cause ?? error, hint });
}

/**
 * Refuses to choose a backup from a store that several clusters share, because it might be that of
 * the wrong cluster.
 * @throws ToolError whose hint names the file to restore for each cluster
 */
export function requireOneCluster(
  location: string,
  store: BackupStore,
  { chains, spans }: Inventory,
  { revision, timeMillis }: RecoveryTarget,
): void {
  const clusters = clustersOf(chains);
  if (clusters.length < 2) return;
  const choiceIn = (some: readonly Chain[]): string | undefined => {
    if (revision !== undefined) return fileWord(store, plansFor(some, revision)[0]);
    if (timeMillis === undefined) return argumentsFor(store, furthestOf(some) as Chain);
    const covering = coveredTimes(some).findLast(
      ({ fromMillis, untilMillis }) => fromMillis <= timeMillis && timeMillis <= untilMillis,
    );
    return fileWord(store, covering?.chain);
  };
  const lines = clusters.flatMap((cluster) =>
    spans
      .filter((span) => cluster.some(({ manifest }) => manifest === span.chains[0]?.manifest))
      .flatMap((span) => choiceIn(span.chains) ?? [])
      .slice(-1)
      .map((choice) => `for the cluster ${clusterName(cluster, clusters)}: ${choice}`),
  );
  const message = `${location} has backups of ${clustersText(clusters)}: name the file to restore`;
  throw new ToolError('invalid-argument', message, { hint: lines.join('\n') || undefined });
}

/** Returns the arguments that choose a state of a chain, by default its last one. */
export function argumentsFor(
  store: BackupStore,
  chain: Chain,
  revision = chain.end.revision,
): string {
  return `${fileWord(store, chain)}${revision === chain.manifest.revision ? '' : ` --rev=${revision}`}`;
}

/** Returns the path or URL of a backup's file, quoted for a shell. */
function fileWord(store: BackupStore, backup?: Pick<Chain, 'manifest'>): string | undefined {
  return backup && shellWord(store.locate(backup.manifest.file.name));
}
