import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { CLIENTS_METHODS } from '../../protocol/proto/clients-methods.js';
import type { ClientUsage } from '../../protocol/proto/gen/etcdkitpb/clients.js';
import { unaryMethod } from '../services/methods.js';
import type { Limits, LimitsParts } from './enforce-limits.js';

/** Maximum number of clients in one response. */
const PAGE_CLIENTS = 1000;

/** The method that lists the clients. It needs no leader, and no rule limits it. */
export function clientListMethod(parts: LimitsParts, limits: Limits | undefined): RpcMethod {
  const { member, clients, callers } = parts;
  return unaryMethod(CLIENTS_METHODS.list, async ({ afterId }, context) => {
    await callers.admin(context);
    const page: ClientUsage[] = [];
    let more = false;
    for (const account of clients) {
      if (account.id <= afterId || account === context.account) continue;
      more = page.length === PAGE_CLIENTS;
      if (more) break;
      page.push(usageOf(account));
    }
    return {
      clients: page,
      more,
      clockMillis: Math.round(member.clock.monotonicMillis()),
      ...(limits?.status() ?? { limitsFile: '', limitsError: '', rules: [] }),
    };
  });
}

function usageOf(account: ClientAccount): ClientUsage {
  const { id, address, user, requests, openRequests, movedBytes, watchers, refusals } = account;
  return {
    id,
    address,
    user,
    certificate: account.commonName ?? '',
    requests,
    openRequests,
    movedBytes,
    busyMicros: Math.round(1000 * account.busyMillis),
    watchers,
    heldBytes: Math.max(0, Math.round(account.heldBytes)),
    refusals,
  };
}
