import { describe, expect, it } from 'vitest';
import type { MemberUrl } from '../../../src/protocol/net/address.js';
import type { FileSettings } from './etcd-files/file-settings.js';
import { REFUSED_FILES } from './etcd-files/refused.js';
import { STRUCTURE_FILES } from './etcd-files/structure.js';
import { VALUE_FILES } from './etcd-files/values.js';
import { config, parseFile } from './support.js';

const texts = (urls: readonly MemberUrl[]): string[] => urls.map(({ text }) => text);

/** Returns the settings that a configuration file produces, keyed by flag name. */
function settingsOf(file: string): FileSettings {
  const read = config(parseFile(file));
  const { clientTls, peerTls, discovery } = read;
  const service = discovery?.kind === 'service' ? discovery : undefined;
  return {
    name: read.name,
    'data-dir': read.dataDir,
    'wal-dir': read.walDir ?? '',
    'snapshot-count': read.snapshotCount,
    'heartbeat-interval': read.heartbeatMillis,
    'election-timeout': read.electionMillis,
    'max-wals': read.maxWalFiles,
    'quota-backend-bytes': read.quotaBackendBytes,
    'listen-client-urls': texts(read.listenClientUrls),
    'listen-peer-urls': texts(read.listenPeerUrls),
    'advertise-client-urls': texts(read.advertiseClientUrls),
    'initial-advertise-peer-urls': texts(read.advertisePeerUrls),
    'listen-metrics-urls': texts(read.listenMetricsUrls),
    'initial-cluster': read.initialClusterText,
    'initial-cluster-token': read.initialClusterToken,
    'initial-cluster-state': read.initialClusterState,
    'strict-reconfig-check': read.strictReconfigCheck,
    'pre-vote': read.preVote,
    'force-new-cluster': read.forceNewCluster,
    'host-whitelist': read.hostWhitelist,
    cors: read.cors,
    'log-level': read.log.level,
    'log-outputs': read.log.outputs,
    'log-format': read.log.format,
    'cert-file': clientTls.certFile,
    'key-file': clientTls.keyFile,
    'trusted-ca-file': clientTls.trustedCaFile,
    'client-cert-auth': clientTls.clientCertAuth,
    'auto-tls': clientTls.isAutomatic,
    'client-cert-allowed-hostname': clientTls.allowedHostnames,
    'peer-cert-file': peerTls.certFile,
    'peer-key-file': peerTls.keyFile,
    'peer-trusted-ca-file': peerTls.trustedCaFile,
    'peer-client-cert-auth': peerTls.clientCertAuth,
    'peer-auto-tls': peerTls.isAutomatic,
    'peer-cert-allowed-cn': peerTls.allowedCommonNames,
    'cipher-suites': clientTls.cipherSuites,
    'grpc-keepalive-min-time': read.keepAlive.minTimeMillis,
    'max-txn-ops': read.maxTxnOps,
    'max-concurrent-streams': read.maxConcurrentStreams,
    'discovery-endpoints': service?.endpoints ?? [],
    'discovery-token': service?.token ?? '',
    'auth-token': read.authToken,
  };
}

const DEFAULTS = settingsOf('');

describe('a configuration file has the same meaning as for etcd', () => {
  it.each([...VALUE_FILES, ...STRUCTURE_FILES])('%s', (_name, file, changed) => {
    expect(settingsOf(file)).toEqual({ ...DEFAULTS, ...changed });
  });
});

describe('a configuration file that etcd refuses causes a one-line error with the reason', () => {
  it.each(REFUSED_FILES)('%s', (_name, file) => {
    const parsed = parseFile(file);
    expect(parsed).toMatchObject({ kind: 'exit', code: 1 });
    const errors = parsed.logs.flatMap(({ fields }) => fields?.error ?? []);
    const printed = parsed.kind === 'exit' && parsed.stderr !== '' ? [parsed.stderr.trimEnd()] : [];
    expect([...errors, ...printed]).toEqual([expect.stringMatching(/^.{10,}$/)]);
  });
});
