import { ListClientsRequest, ListClientsResponse } from './gen/etcdkitpb/clients.js';
import { unary } from './rpc-definition.js';

/** The methods of etcdkitpb.Clients. etcd does not have them. */
export const CLIENTS_METHODS = {
  list: unary('/etcdkitpb.Clients/ListClients', ListClientsRequest, ListClientsResponse),
} as const;
