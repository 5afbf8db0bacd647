import {
  DeleteAtSourceRequest,
  DeleteAtSourceResponse,
  PromoteRequest,
  PromoteResponse,
} from './gen/etcdkitpb/follow.js';
import { unary } from './rpc-definition.js';

/** The methods of etcdkitpb.Follow. Only members that run with `--follow` have them. */
export const FOLLOW_METHODS = {
  promote: unary('/etcdkitpb.Follow/Promote', PromoteRequest, PromoteResponse),
  deleteAtSource: unary(
    '/etcdkitpb.Follow/DeleteAtSource',
    DeleteAtSourceRequest,
    DeleteAtSourceResponse,
  ),
} as const;

/** Longest time that a promotion may look for other writers. Members remember only so many writes. */
export const MAX_QUIET_MILLIS = 30_000;
