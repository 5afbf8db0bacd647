/** Types of changes to a member, with their numbers in the protocol. */
export const ConfChangeType = {
  AddNode: 0,
  RemoveNode: 1,
  UpdateNode: 2,
  AddLearnerNode: 3,
} as const;
export type ConfChangeType = (typeof ConfChangeType)[keyof typeof ConfChangeType];

/** Whether a change uses a joint configuration, and how the cluster leaves that configuration. */
export const ConfChangeTransition = { Auto: 0, JointImplicit: 1, JointExplicit: 2 } as const;
export type ConfChangeTransition = (typeof ConfChangeTransition)[keyof typeof ConfChangeTransition];

/** A change to one member. With `nodeId` 0 it has no effect. */
export interface ConfChangeSingle {
  readonly type: ConfChangeType;
  readonly nodeId: bigint;
}

/** The old format, with a single change. Stored in an EntryConfChange. */
export interface ConfChange extends ConfChangeSingle {
  /** Id under which the proposer waits for the result. */
  readonly id: bigint;
  readonly context: Buffer;
}

/**
 * The new format, with any number of changes. Stored in an EntryConfChangeV2. An empty list of
 * changes with the transition Auto means "leave the joint configuration".
 *
 * etcd's server panics on entries of this type, so never propose one in a cluster with a real etcd
 * member.
 */
export interface ConfChangeV2 {
  readonly transition: ConfChangeTransition;
  readonly changes: readonly ConfChangeSingle[];
  readonly context: Buffer;
}

export type AnyConfChange = ConfChange | ConfChangeV2;

export function isConfChangeV2(change: AnyConfChange): change is ConfChangeV2 {
  return 'changes' in change;
}

/** Converts a change in either format to a ConfChangeV2. */
export function asConfChangeV2(change: AnyConfChange): ConfChangeV2 {
  if (isConfChangeV2(change)) return change;
  return {
    transition: ConfChangeTransition.Auto,
    changes: [{ type: change.type, nodeId: change.nodeId }],
    context: change.context,
  };
}

/**
 * Returns undefined if the change does not need a joint configuration. Otherwise `autoLeave` tells
 * whether the leader leaves the joint configuration automatically.
 */
export function entersJoint(change: ConfChangeV2): { autoLeave: boolean } | undefined {
  if (change.transition === ConfChangeTransition.Auto && change.changes.length <= 1) {
    return undefined;
  }
  return { autoLeave: change.transition !== ConfChangeTransition.JointExplicit };
}

/** Whether the change leaves a joint configuration. The context is irrelevant. */
export function leavesJoint(change: ConfChangeV2): boolean {
  return change.transition === ConfChangeTransition.Auto && change.changes.length === 0;
}

const TYPE_NAMES = Object.keys(ConfChangeType);
const TRANSITION_NAMES = Object.keys(ConfChangeTransition);

/** Formats a change as in the log messages of etcd's Raft library. */
export function confChangeText(change: ConfChangeV2): string {
  let text = `transition:ConfChangeTransition${TRANSITION_NAMES[change.transition]}`;
  for (const { type, nodeId } of change.changes) {
    text += ` changes:{type:ConfChange${TYPE_NAMES[type]} node_id:${nodeId}}`;
  }
  if (change.context.length > 0) {
    text += ` context:${JSON.stringify(change.context.toString('latin1'))}`;
  }
  return text;
}
