import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { LeaseLock } from '../../protocol/recipes/lock.js';
import type { LocalCalls } from './local-calls.js';
import { contendingLease, recipeMethod } from './recipe-method.js';

/** The service v3lockpb.Lock. If a waiting call is cancelled, its key is deleted. */
export function lockService(calls: LocalCalls): RpcMethod[] {
  const { lock: definitions } = SERVICES;
  return [
    recipeMethod(definitions.lock, async ({ name, lease }, context) => {
      const contender = await contendingLease(calls, lease, context);
      const lock = new LeaseLock(calls.recipeStore(context), contender, name);
      await lock.acquire({ signal: context.signal });
      return { header: lock.header, key: lock.key };
    }),
    recipeMethod(definitions.unlock, async ({ key }, context) => {
      const { header } = await calls.recipeStore(context).deleteRange({ key });
      return { header };
    }),
  ];
}
