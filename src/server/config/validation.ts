import { formatGoMillis, quoteGo } from '../../base/go-format.js';
import { isIpAddress, type MemberUrl, splitHostPort } from '../../protocol/net/address.js';
import { parseAudit } from './audit-config.js';
import type { DeferredLog } from './deferred-log.js';
import { parseFeatureGates, resolveFeatureGates } from './feature-gates.js';
import { parseLogRotation } from './log-rotation.js';
import { JOURNAL_OUTPUT } from './server-config.js';
import type { FlagName, Settings } from './settings.js';

/**
 * Thrown if `--listen-client-urls` is set without `--advertise-client-urls`. It has its own class
 * because etcd logs an additional line for it.
 */
export class MissingAdvertiseClientUrls extends Error {
  constructor() {
    super('--advertise-client-urls is required when --listen-client-urls is set explicitly');
  }
}

/**
 * Throws for invalid settings. A check reads only the settings that it is about, so that
 * `refusals.ts` can run it while others are unknown.
 */
export type Check = (settings: Settings, warn: Warn) => void;
type Warn = (message: string, fields?: DeferredLog['fields']) => void;

/**
 * Validates a configuration. The order of the checks and the error texts are the same as in etcd.
 * @throws Error for the first problem found
 */
export function validate(settings: Settings, fromFile: boolean, logs: DeferredLog[]): void {
  const warn: Warn = (message, fields) => {
    logs.push({ level: 'warn', message, fields });
  };
  for (const check of checksOf(fromFile)) check(settings, warn);
}

export function checksOf(fromFile: boolean): readonly Check[] {
  return [...CHECKS, ...(fromFile ? [] : [checkAdvertised]), ...LATER_CHECKS];
}

/**
 * As in etcd, this check is skipped for a configuration file, which may keep the default advertised
 * URLs.
 */
function checkAdvertised(settings: Settings): void {
  if (settings.isSet('listen-client-urls') && !settings.isSet('advertise-client-urls')) {
    throw new MissingAdvertiseClientUrls();
  }
}

const LOG_LEVELS = new Set([
  'debug',
  'info',
  'warn',
  'warning',
  'error',
  'dpanic',
  'panic',
  'fatal',
]);

const checkLogger: Check = (settings) => {
  const logger = settings.get('logger');
  if (logger !== 'zap') throw new Error(`unknown logger option ${quoteGo(logger)}`);
};

const checkLogOutputs: Check = (settings) => {
  const outputs = settings.get('log-outputs');
  if (outputs.length > 1 && outputs.includes('default')) {
    throw new Error('multi logoutput for "default" is not supported yet');
  }
  if (outputs.length > 1 && outputs.includes(JOURNAL_OUTPUT)) {
    const list = `[${outputs.map(quoteGo).join(' ')}]`;
    throw new Error(
      `running with systemd/journal but other '--log-outputs' values (${list}) are configured with 'default'; override 'default' value with something else`,
    );
  }
  if (settings.get('enable-log-rotation')) {
    parseLogRotation(settings.get('log-rotation-config-json'), outputs);
  }
};

const checkLogLevel: Check = (settings) => {
  const level = settings.get('log-level');
  if (!LOG_LEVELS.has(level.toLowerCase())) {
    throw new Error(
      `unrecognized level: ${quoteGo(level)} (--log-level must be debug, info, warn, error, panic or fatal)`,
    );
  }
};

const checkLogFormat: Check = (settings) => {
  const format = settings.get('log-format');
  if (format !== 'json' && format !== 'console') {
    throw new Error(`unknown log format: ${format}, supported values json, console`);
  }
};

const checkBindUrls =
  (name: FlagName<'string'>): Check =>
  (settings) => {
    for (const url of settings.urls(name)) checkBindUrl(url);
  };

function checkBindUrl(url: MemberUrl): void {
  if (url.scheme.startsWith('unix')) return;
  const { host } = splitHostPort(url.host);
  if (host === 'localhost') return;
  if (!isIpAddress(host)) throw new Error(`expected IP in URL for binding (${url.text})`);
}

/** Maximum of `--threads`. More threads would only use more memory. */
const MAX_THREADS = 64;

const checkThreads: Check = (settings) => {
  if (settings.number('threads') > 0 && settings.get('grpc-transport') === 'grpc-js') {
    throw new Error('--threads needs --grpc-transport=builtin');
  }
  if (settings.number('threads') <= MAX_THREADS) return;
  throw new Error(`--threads must be at most ${MAX_THREADS}`);
};

const checkSinglePort: Check = (settings, warn) => {
  if (settings.urls('listen-client-http-urls').length > 0) return;
  warn('Running http and grpc server on single port. This is not recommended for production.');
};

const checkAdvertisedHosts =
  (name: FlagName<'string'>, shape: string): Check =>
  (settings) => {
    const urls = settings.urls(name);
    const bad = urls.find(hasNoHost);
    if (bad === undefined) return;
    const list = `[${urls.map(({ text }) => quoteGo(text)).join(' ')}]`;
    throw new Error(`--${name} ${list} must be ${shape} (unexpected empty host (${bad.text}))`);
  };

function hasNoHost(url: MemberUrl): boolean {
  return !url.scheme.startsWith('unix') && splitHostPort(url.host).host === '';
}

