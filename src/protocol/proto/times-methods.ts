import { ListTimesRequest, ListTimesResponse } from './gen/etcdkitpb/times.js';
import { unary } from './rpc-definition.js';

/** The methods of etcdkitpb.Times. etcd does not have them. */
export const TIMES_METHODS = {
  list: unary('/etcdkitpb.Times/ListTimes', ListTimesRequest, ListTimesResponse),
} as const;
