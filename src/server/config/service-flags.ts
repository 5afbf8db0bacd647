import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { COMPRESSION_TYPE, DEFAULT_COMPRESSION } from '../../tools/archives/compression-kind.js';
import { remoteClusterFlags } from './remote-cluster-settings.js';
import { GATES, LIST, ORIGINS, UNIQUE_LIST } from './value-types.js';

const CTS = 'client-transport-security';
const PTS = 'peer-transport-security';
const DEFAULT_ROTATION =
  '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}';

export const SECURITY = {
  'cert-file': valueFlag('string', '', 'Certificate of client listeners.', {
    since: '2',
    yaml: `${CTS}.cert-file`,
  }),
  'key-file': valueFlag('string', '', 'Key of client listeners.', {
    since: '2',
    yaml: `${CTS}.key-file`,
  }),
  'client-cert-file': valueFlag(
    'string',
    '',
    'Certificate for connections of the member to itself; checked, but not used.',
    { since: '3.5', yaml: `${CTS}.client-cert-file` },
  ),
  'client-key-file': valueFlag('string', '', 'Key of --client-cert-file.', {
    since: '3.5',
    yaml: `${CTS}.client-key-file`,
  }),
  'trusted-ca-file': valueFlag('string', '', 'Trusted CAs of client certificates.', {
    since: '2',
    yaml: `${CTS}.trusted-ca-file`,
  }),
  'client-cert-auth': boolFlag('Require client certificates.', {
    since: '2',
    yaml: `${CTS}.client-cert-auth`,
  }),
  'client-crl-file': valueFlag('string', '', 'Revocation list of client certificates.', {
    since: '3.3',
    // etcd has no key for it in the usual section, but reads the fields of its Go struct by name.
    yaml: 'ClientTLSInfo.CRLFile',
  }),
  'client-cert-allowed-hostname': valueFlag(
    LIST,
    '',
    'Host names allowed in client certificates.',
    { since: '3.4', yaml: `${CTS}.allowed-hostname` },
  ),
  'auto-tls': boolFlag('Use a generated, self-signed certificate for clients.', {
    since: '2',
    yaml: `${CTS}.auto-tls`,
  }),
  'peer-cert-file': valueFlag('string', '', 'Certificate of peer listeners.', {
    since: '2',
    yaml: `${PTS}.cert-file`,
  }),
  'peer-key-file': valueFlag('string', '', 'Key of peer listeners.', {
    since: '2',
    yaml: `${PTS}.key-file`,
  }),
  'peer-client-cert-file': valueFlag(
    'string',
    '',
    'Certificate that the member presents on connections to peers.',
    { since: '3.5', yaml: `${PTS}.client-cert-file` },
  ),
  'peer-client-key-file': valueFlag('string', '', 'Key of --peer-client-cert-file.', {
    since: '3.5',
    yaml: `${PTS}.client-key-file`,
  }),
  'peer-trusted-ca-file': valueFlag('string', '', 'Trusted CAs of peer certificates.', {
    since: '2',
    yaml: `${PTS}.trusted-ca-file`,
  }),
  'peer-client-cert-auth': boolFlag('Require certificates of peers.', {
    since: '2',
    yaml: `${PTS}.client-cert-auth`,
  }),
  'peer-crl-file': valueFlag('string', '', 'Revocation list of peer certificates.', {
    since: '3.3',
    yaml: 'PeerTLSInfo.CRLFile',
  }),
  'peer-cert-allowed-cn': valueFlag(LIST, '', 'Common names allowed in peer certificates.', {
    since: '3.3',
    yaml: `${PTS}.allowed-cn`,
  }),
  'peer-cert-allowed-hostname': valueFlag(LIST, '', 'Host names allowed in peer certificates.', {
    since: '3.4',
    yaml: `${PTS}.allowed-hostname`,
  }),
  'peer-auto-tls': boolFlag('Use a generated, self-signed certificate for peers.', {
    since: '2',
    yaml: `${PTS}.auto-tls`,
  }),
  'peer-skip-client-san-verification': boolFlag(
    'Do not compare the names in peer certificates with addresses.',
    { since: '3.6', yaml: `${PTS}.skip-client-san-verification` },
  ),
  'self-signed-cert-validity': valueFlag(
    'uint',
    '1',
    'Validity of self-signed certificates in years.',
    { since: '3.5' },
  ),
  'cipher-suites': valueFlag(LIST, '', 'Allowed cipher suites for TLS 1.2.', {
    since: '3.4,3.3.7,3.2.22',
  }),
  'tls-min-version': valueFlag('string', 'TLS1.2', 'Lowest TLS version.', {
    since: '3.6,3.5.8,3.4.25',
  }),
  'tls-max-version': valueFlag('string', '', 'Highest TLS version.', { since: '3.6,3.5.8,3.4.25' }),
  cors: valueFlag(ORIGINS, '*', 'Allowed origins of browsers, as URLs, or *.', { since: '2' }),
  'host-whitelist': valueFlag(
    UNIQUE_LIST,
    '*',
    'Host names that plaintext HTTP requests may use, or *.',
    { field: 'hostWhitelist', since: '3.4' },
  ),
  'auth-token': valueFlag(
    'string',
    'simple',
    'Type of authentication tokens, with options: simple or jwt,...',
    { field: 'authToken', since: '3.2' },
  ),
  'auth-token-ttl': valueFlag(
    'uint',
    '300',
    'Seconds after its last use until a simple token expires.',
    { field: 'authTokenTtlSeconds', since: '3.5,3.4.10,3.3.23' },
  ),
  'bcrypt-cost': valueFlag('uint', '10', 'Cost of password hashes, 4 to 31.', { since: '3.4' }),
};

