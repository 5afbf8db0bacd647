import type { ClusterState, MemberState } from './members.js';

/*
 * Decides the steps of `maintain defrag` and `maintain recover-space` from the state of a cluster.
 * Nothing here touches the cluster: the commands show the plan to the user, and `carry-out.ts` runs
 * it.
 */

/** One step of a plan. */
export type Step =
  | {
      readonly action: 'compact';
      readonly revision: number;
      /** Estimated number of bytes that the compaction frees within each member's database. */
      readonly frees: number;
    }
  | {
      readonly action: 'defragment';
      readonly member: string;
      /** Estimated number of bytes by which the database shrinks. */
      readonly frees: number;
    }
  | { readonly action: 'move-leader'; readonly from: string; readonly to: string }
  /** Clears the NOSPACE alarms of all members. */
  | { readonly action: 'disarm'; readonly members: readonly string[] };

/** A database is not defragmented if less than this fraction of it is free. */
const MIN_FREE_TO_RECOVER = 0.01;

/**
 * Returns the defragmentation steps. A member is defragmented if at least the fraction `minFree` (0
 * to 1) of its database is free. The member with the most free space comes first. The leader comes
 * last, after its leadership has been transferred. Learners are left out, because they refuse the
 * request.
 * @param kept the fraction of the used space that remains after a preceding compaction (0 to 1)
 */
export function defragmentationSteps(
  { leader, members }: ClusterState,
  minFree: number,
  kept = 1,
): Step[] {
  const free = ({ bytes, usedBytes }: MemberState): number =>
    Math.max(0, bytes - Math.round(kept * usedBytes));
  const voters = members.filter(({ isLearner }) => !isLearner);
  const wanted = voters
    .filter((member) => free(member) >= minFree * member.bytes)
    .sort((a, b) => Number(a.id === leader) - Number(b.id === leader) || free(b) - free(a));
  const [successor] = [...wanted, ...voters].filter(({ id }) => id !== leader);
  return wanted.flatMap((member): Step[] => {
    const { name } = member;
    const step: Step = { action: 'defragment', member: name, frees: free(member) };
    if (member.id !== leader || successor === undefined) return [step];
    return [{ action: 'move-leader', from: name, to: successor.name }, step];
  });
}

/** A member that a plan does not defragment. */
export interface LeftOut {
  readonly member: string;
  readonly reason: string;
}

/** Returns the members that the steps do not defragment. */
export function leftOut({ members }: ClusterState, steps: readonly Step[]): LeftOut[] {
  const planned = steps.flatMap((step) => (step.action === 'defragment' ? step.member : []));
  return members
    .filter(({ name }) => !planned.includes(name))
    .map(({ name, isLearner }) => ({
      member: name,
      reason: isLearner
        ? 'it is a learner, which refuses to defragment; stop it and run `etcdutl defrag`'
        : 'too little of its database is free',
    }));
}

export interface Recovery {
  readonly steps: readonly Step[];
  /**
   * Whether a database would reach its quota even without old revisions. The steps are then not
   * enough, and the user must delete keys.
   */
  readonly needsDeletion: boolean;
}

/**
 * Returns the steps that reclaim the space of old revisions and clear the NOSPACE alarm.
 * @param usage a database's used bytes, now and after a compaction
 */
export function recoverySteps(
  state: ClusterState,
  usage: {
    readonly compactRevision: number;
    readonly usedBytes: number;
    readonly compactedBytes: number;
  },
): Recovery {
  const { members, full } = state;
  const revision = Math.max(...members.map((member) => member.revision));
  // `usage` was measured on a snapshot. Use a ratio, because the sizes in the snapshot of an
  // etcdkit member differ from the sizes in its live database.
  const kept = Math.min(1, usage.compactedBytes / Math.max(1, usage.usedBytes));
  const used = Math.max(...members.map(({ usedBytes }) => usedBytes));
  const frees = Math.round((1 - kept) * used);
  const steps: Step[] = [];
  if (usage.compactRevision < revision) steps.push({ action: 'compact', revision, frees });
  steps.push(...defragmentationSteps(state, MIN_FREE_TO_RECOVER, kept));
  const needsDeletion = members.some(
    ({ usedBytes, quotaBytes }) => quotaBytes > 0 && kept * usedBytes >= quotaBytes,
  );
  // Do not disarm if the keys alone fill the database: the next write would raise the alarm again.
  if (full.length > 0 && !needsDeletion) steps.push({ action: 'disarm', members: full });
  return { steps, needsDeletion };
}
