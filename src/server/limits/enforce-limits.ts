import { FROM_KEY } from '../../base/key-range.js';
import type { MetricRegistry } from '../../base/metrics/registry.js';
import type { LocalMember } from '../../member/local-member.js';
import type { WatcherQuota } from '../../member/watch/watch-stream.js';
import type { Clients } from '../../protocol/grpc/clients/clients.js';
import type { CallContext, RpcMethod } from '../../protocol/grpc/transport.js';
import type { ListClientsResponse } from '../../protocol/proto/gen/etcdkitpb/clients.js';
import { addLimitMetrics } from '../metrics/client-metrics.js';
import type { Callers } from '../services/callers.js';
import { LimitedMethods } from './limited-methods.js';
import { Limiter } from './limiter.js';
import type { LimitsFile } from './limits-file.js';

export interface LimitsParts {
  readonly member: LocalMember;
  readonly clients: Clients;
  readonly callers: Callers;
  readonly registry: MetricRegistry;
}

/** The limits that are in force on a member. */
export interface Limits {
  readonly wrap: (methods: readonly RpcMethod[]) => RpcMethod[];
  readonly watcherQuota: (context: CallContext) => WatcherQuota;
  readonly status: () => Pick<ListClientsResponse, 'limitsFile' | 'limitsError' | 'rules'>;
}

/** Applies the rules of a file, and those of its later versions, to the clients of a member. */
export function enforceLimits(file: LimitsFile, parts: LimitsParts): Limits {
  const { member, clients, callers, registry } = parts;
  const limiter = new Limiter({
    clock: member.clock,
    clients,
    countKeys({ start, end }) {
      const { reader } = member.store;
      return reader.count(start, end ?? FROM_KEY, reader.revision);
    },
  });
  limiter.setRules(file.rules);
  file.onRead = (hasChanged) => {
    if (hasChanged) limiter.setRules(file.rules);
    limiter.sweep();
  };
  clients.onOpen = (account) => limiter.connected(account);
  const methods = new LimitedMethods(limiter, callers, member.clock);
  const limits: Limits = {
    wrap: (all) => methods.wrap(all),
    watcherQuota: (context) => methods.watcherQuota(context),
    status: () => ({
      limitsFile: file.path,
      limitsError: file.error ?? '',
      rules: limiter.rules.map(({ settings: { name, onlyCounts }, matched, delayed, refused }) => {
        return { name, onlyCounts, matched, delayed, refused };
      }),
    }),
  };
  addLimitMetrics(registry, limits.status);
  return limits;
}