export const OBSERVING = {
  logger: valueFlag('string', 'zap', 'Type of the logger; must be zap.', { since: '3.4' }),
  'log-outputs': valueFlag(
    UNIQUE_LIST,
    'default',
    'default, stderr, stdout, systemd/journal or files.',
    { since: '3.4' },
  ),
  'log-level': valueFlag('string', 'info', 'debug, info, warn, error, panic or fatal.', {
    since: '3.4',
  }),
  'log-format': valueFlag('string', 'json', 'json or console.', { since: '3.6' }),
  'enable-log-rotation': boolFlag('Rotate the log file; --log-outputs must contain exactly one.', {
    since: '3.5',
  }),
  'log-rotation-config-json': valueFlag(
    'string',
    DEFAULT_ROTATION,
    'Parameters of the rotation of the log file.',
    { since: '3.5' },
  ),
  'limits-file': valueFlag('string', '', 'File with limits for clients; read again on change.', {
    field: 'limitsFile',
  }),
  'audit-log': valueFlag(
    'string',
    '',
    'File that logs one line for each request, or - for stdout.',
  ),
  'audit-log-reads': boolFlag('Write lines about reads, too.', { defaultOn: true }),
  'audit-log-rotation-config-json': valueFlag(
    'string',
    '',
    'Rotation settings for the audit log. If not set: none.',
  ),
  'enable-pprof': boolFlag('Serve /debug/pprof on client listeners.', { since: '2' }),
  metrics: valueFlag(
    'string',
    'basic',
    'basic or extensive, which adds latency histograms of gRPC calls.',
    { since: '3.1' },
  ),
  'enable-distributed-tracing': boolFlag('Send OpenTelemetry traces.', { since: '3.6' }),
  'distributed-tracing-address': valueFlag('string', 'localhost:4317', 'Trace collector.', {
    since: '3.6',
  }),
  'distributed-tracing-service-name': valueFlag('string', 'etcd', 'Service name in traces.', {
    since: '3.6',
  }),
  'distributed-tracing-instance-id': valueFlag('string', '', 'Instance id in traces.', {
    since: '3.6',
  }),
  'distributed-tracing-sampling-rate': valueFlag('int', '0', 'Traced requests per million.', {
    since: '3.6',
  }),
  'warning-apply-duration': valueFlag(
    'duration',
    '100ms',
    'Log Raft entries and reads that take longer.',
    { field: 'warningApplyMillis', since: '3.6' },
  ),
  'warning-unary-request-duration': valueFlag(
    'duration',
    '300ms',
    'Log unary requests that take longer.',
    { since: '3.6' },
  ),
};

