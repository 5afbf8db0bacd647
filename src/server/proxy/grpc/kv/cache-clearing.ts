import type { RpcMethod } from '../../../../protocol/grpc/transport.js';
import { AUTH_READS } from '../../../../protocol/proto/read-requests.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import type { RangeCache } from './range-cache.js';

const { auth, election, lease, lock } = SERVICES;

const READ_ONLY: ReadonlySet<unknown> = new Set(AUTH_READS);

/** The methods that change permissions, or write keys that the proxy does not know. */
const CLEARING: ReadonlySet<string> = new Set(
  [
    ...Object.values(auth).filter((method) => !READ_ONLY.has(method)),
    lease.leaseRevoke,
    lock.lock,
    lock.unlock,
    election.campaign,
    election.proclaim,
    election.resign,
  ].map(({ path }) => path),
);

/** Makes a method empty the cache if it may change the answer to any cached read. */
export function clearingCache(method: RpcMethod, cache: RangeCache): RpcMethod {
  if (method.kind !== 'unary' || !CLEARING.has(method.path)) return method;
  return {
    ...method,
    async handle(request, context) {
      try {
        return await method.handle(request, context);
      } finally {
        cache.clear();
      }
    },
  };
}
