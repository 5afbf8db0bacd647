import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { DEFAULT_REGISTRY_PREFIX } from '../../decoding/object-key.js';
import type { Selection } from '../../decoding/object-selector.js';
import type { ApiServer } from '../../kubernetes/objects/api-server.js';
import { planSelection } from '../../kubernetes/objects/restore-objects.js';
import { sourceAt } from '../../sources/abilities.js';
import { type KeySource, keyAt, type SourceRange } from '../../sources/source.js';
import {
  type Coverage,
  objectsCoverage,
  rangeCoverage,
  revertCoverage,
} from '../actions/coverage.js';
import type { WritePlan } from '../apply-plan.js';
import { revertWrites } from '../apply-revert.js';
import { planRevert, type RevertOptions, type RevertPlan } from '../revert-plan.js';
import { planState, type StateOptions, type StatePlan } from '../state-plan.js';
import type { WritePolicy } from '../write-policy.js';
import { outdatedStates } from './origin.js';

/*
 * `revert`, `undelete` and `backup restore` into a cluster are ways to say two things: which keys,
 * and in which state. `revert-choice.ts` and `undelete-choice.ts` turn that into a `Recovery`. From
 * there on the commands have everything in common, beginning with the plan that this file makes.
 */

export type Recovery = { readonly source: KeySource } & (
  | /** Keys as they were before some changes. */ ({ readonly kind: 'changes' } & Pick<
      RevertOptions,
      'range' | 'runs' | 'selection' | 'onlyDeletions' | 'isLastChange' | 'merges'
    >)
  | /** The keys of a range at a revision. */ ({
      readonly kind: 'state';
      readonly range: SourceRange;
      readonly revision: number;
    } & Pick<StateOptions, 'objectsIfIn'>)
  | /** Kubernetes objects. Without a revision, each as it was before its last deletion. */ {
      readonly kind: 'objects';
      readonly selection: Selection;
      readonly revision: number | undefined;
    }
);

export interface RecoveryTarget extends WritePolicy {
  /** The cluster that is written to. It is the very source if that is its own history. */
  readonly cluster: KeySource;
  readonly decoding: DecodeOptions;
  readonly apiServer: ApiServer | undefined;
  readonly addsDependencies: boolean;
}

export interface RecoveryPlan extends WritePlan {
  /** The revisions of the source from which keys are taken. */
  readonly states: readonly number[];
  /** The revision of the cluster with which they were compared. */
  readonly revision: number;
  /** Set if the values are from before a gap, although the user has asked for the last ones. */
  readonly outdated?: Shortfall | undefined;
  /**
   * Where Kubernetes' Leases would be, which date the revisions. It is set if the plan has searched
   * for that already, because the search is costly.
   */
  readonly registryPrefix?: string;
  /** Only for changes. */
  readonly revert?: RevertPlan;
  /** Only for a state. */
  readonly state?: StatePlan;
  coverage(): Coverage | Promise<Coverage>;
}

/**
 * Only reads.
 * @param agreedAt the `revision` of the plan that the user has agreed to, if this one replaces it
 * @throws ToolError, RpcError
 */
export async function planRecovery(
  wanted: Recovery,
  target: RecoveryTarget,
  agreedAt?: number,
): Promise<RecoveryPlan> {
  const { source } = wanted;
  const { cluster: into, decoding } = target;
  const nowMillis = nodeClock.wallMillis();
  const objects = { ...target, overwrites: target.overwrites === true, nowMillis };
  switch (wanted.kind) {
    case 'changes': {
      const revert = await planRevert({ ...target, ...wanted, into, agreedAt, nowMillis });
      const bases = [...revert.touched.values()].map(({ changeRanges }) => changeRanges[0].base);
      const states = [...new Set(bases)];
      const isLastDeletion = wanted.onlyDeletions && wanted.isLastChange;
      return {
        ...revertWrites(revert),
        revert,
        registryPrefix: revert.registry ?? DEFAULT_REGISTRY_PREFIX,
        states,
        revision: revert.revision,
        outdated: isLastDeletion ? await outdatedStates(source, states) : undefined,
        coverage: () => revertCoverage(revert),
      };
    }
    case 'state': {
      const from = { source, revision: wanted.revision };
      const plan = await planState({ ...wanted, from, into, objects, decoding });
      const coverage = () => rangeCoverage(from, wanted.range);
      return { ...plan, state: plan, states: [wanted.revision], coverage };
    }
    case 'objects': {
      const { plan, hiddenCount } = await planSelection(wanted, objects, decoding);
      const states = [...new Set([...plan.writes.keys()].map(({ revision }) => revision))];
      const { name } = states[0] === undefined ? source : await sourceAt(source, states[0]);
      await forgetPresentUndecided(wanted.selection, into);
      return {
        source,
        states,
        registryPrefix: plan.now.prefix,
        revision: (await into.revisions()).current,
        shortfalls: hiddenShortfalls(hiddenCount),
        outdated: wanted.revision === undefined ? await outdatedStates(source, states) : undefined,
        write: (writer) => writer.objects({ source: name, plan }),
        coverage: () => objectsCoverage(plan, source),
      };
    }
  }
}

function hiddenShortfalls(count: number): Shortfall[] {
  if (count === 0) return [];
  const text = `the selected objects may own deleted objects that are encrypted (${count})`;
  return [{ kind: 'unread', text, hint: '--encryption-provider-config shows their owners' }];
}

/**
 * The labels of an encrypted object cannot be read, so it is undecided whether a selector matches
 * it. That makes the restore incomplete only if the cluster lacks the object, so this removes the
 * objects that the cluster has from the undecided ones.
 */
async function forgetPresentUndecided({ content }: Selection, cluster: KeySource): Promise<void> {
  for (const key of content?.undecided ?? []) {
    if (await keyAt(cluster, Buffer.from(key))) content?.undecided?.delete(key);
  }
}
