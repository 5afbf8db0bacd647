import { boolFlag, secretFlag, valueFlag } from '../../base/flags/declaration.js';
import { INT64, oneOf, someOf, UINT32, UINT64, UNIQUE_LIST, URLS } from './value-types.js';

const DISCOVERY = 'discovery-config.client';
const LOCAL_PEER = 'http://localhost:2380';
const LOCAL_CLIENT = 'http://localhost:2379';

export const MEMBER = {
  name: valueFlag('string', 'default', 'Name of this member, unique in the cluster.', {
    field: 'name',
    since: '2',
  }),
  'data-dir': valueFlag('string', '', 'Data directory; empty: the member name followed by .etcd.', {
    since: '2',
  }),
  'wal-dir': valueFlag('string', '', 'Dedicated WAL directory.', { since: '2' }),
  'snapshot-count': valueFlag(UINT64, '10000', 'Applied entries between snapshots on disk.', {
    since: '2',
  }),
  'snapshot-catchup-entries': valueFlag(
    UINT64,
    '5000',
    'Entries kept for slow followers after the Raft log is compacted.',
    { since: '3.6' },
  ),
  'heartbeat-interval': valueFlag('uint', '100', 'Heartbeat interval in milliseconds.', {
    field: 'heartbeatMillis',
    since: '2',
  }),
  'election-timeout': valueFlag('uint', '1000', 'Election timeout in milliseconds.', {
    field: 'electionMillis',
    since: '2',
  }),
  'initial-election-tick-advance': boolFlag(
    'Shorten the wait before the first election after startup.',
    { defaultOn: true, field: 'initialElectionTickAdvance', since: '3.4,3.3.4,3.2.19,3.1.14' },
  ),
  'listen-peer-urls': valueFlag(
    URLS,
    LOCAL_PEER,
    'URLs on which this member accepts other members.',
    { since: '2' },
  ),
  'listen-client-urls': valueFlag(
    URLS,
    LOCAL_CLIENT,
    'URLs on which this member accepts clients.',
    { since: '2' },
  ),
  'listen-client-http-urls': valueFlag(
    URLS,
    '',
    'URLs that serve only HTTP; the other client URLs then serve only gRPC.',
    { since: '3.6,3.5.8,3.4.25' },
  ),
  'listen-metrics-urls': valueFlag(
    URLS,
    '',
    'Additional URLs that serve only metrics and health.',
    { since: '3.3' },
  ),
  'max-snapshots': valueFlag('uint', '5', 'Snapshot files to keep, 0 for all. Deprecated.', {
    field: 'maxSnapshotFiles',
    since: '2',
  }),
  'max-wals': valueFlag('uint', '5', 'WAL files to retain, 0 for all.', {
    field: 'maxWalFiles',
    since: '2',
  }),
  'quota-backend-bytes': valueFlag(
    INT64,
    '0',
    'Database size that raises the space alarm; 0: 2 GiB, below 0: none.',
    { field: 'quotaBackendBytes', since: '3.0' },
  ),
  'backend-bbolt-freelist-type': valueFlag('string', '', 'Has no effect.', { since: '3.5' }),
  'backend-batch-interval': valueFlag(
    'duration',
    '0s',
    'Longest time between backend commits; 0: 100ms.',
    { since: '3.4' },
  ),
  'backend-batch-limit': valueFlag(
    'int',
    '0',
    'Maximum number of operations between backend commits; 0: 10000.',
    { since: '3.4' },
  ),
  'max-txn-ops': valueFlag('uint', '128', 'Operations that one branch of a transaction may have.', {
    field: 'maxTxnOps',
    since: '3.3',
  }),
  'max-request-bytes': valueFlag('uint', '1572864', 'Largest request in bytes.', {
    field: 'maxRequestBytes',
    since: '3.3,3.2.10',
  }),
  'max-concurrent-streams': valueFlag(
    UINT32,
    '4294967295',
    'Calls and streams that one connection may have open.',
    { field: 'maxConcurrentStreams', since: '3.6,3.5.5,3.4.20' },
  ),
  'grpc-keepalive-min-time': valueFlag(
    'duration',
    '5s',
    'Shortest allowed interval between the pings of a client.',
    { since: '3.3,3.2.10' },
  ),
  'grpc-keepalive-interval': valueFlag(
    'duration',
    '2h0m0s',
    'Interval between pings to a client; 0: no pings.',
    { since: '3.3,3.2.10' },
  ),
  'grpc-keepalive-timeout': valueFlag(
    'duration',
    '20s',
    'Time in which a client must answer a ping; 0: no pings.',
    { since: '3.3,3.2.10' },
  ),
  threads: valueFlag('uint', '0', 'Threads for client connections; 0: none.'),
  'grpc-transport': valueFlag(
    oneOf('builtin', 'grpc-js'),
    'builtin',
    'Code that serves gRPC to clients: builtin, or the slower library grpc-js.',
  ),
  'socket-reuse-port': boolFlag('Set SO_REUSEPORT on listeners.', {
    field: 'socketReusePort',
    since: '3.5',
    yaml: 'socket-options.reuse-port',
  }),
  'socket-reuse-address': boolFlag('Has no effect: SO_REUSEADDR is always set.', {
    since: '3.5',
    yaml: 'socket-options.reuse-address',
  }),
  'raft-read-timeout': valueFlag('duration', '5s', 'Read timeout of peer connections.', {
    since: '3.5',
    yaml: false,
  }),
  'raft-write-timeout': valueFlag('duration', '5s', 'Write timeout of peer connections.', {
    since: '3.5',
    yaml: false,
  }),
  'memory-mlock': boolFlag('Lock backend pages in memory.', { field: 'memoryMlock', since: '3.6' }),
};