const checkClusterState: Check = (settings) => {
  const state = settings.get('initial-cluster-state');
  // An empty value means `new`. It can only come from a configuration file.
  if (!['', 'new', 'existing'].includes(state)) {
    throw new Error(`unexpected clusterState ${quoteGo(state)}`);
  }
};

const checkBootstrapSource: Check = (settings) => {
  const sources = [
    settings.isSet('initial-cluster') && settings.get('initial-cluster') !== '',
    settings.get('discovery-srv') !== '',
    settings.get('discovery-endpoints').length > 0,
  ];
  if (sources.filter(Boolean).length > 1) {
    throw new Error(
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
    );
  }
};

const checkDiscovery: Check = (settings) => {
  const endpoints = settings.get('discovery-endpoints');
  const hasToken = settings.get('discovery-token') !== '';
  if (hasToken !== endpoints.length > 0) {
    throw new Error('both --discovery-token and --discovery-endpoints must be set');
  }
  if (endpoints.includes('')) {
    throw new Error('--discovery-endpoints must not contain empty endpoints');
  }
};

const checkTicks: Check = (settings) => {
  const heartbeat = settings.number('heartbeat-interval');
  const election = settings.number('election-timeout');
  if (heartbeat === 0) throw new Error('--heartbeat-interval must be >0 (set to 0ms)');
  if (election === 0) throw new Error('--election-timeout must be >0 (set to 0ms)');
  if (5 * heartbeat > election) {
    throw new Error(
      `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${heartbeat}ms]`,
    );
  }
  if (election > 50_000) {
    throw new Error(
      `--election-timeout[${election}ms] is too long, and should be set less than 50000ms`,
    );
  }
};

const checkAutoCompaction: Check = (settings) => {
  const mode = settings.get('auto-compaction-mode');
  if (mode === '') throw new Error('undefined auto-compaction-mode');
  if (mode !== 'periodic' && mode !== 'revision') {
    throw new Error(`unknown auto-compaction-mode ${quoteGo(mode)}`);
  }
};

const checkTracing: Check = (settings) => {
  if (!settings.get('enable-distributed-tracing')) return;
  const rate = settings.get('distributed-tracing-sampling-rate');
  const fault =
    rate < 0
      ? 'tracing sampling rate must be positive'
      : rate > 1_000_000
        ? 'tracing sampling rate must be less than 1000000'
        : undefined;
  // The misspelling is in etcd's text, too.
  if (fault !== undefined) {
    throw new Error(`distributed tracing configurition is not valid: (${fault})`);
  }
};

const checkLeaseGates: Check = (settings, warn) => {
  const gates = resolveFeatureGates(parseFeatureGates(settings.get('feature-gates')));
  if (gates.LeaseCheckpointPersist && !gates.LeaseCheckpoint) {
    throw new Error(
      'enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint',
    );
  }
  if (gates.LeaseCheckpoint && !gates.LeaseCheckpointPersist) {
    warn(
      'Detected that checkpointing is enabled without persistence. Consider enabling feature gate LeaseCheckpointPersist',
    );
  }
};

const checkHashTime: Check = (settings) => {
  const time = settings.get('compact-hash-check-time');
  if (time <= 0) {
    throw new Error(`--compact-hash-check-time must be >0 (set to ${formatGoMillis(time)})`);
  }
};

const checkName: Check = (settings, warn) => {
  const name = settings.get('name');
  if (name !== 'default') return;
  warn(
    "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same default name",
    { name },
  );
};

const TLS_VERSIONS = ['TLS1.2', 'TLS1.3'];

const checkTlsVersion =
  (name: FlagName<'string'>): Check =>
  (settings) => {
    const version = settings.get(name);
    if (version !== '' && !TLS_VERSIONS.includes(version)) {
      throw new Error(
        `unexpected TLS version ${quoteGo(version)} (must be one of: ${TLS_VERSIONS.join(', ')})`,
      );
    }
  };

const checkTlsVersions: Check = (settings) => {
  const lowest = settings.get('tls-min-version');
  const highest = settings.get('tls-max-version');
  if (highest !== '' && lowest > highest) {
    throw new Error(`min version (${lowest}) is greater than max version (${highest})`);
  }
  if (lowest === 'TLS1.3' && settings.get('cipher-suites').length > 0) {
    throw new Error('cipher suites cannot be configured when only TLS1.3 is enabled');
  }
};

/**
 * The first checks, in etcd's order. The check of the advertised client URLs runs between this list
 * and the next one.
 */
const CHECKS: readonly Check[] = [
  checkLogger,
  checkLogOutputs,
  parseAudit,
  checkLogLevel,
  checkLogFormat,
  checkBindUrls('listen-peer-urls'),
  checkBindUrls('listen-client-urls'),
  checkBindUrls('listen-client-http-urls'),
  checkSinglePort,
  checkBindUrls('listen-metrics-urls'),
  checkAdvertisedHosts('initial-advertise-peer-urls', '"host:port"'),
  checkAdvertisedHosts(
    'advertise-client-urls',
    'in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket"',
  ),
  checkClusterState,
  checkBootstrapSource,
  checkDiscovery,
  checkTicks,
];

const LATER_CHECKS: readonly Check[] = [
  checkAutoCompaction,
  checkTracing,
  checkLeaseGates,
  checkHashTime,
  checkName,
  checkTlsVersion('tls-min-version'),
  checkTlsVersion('tls-max-version'),
  checkTlsVersions,
  checkThreads,
];
