import type { RpcMethod } from '../../grpc/transport.js';
import { SERVICES } from '../../proto/services.js';
import type { Upstream } from '../cluster/upstream.js';
import { forwardedMethods } from './forwarding.js';
import type { RangeCache } from './kv/range-cache.js';

const { auth } = SERVICES;

/** The methods that do not change who may read what. */
const READ_ONLY: ReadonlySet<string> = new Set(
  [
    auth.authStatus,
    auth.authenticate,
    auth.userGet,
    auth.userList,
    auth.roleGet,
    auth.roleList,
  ].map(({ path }) => path),
);

/**
 * The proxy's etcdserverpb.Auth service. A change of users or permissions empties the cache,
 * because some clients may have lost the permission to read the cached keys.
 */
export function authService(upstream: Upstream, cache: RangeCache): RpcMethod[] {
  return forwardedMethods(upstream, Object.values(auth)).map((method) => {
    if (method.kind !== 'unary' || READ_ONLY.has(method.path)) return method;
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
  });
}