export const CLUSTERING = {
  'initial-advertise-peer-urls': valueFlag(
    URLS,
    LOCAL_PEER,
    'URLs at which the other members reach this one.',
    { since: '2' },
  ),
  'advertise-client-urls': valueFlag(
    URLS,
    LOCAL_CLIENT,
    'URLs at which clients reach this member.',
    { since: '2' },
  ),
  'initial-cluster': valueFlag(
    'string',
    `default=${LOCAL_PEER}`,
    'Members at bootstrap: name=url,name=url.',
    { since: '2' },
  ),
  'initial-cluster-state': valueFlag(
    oneOf('new', 'existing'),
    'new',
    'Start a new cluster or join an existing one.',
    { since: '2' },
  ),
  'initial-cluster-token': valueFlag(
    'string',
    'etcd-cluster',
    'Text that is hashed into the ids of members; unique for each cluster.',
    { field: 'initialClusterToken', since: '2' },
  ),
  'strict-reconfig-check': boolFlag('Reject member changes that would lose quorum.', {
    defaultOn: true,
    field: 'strictReconfigCheck',
    since: '2',
  }),
  'pre-vote': boolFlag('Check that an election can be won before starting it.', {
    defaultOn: true,
    field: 'preVote',
    since: '3.4',
  }),
  'discovery-token': valueFlag('string', '', 'Token of the new cluster at the discovery service.', {
    since: '3.6',
    yaml: 'discovery-config.token',
  }),
  'discovery-endpoints': valueFlag(UNIQUE_LIST, '', 'Endpoints of the discovery service.', {
    since: '3.6',
    yaml: `${DISCOVERY}.endpoints`,
  }),
  'discovery-dial-timeout': valueFlag('duration', '2s', 'Dial timeout of discovery.', {
    since: '3.6',
    yaml: `${DISCOVERY}.dial-timeout`,
  }),
  'discovery-request-timeout': valueFlag('duration', '5s', 'Request timeout of discovery.', {
    since: '3.6',
    yaml: `${DISCOVERY}.request-timeout`,
  }),
  'discovery-keepalive-time': valueFlag(
    'duration',
    '2s',
    'Interval between pings on discovery connections.',
    { since: '3.6', yaml: `${DISCOVERY}.keepalive-time` },
  ),
  'discovery-keepalive-timeout': valueFlag(
    'duration',
    '6s',
    'Ping timeout of discovery connections.',
    { since: '3.6', yaml: `${DISCOVERY}.keepalive-timeout` },
  ),
  'discovery-insecure-transport': boolFlag('Connect to the discovery service without TLS.', {
    defaultOn: true,
    since: '3.6',
    yaml: `${DISCOVERY}.secure.insecure-transport`,
  }),
  'discovery-insecure-skip-tls-verify': boolFlag(
    'Do not verify the certificate of the discovery service.',
    { since: '3.6', yaml: `${DISCOVERY}.secure.insecure-skip-tls-verify` },
  ),
  'discovery-cert': valueFlag('string', '', 'Client certificate for the discovery service.', {
    since: '3.6',
    yaml: `${DISCOVERY}.secure.cert`,
  }),
  'discovery-key': valueFlag('string', '', 'Key of --discovery-cert.', {
    since: '3.6',
    yaml: `${DISCOVERY}.secure.key`,
  }),
  'discovery-cacert': valueFlag('string', '', 'Trusted CAs of the discovery service.', {
    since: '3.6',
    yaml: `${DISCOVERY}.secure.cacert`,
  }),
  'discovery-user': secretFlag('login', 'User name at the discovery service.', {
    since: '3.6',
    yaml: `${DISCOVERY}.auth.username`,
  }),
  'discovery-password': secretFlag('all', 'Password of the discovery user.', {
    since: '3.6',
    yaml: `${DISCOVERY}.auth.password`,
  }),
  'discovery-srv': valueFlag('string', '', 'DNS domain whose SRV records list the members.', {
    since: '2',
  }),
  'discovery-srv-name': valueFlag('string', '', 'Suffix of the SRV service name.', {
    since: '3.4',
  }),
  'discovery-fallback': valueFlag(
    oneOf('exit', 'proxy'),
    'exit',
    'Has no effect: the server exits when discovery fails.',
    { since: '2', yaml: false },
  ),
  'max-learners': valueFlag('int', '1', 'Maximum number of learners in the cluster.', {
    field: 'maxLearners',
    since: '3.6',
  }),
  'force-new-cluster': boolFlag(
    'Start a new cluster that consists of this member, with its data.',
    { field: 'forceNewCluster', since: '2' },
  ),
  'v2-deprecation': valueFlag(
    someOf('write-only', 'write-only-skip-check', 'write-only-drop-data', 'gone'),
    '',
    'With write-only-skip-check, discard the v2 data of an older etcd instead of refusing it. Other values have no effect.',
    { since: '3.5' },
  ),
};
