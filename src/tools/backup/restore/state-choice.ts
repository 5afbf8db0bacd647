import { isLatest, type RecoveryTarget, type RestoreWords } from '../../../base/recovery-target.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { doubtText, isDoubtful } from '../doubt.js';
import { type Inventory, laterOrphan, lostEnd } from '../inventory.js';
import { planRecovery, type RecoveryPlan } from '../rebuilding/recovery-plan.js';
import { type Chain, furthestOf, revisionFlags } from '../segments/chain.js';
import { Ancestry } from '../timelines/ancestry.js';
import { emptyEndAdvice, findEmptyEnd } from '../timelines/empty-end.js';
import type { StoreReading } from '../timelines/stored-rows.js';
import { numberedTimeline, timelineWith } from '../timelines.js';
import { argumentsFor, wantsEndOfStore } from './restore-advice.js';

/*
 * Every reader of one state of a store chooses it here, so that all refuse alike where the state
 * that they would get is not the one that the user means.
 */

interface StateRequest extends StoreReading {
  /** The store as the user has named it. */
  readonly location: string;
  readonly inventory: Inventory;
  readonly state: RecoveryTarget;
  readonly restoreWords?: RestoreWords | undefined;
}

/**
 * Chooses the backup for a state of a whole store.
 * @param chains those of `storedChains`
 * @throws ToolError if the state is lost, doubtful, or empty by accident; StoreError
 */
export async function chooseState(
  chains: readonly Chain[],
  request: StateRequest,
): Promise<RecoveryPlan> {
  const { store, keys, inventory, state } = request;
  const wantsEnd = isLatest({ ...state, timeline: undefined });
  if (wantsEnd) await requireData(request);
  const plan = await planRecovery(store, chains, state, keys);
  const chosen = chains.find(({ manifest }) => manifest === plan.manifest) as Chain;
  const shortfalls = [
    ...(wantsEndOfStore(inventory, state) ? lostChanges(inventory, chosen) : []),
    ...(wantsEnd ? doubtfulEnd(request, chosen, plan.revision) : []),
  ];
  if (isDoubtful(chosen)) {
    const hint = `to use it all the same, name ${argumentsFor(store, chosen, plan.revision)}`;
    shortfalls.push({ kind: 'doubtful-data', text: doubtText(chosen.manifest), hint });
  }
  requireNoShortfall(shortfalls, `nothing was ${request.restoreWords ? 'restored' : 'read'}`);
  return plan;
}

async function requireData(request: StateRequest): Promise<void> {
  const { location, inventory, state, restoreWords } = request;
  const { timelines } = inventory;
  const named =
    state.timeline === undefined ? undefined : numberedTimeline(timelines, state.timeline);
  const end = await findEmptyEnd(new Ancestry(timelines, request), named);
  if (end === undefined) return;
  throw new ToolError('failed', end.problem, { hint: emptyEndAdvice(end, location, restoreWords) });
}

/** The store shows that it once had later changes than those of the chosen chain. */
function lostChanges(inventory: Inventory, chosen: Chain): Shortfall[] {
  const newest = furthestOf(timelineWith(inventory.timelines, chosen).chains) as Chain;
  const orphan = laterOrphan(inventory, newest);
  const text = orphan
    ? `changes up to revision ${orphan.end.revision} are stored, but their backup ${orphan.backup} is missing or damaged`
    : lostEnd(inventory);
  const hint = `${revisionFlags(newest, newest.end.revision)} gives the newest state that is left`;
  return text === undefined ? [] : [{ kind: 'stale-end', text, hint }];
}

/** A later state than the chosen one is only in a doubtful backup. */
function doubtfulEnd(
  { store, inventory: { timelines }, state }: StateRequest,
  chosen: Chain,
  revision: number,
): Shortfall[] {
  const own = timelineWith(timelines, chosen);
  const wanted = state.timeline === undefined ? timelines.at(-1) : own;
  const newest = furthestOf(wanted?.chains ?? []);
  if (newest === undefined || !isDoubtful(newest) || isDoubtful(chosen)) return [];
  if (wanted === own && newest.end.revision === revision) return [];
  const text = `the newest state cannot be trusted: ${doubtText(newest.manifest)}`;
  const hint = `${revisionFlags(chosen, revision)} gives the newest sound state\nfor the doubtful one, name ${argumentsFor(store, newest)}`;
  return [{ kind: 'stale-end', text, hint }];
}