export const FEATURES = {
  follow: valueFlag(
    'string',
    '',
    'Client endpoints of a cluster whose keys this new cluster copies and serves until "promote".',
  ),
  'follow-prefix': valueFlag(
    'strings',
    '',
    'Prefixes of the keys to follow. If not set: all keys.',
  ),
  ...remoteClusterFlags('follow'),
  'backup-to': valueFlag(
    'string',
    '',
    'Where the leader stores backups: a directory, or an s3://, az:// or gs:// URL. If not set: no backups.',
  ),
  'backup-schedule': valueFlag(
    'string',
    '0 * * * *',
    'When the leader makes a backup, as in a crontab.',
  ),
  'backup-keep': valueFlag('string', '', 'Backups to keep, such as 1h:24,1d:14. If not set: all.'),
  'backup-keep-within': valueFlag(
    'string',
    '',
    'Retention period: also keep all full and incremental backups of this period, such as 14d.',
  ),
  'backup-compression': valueFlag(
    COMPRESSION_TYPE,
    DEFAULT_COMPRESSION,
    'Compression of the backups: zstd or gzip.',
  ),
  'backup-drill': boolFlag('Run a test restore of each backup, before it is encrypted.'),
  'backup-recipients-file': valueFlag(
    'string',
    '',
    'File with the age recipients that can read the backups.',
  ),
  'backup-passphrase-file': valueFlag(
    'string',
    '',
    'File with the passphrase that encrypts the backups.',
  ),
  'auto-compaction-mode': valueFlag('string', 'periodic', 'periodic or revision.', {
    since: '3.3',
  }),
  'auto-compaction-retention': valueFlag(
    'string',
    '0',
    'History to keep: hours, a duration or a number of revisions; 0: all.',
    { since: '3.0' },
  ),
  'read-cache-bytes': valueFlag(
    'uint',
    '0',
    'Memory for cached rows; 0: a sixteenth of the memory, from 64 MiB to 1 GiB.',
  ),
  'compaction-batch-limit': valueFlag('int', '0', 'Revisions per compaction batch; 0: 1000.', {
    since: '3.6',
  }),
  'compaction-sleep-interval': valueFlag(
    'duration',
    '0s',
    'Pause between compaction batches; 0: 10ms.',
    { since: '3.6' },
  ),
  'corrupt-check-time': valueFlag(
    'duration',
    '0s',
    'Interval between corruption checks; 0: none.',
    { field: 'corruptCheckMillis', since: '3.6' },
  ),
  'compact-hash-check-time': valueFlag(
    'duration',
    '1m0s',
    'Interval between the checks of the feature CompactHashCheck.',
    { field: 'compactHashCheckMillis', since: '3.6' },
  ),
  'watch-progress-notify-interval': valueFlag(
    'duration',
    '0s',
    'Interval between progress notifications of watches; 0: 10m.',
    { since: '3.6' },
  ),
  'downgrade-check-time': valueFlag(
    'duration',
    '5s',
    'Interval between downgrade checks; 0: none.',
    { field: 'downgradeCheckMillis', since: '3.6' },
  ),
  'bootstrap-defrag-threshold-megabytes': valueFlag(
    'uint',
    '0',
    'Defragment at boot if that many MiB can be freed.',
    { field: 'bootstrapDefragThresholdMegabytes', since: '3.6' },
  ),
  'enable-grpc-gateway': boolFlag('Serve the JSON gateway.', {
    defaultOn: true,
    field: 'enableGrpcGateway',
    since: '3.4',
  }),
  'feature-gates': valueFlag(GATES, '', 'Features to switch on or off: A=true,B=false.', {
    since: '3.6',
  }),
  'unsafe-no-fsync': boolFlag('Never sync files. A crash of the machine can lose data.', {
    field: 'unsafeNoFsync',
    since: '3.5,3.4.10',
  }),
};

export const OTHER = {
  'config-file': valueFlag('string', '', 'YAML file that replaces flags and environment.', {
    since: '3.0',
    yaml: false,
  }),
  version: boolFlag('Print the version and exit.', { since: '2', yaml: false }),
};

export const IGNORED = [
  'cluster-active-size',
  'cluster-remove-delay',
  'cluster-sync-interval',
  'config',
  'force',
  'max-result-buffer',
  'max-retry-attempts',
  'peer-heartbeat-interval',
  'peer-election-timeout',
  'retry-interval',
  'snapshot',
  'v',
  'vv',
  'test.coverprofile',
  'test.outputdir',
];
