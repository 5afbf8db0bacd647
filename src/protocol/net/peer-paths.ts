/** HTTP paths on which members serve requests from their peers. */
export const PEER_PATHS = {
  members: '/members',
  /** The learner's id in decimal is appended to this path. */
  promote: '/members/promote/',
  version: '/version',
  leases: '/leases',
  leasesInternal: '/leases/internal',
  downgradeEnabled: '/downgrade/enabled',
  hashKeyValues: '/members/hashkv',
  /** Only etcdkit has it. The query is `after=REVISION`. */
  revisionTimes: '/etcdkit/times',
} as const;

/** Header with the cluster id of a request or response, in hexadecimal without padding. */
export const CLUSTER_ID_HEADER = 'X-Etcd-Cluster-ID';

/** Header with the id of the sender's history. etcd ignores it. */
export const HISTORY_HEADER = 'X-Etcdkit-History';

/** Where a member posts that header alone. Only etcdkit has this path. */
export const HISTORY_PATH = '/raft/etcdkit/history';

/** Error texts in response bodies. Members identify an error by its text. */
export const PEER_TEXTS = {
  leaseTimeout: 'waiting for node to catch up its applied index has timed out',
  leaseNotFound: 'lease not found',
  notPrimaryLessor: 'not a primary lessor',
  compacted: 'mvcc: required revision has been compacted',
  futureRevision: 'mvcc: required revision is a future revision',
  clusterIdMismatch: 'cluster ID mismatch',
  memberNotFound: 'membership: ID not found',
  memberNotLearner: 'membership: can only promote a learner member',
  learnerNotReady: 'etcdserver: can only promote a learner member which is in sync with leader',
} as const;

/** Where snapshots are posted. The second path names the format of the data directory. */
export const SNAPSHOT_PATHS = {
  bbolt: '/raft/snapshot',
  lmdb: '/raft/etcdkit/snapshot/2',
} as const;

/** Header of the answer with a hash: a digest of the users, leases and alarms. etcd ignores it. */
export const BESIDE_KEYS_HEADER = 'X-Etcdkit-Beside-Keys';
