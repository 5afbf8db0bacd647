import type { Logger } from '../base/logger.js';
import type { MetricRegistry } from '../base/metrics/registry.js';
import type { Timer } from '../base/platform/time/clock.js';
import type { BackgroundJob } from '../member/background-job.js';
import type { LocalMember } from '../member/local-member.js';
import type { FollowConfig } from './config/follow-config.js';
import { Follower } from './follow/follower.js';
import type { ServerPlatform } from './platform.js';
import { openRemoteCluster } from './remote-cluster.js';
import type { Callers } from './services/callers.js';

/** Interval of pings, by which a silent connection to the source is noticed, in ms. */
const KEEPALIVE_MILLIS = 10_000;
const KEEPALIVE_TIMEOUT_MILLIS = 5000;
const METRICS_MILLIS = 250;

export interface OpenFollowerOptions {
  readonly follow: FollowConfig;
  readonly maxRequestBytes: number;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly metrics: { readonly registry: MetricRegistry };
  readonly member: LocalMember;
  readonly callers: Callers;
  readonly directories: { readonly member: string };
}

/** Connects a member to the source of `--follow`. The caller starts and stops the jobs. */
export async function openFollower(
  options: OpenFollowerOptions,
): Promise<{ readonly follower: Follower; readonly jobs: BackgroundJob[] }> {
  const { follow, platform } = options;
  const { fs, clock, random } = platform;
  const client = openRemoteCluster(follow.source, {
    clock,
    random,
    keepaliveMillis: KEEPALIVE_MILLIS,
    keepaliveTimeoutMillis: KEEPALIVE_TIMEOUT_MILLIS,
    // The source decides how large a request may be.
    maxSendBytes: 2 * options.maxRequestBytes + 1024 * 1024,
  });
  const follower = new Follower({
    ...options,
    fs,
    clock,
    random,
    logger: options.logger.at('follow/follower.ts'),
    directory: options.directories.member,
    caller: client.caller,
    endpoints: follow.source.endpoints,
    prefixes: follow.prefixes,
  });
  const record = followMetrics(options.metrics.registry, follower);
  let timer: Timer | undefined;
  const metrics: BackgroundJob = {
    start() {
      record();
      timer = clock.setPeriodic(METRICS_MILLIS, record);
    },
    stop: () => timer?.cancel(),
  };
  return { follower, jobs: [follower, metrics] };
}

/** Returns a function that sets the metrics to the follower's status. */
function followMetrics(registry: MetricRegistry, follower: Follower): () => void {
  const gauge = (name: string, help: string) => registry.gauge(`etcdkit_follow_${name}`, help);
  const revisions = gauge('lag_revisions', 'Revisions of the source that this member lacks.');
  const seconds = gauge('lag_seconds', 'How far this member is behind the source.');
  const late = gauge('late_writes', 'Changes of moved keys at the source since the promotion.');
  const saved = gauge('saved_copies', 'Snapshots of replaced copies that this member holds.');
  const phases = registry.labelledGauge(
    'etcdkit_follow_phase',
    '1 for the current phase.',
    'phase',
  );
  return () => {
    const { phase, lagRevisions, lagMillis, lateWrites, savedCopies } = follower.status;
    revisions.set(lagRevisions);
    seconds.set(lagMillis / 1000);
    late.set(lateWrites);
    saved.set(savedCopies.length);
    for (const each of ['copying', 'following', 'promoted']) {
      phases.with(each).set(each === phase ? 1 : 0);
    }
  };
}
