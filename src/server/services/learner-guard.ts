import type { LocalMember } from '../../member/local-member.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { RangeRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';

/** Methods that a learner always serves. */
const SERVED: ReadonlySet<string> = new Set([
  SERVICES.maintenance.status.path,
  SERVICES.maintenance.snapshot.path,
]);

/**
 * Wraps methods so that a learner refuses all of them except status, snapshots and serializable
 * ranges.
 */
export function guardLearner(
  methods: readonly RpcMethod[],
  member: Pick<LocalMember, 'isLearner'>,
): RpcMethod[] {
  const refuse = (): void => {
    if (member.isLearner) throw etcdError('NotSupportedForLearner');
  };
  return methods.map((method): RpcMethod => {
    if (SERVED.has(method.path)) return method;
    if (method.kind !== 'unary') {
      const serve = method.handle;
      return {
        path: method.path,
        kind: method.kind,
        handle(stream) {
          refuse();
          serve(stream);
        },
      };
    }
    const answer = method.handle;
    const isRange = method.path === SERVICES.kv.range.path;
    return {
      path: method.path,
      kind: method.kind,
      handle(request, context) {
        if (!isRange || (member.isLearner && !isSerializable(request))) refuse();
        return answer(request, context);
      },
    };
  });
}

/**
 * Whether a range request is serializable. Also returns true for a malformed request, which the
 * service refuses later.
 */
function isSerializable(request: Buffer): boolean {
  try {
    return RangeRequest.decode(request).serializable;
  } catch {
    return true;
  }
}
