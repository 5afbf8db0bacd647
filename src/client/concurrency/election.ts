import { LeaseElection } from '../../protocol/recipes/election.js';
import * as leader from '../../protocol/recipes/leader.js';
import type { RecipeOptions } from '../../protocol/recipes/store.js';
import { RollbackError } from '../errors.js';
import { type BytesInput, bytesOf } from '../request-fields.js';
import { recipeStore } from './recipe-store.js';
import type { ConcurrencyClient, Session } from './session.js';

export { CANDIDACY_LOST } from '../../protocol/recipes/election.js';
export { ElectionError, type ObservedLeader } from '../../protocol/recipes/leader.js';

/** An election in which sessions compete (etcd: client/v3/concurrency/election.go). */
export class Election extends LeaseElection {
  readonly session: Session;

  constructor(session: Session, name: BytesInput) {
    super(recipeStore(session.client), session.lease, bytesOf(name));
    this.session = session;
  }

  override campaign(value: BytesInput, options?: RecipeOptions): Promise<void> {
    return super.campaign(bytesOf(value), options);
  }

  override proclaim(value: BytesInput, options?: RecipeOptions): Promise<void> {
    return super.proclaim(bytesOf(value), options);
  }
}

/**
 * Returns the key of the current leader.
 * @throws ElectionError `election: no leader`
 */
export function currentLeader(
  client: ConcurrencyClient,
  name: BytesInput,
  options?: RecipeOptions,
): Promise<leader.ObservedLeader> {
  return leader.currentLeader(recipeStore(client), bytesOf(name), options);
}

/**
 * Yields the current leader, then each later leader and each value that a leader proclaims. Ends
 * when a watch fails or `options.signal` is aborted. If the cluster is restored or replaced, it
 * starts again with the leader there.
 */
export async function* observeLeaders(
  client: ConcurrencyClient,
  name: BytesInput,
  options?: RecipeOptions,
): AsyncGenerator<leader.ObservedLeader> {
  for (;;) {
    try {
      return yield* leader.observeLeaders(recipeStore(client), bytesOf(name), options);
    } catch (error) {
      if (!(error instanceof RollbackError)) throw error;
    }
  }
}
