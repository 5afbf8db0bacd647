import type { ConfState as WireConfState } from '../protocol/proto/gen/raftpb/raft.js';

/** Raft's cluster membership as stored in files; see the message ConfState in raftpb. */
export interface ConfState {
  readonly voters: readonly bigint[];
  readonly learners: readonly bigint[];
  readonly votersOutgoing: readonly bigint[];
  readonly learnersNext: readonly bigint[];
  readonly autoLeave: boolean;
}

/**
 * Converts to the wire type. The optional field auto_leave is always present, even if it is false,
 * as in every ConfState that Raft returns.
 */
export function confStateToWire(state: ConfState): WireConfState {
  return {
    voters: [...state.voters],
    learners: [...state.learners],
    votersOutgoing: [...state.votersOutgoing],
    learnersNext: [...state.learnersNext],
    autoLeave: state.autoLeave,
  };
}

export function confStateFromWire(state: WireConfState): ConfState {
  return { ...state, autoLeave: state.autoLeave ?? false };
}
