import type { FollowStore } from '../../member/follow/follow-store.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { notCopied } from './follow-errors.js';

const { auth, health, maintenance } = SERVICES;

/** The status says why there is no copy, and a client with a password logs in before it asks. */
const ALWAYS_SERVED: ReadonlySet<string> = new Set(
  [maintenance.status, auth.authenticate, health.check, health.watch].map(({ path }) => path),
);

/** Makes methods refuse their calls until it is known which users the source has, if any. */
export function guardUntilUsers(
  methods: readonly RpcMethod[],
  following: FollowStore,
): RpcMethod[] {
  const requireUsers = (): void => {
    if (!following.hasUsers) throw notCopied();
  };
  return methods.map((method): RpcMethod => {
    if (ALWAYS_SERVED.has(method.path)) return method;
    if (method.kind === 'unary') {
      const handle: typeof method.handle = (request, context) => {
        requireUsers();
        return method.handle(request, context);
      };
      return { ...method, handle };
    }
    const handle: typeof method.handle = (stream) => {
      requireUsers();
      method.handle(stream);
    };
    return { ...method, handle };
  });
}
