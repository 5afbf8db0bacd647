import { encodeConfChange } from './confchange/codec.js';
import { ConfChangeType } from './confchange/conf-change.js';
import type { RaftCore } from './core.js';
import { RaftInvariantError } from './errors.js';
import { applyConfChange } from './membership.js';
import { NONE } from './types.js';

/** The term of the entries that add the first members. It never has a leader. */
export const BOOTSTRAP_TERM = 1;

/** An initial member of a cluster. The application defines the contents of `context`. */
export interface BootstrapPeer {
  readonly id: bigint;
  readonly context: Buffer;
}

/**
 * Creates the first log entries of a new cluster. They add the members, have term 1, and count as
 * committed (raft: bootstrap.go). Every initial member must create identical entries, so `peers`
 * must be in ascending order of their ids.
 */
export function bootstrap(core: RaftCore, peers: readonly BootstrapPeer[]): void {
  if (peers.length === 0) throw new RaftInvariantError('must provide at least one peer');
  if (core.log.lastIndex() !== 0) {
    throw new RaftInvariantError("can't bootstrap a nonempty Storage");
  }
  core.becomeFollower(BOOTSTRAP_TERM, NONE);
  const changes = peers.map(({ id, context }) => ({
    id: 0n,
    type: ConfChangeType.AddNode,
    nodeId: id,
    context,
  }));
  core.log.append(
    changes.map((change, position) => {
      const { type, data } = encodeConfChange(change);
      return { type, term: BOOTSTRAP_TERM, index: position + 1, data };
    }),
  );
  core.log.committed = peers.length;
  // The changes are applied here, so that an election is possible immediately. They are applied
  // again when the caller receives the entries, which has no further effect.
  for (const change of changes) applyConfChange(core, change);
}
