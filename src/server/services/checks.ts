import { isUtf8 } from 'node:buffer';
import type { LocalMember } from '../../member/local-member.js';
import { metadataValue } from '../../protocol/grpc/metadata-value.js';
import type { RpcCheck } from '../../protocol/grpc/rpc-observer.js';
import type { CallContext, RpcMethod, ServerStream } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';

const NON_ASCII = /[^\0-\x7f]/;

const hasValidVersion = metadataValue((metadata) => {
  const version = metadata.get('client-api-version');
  if (version === undefined || !NON_ASCII.test(version)) return true;
  return isUtf8(Buffer.from(version, 'latin1'));
});

/** Refuses a call whose `client-api-version` is not valid UTF-8. */
export const clientVersionCheck: RpcCheck = ({ metadata }) => {
  if (!hasValidVersion(metadata)) throw etcdError('InvalidClientAPIVersion');
};

const wantsLeader = metadataValue((metadata) => metadata.get('hasleader') === 'true');

/** Whether the client requires a member that has a leader (metadata `hasleader`). */
export function requiresLeader({ metadata }: CallContext): boolean {
  return wantsLeader(metadata);
}

/** Refuses a call that requires a leader if the member has no leader. */
export function requireLeaderCheck(member: Pick<LocalMember, 'leaderId'>): RpcCheck {
  return (context) => {
    if (requiresLeader(context) && member.leaderId === 0n) throw etcdError('NoLeader');
  };
}

/** Methods that keep a client and its leases alive. They are served whatever the client holds. */
export const VITAL_METHODS: ReadonlySet<string> = new Set([
  SERVICES.lease.leaseKeepAlive.path,
  SERVICES.maintenance.status.path,
  ...Object.values(SERVICES.health).map(({ path }) => path),
]);

/** Refuses a call if the requests in progress exceed their client's share of the memory. */
export const memoryShareCheck: RpcCheck = (context) => {
  const { account } = context;
  if (account === undefined || account.hasRoomForRequests) return;
  if (VITAL_METHODS.has(context.method)) return;
  account.refusals++;
  throw etcdError('RequestTooManyRequests');
};

/**
 * Wraps methods so that the checks run first. Used if there is an audit log, because that log must
 * also contain the calls that a check refuses.
 */
export function guardedMethods(
  methods: readonly RpcMethod[],
  checks: readonly RpcCheck[],
): RpcMethod[] {
  return methods.map((method): RpcMethod => {
    if (method.kind !== 'unary') {
      const serve = method.handle;
      return {
        path: method.path,
        kind: method.kind,
        handle(stream: ServerStream) {
          for (const check of checks) check(stream.context);
          serve(stream);
        },
      };
    }
    const answer = method.handle;
    return {
      path: method.path,
      kind: method.kind,
      handle(request, context) {
        for (const check of checks) check(context);
        return answer(request, context);
      },
    };
  });
}
