import { CLIENTS_METHODS } from '../protocol/proto/clients-methods.js';
import { GrpcCode, RpcError } from '../protocol/proto/errors.js';
import type { ClientUsage, ListClientsResponse } from '../protocol/proto/gen/etcdkitpb/clients.js';
import type { CallOptions } from './caller.js';
import type { Client } from './client.js';

/** The clients of a member at one moment. */
export type ClientList = Omit<ListClientsResponse, 'more'>;

/** One connection, with its rates between two lists. */
export interface ClientLoad extends ClientUsage {
  readonly requestsPerSecond: number;
  readonly bytesPerSecond: number;
  /** The fraction of the member's time that the client took. */
  readonly timeShare: number;
}

/** The server is etcd, a proxy, or an older etcdkit. */
export class NoClientListError extends Error {
  override readonly name = 'NoClientListError';

  constructor(options: ErrorOptions) {
    super('this server has no list of clients; only members that run etcdkit have one', options);
  }
}

/**
 * Reads all pages of the list of clients.
 * @param client connected to one member
 * @throws NoClientListError
 */
export async function readClientList(
  client: Pick<Client, 'call'>,
  callOptions: () => CallOptions,
): Promise<ClientList> {
  const pageAfter = (afterId: number) =>
    client
      .call(CLIENTS_METHODS.list, { afterId }, { ...callOptions(), expected: 'any' })
      .catch((cause: unknown) => {
        const isUnknown = cause instanceof RpcError && cause.code === GrpcCode.Unimplemented;
        throw isUnknown ? new NoClientListError({ cause }) : cause;
      });
  const { more, ...list } = await pageAfter(0);
  for (let hasMore = more; hasMore;) {
    const page = await pageAfter(list.clients.at(-1)?.id ?? 0);
    list.clients.push(...page.clients);
    hasMore = page.more && page.clients.length > 0;
  }
  return list;
}

/** Returns the clients of the later list, those that took the most time first. */
export function loadsBetween(before: ClientList, after: ClientList): ClientLoad[] {
  const seconds = (after.clockMillis - before.clockMillis) / 1000;
  // After a restart of the member, the same id stands for another connection.
  const earlier = new Map(before.clients.map((each) => [`${each.id} ${each.address}`, each]));
  const loads = after.clients.map((usage): ClientLoad => {
    const old = earlier.get(`${usage.id} ${usage.address}`);
    const rate = (field: 'requests' | 'movedBytes' | 'busyMicros'): number =>
      seconds > 0 ? Math.max(0, usage[field] - (old?.[field] ?? 0)) / seconds : 0;
    return {
      ...usage,
      requestsPerSecond: rate('requests'),
      bytesPerSecond: rate('movedBytes'),
      timeShare: rate('busyMicros') / 1e6,
    };
  });
  return loads.sort((a, b) => b.timeShare - a.timeShare || b.busyMicros - a.busyMicros);
}
