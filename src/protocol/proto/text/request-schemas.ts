import { messageSchema } from './message-schema.js';

/* Schemas of the records and entries in the logs of all releases since 3.4. */

export const RANGE = messageSchema('etcdserverpb.RangeRequest');
export const PUT = messageSchema('etcdserverpb.PutRequest');
export const DELETE_RANGE = messageSchema('etcdserverpb.DeleteRangeRequest');
export const TXN = messageSchema('etcdserverpb.TxnRequest');

/** A request to the store of etcd's v2 API. Logs of 3.4 and 3.5 contain such requests. */
export const V2_REQUEST = messageSchema('etcdserverpb.Request');

/** The content of every normal entry that is not a v2 request. */
export const INTERNAL_RAFT_REQUEST = messageSchema('etcdserverpb.InternalRaftRequest', ['header']);

export const CONF_CHANGE = messageSchema('raftpb.ConfChange');
export const ENTRY = messageSchema('raftpb.Entry', ['Term', 'Index']);
export const HARD_STATE = messageSchema('raftpb.HardState');
export const METADATA = messageSchema('etcdserverpb.Metadata');
export const SNAPSHOT = messageSchema('walpb.Snapshot');
