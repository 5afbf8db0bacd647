import type {
  RecipeOptions,
  RecipeStore,
  WatchedEvents,
  WatchedRange,
} from '../../protocol/recipes/store.js';
import { canceledError } from '../errors.js';
import type { ConcurrencyClient } from './session.js';

/** Returns a store for locks and elections that calls the server through a client. */
export function recipeStore({ kv, watch }: ConcurrencyClient): RecipeStore {
  return {
    range: (request, options) => kv.range(request, options),
    deleteRange: (request, options) => kv.deleteRange(request, options),
    txn: (request, options) => kv.txn(request, options),
    watch: (range, options) => updates(watch, range, options),
  };
}

async function* updates(
  client: ConcurrencyClient['watch'],
  range: WatchedRange,
  options: RecipeOptions,
): AsyncGenerator<WatchedEvents> {
  for await (const update of client.watch(range, options)) {
    if (update.error !== undefined) throw update.error;
    yield update;
  }
  if (options.signal?.aborted) throw canceledError();
}
