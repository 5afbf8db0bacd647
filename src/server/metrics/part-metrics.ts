import { type HistogramInstrument, OutcomeHistograms } from '../../base/metrics/instruments.js';
import { shortVersion } from '../../base/release.js';
import type { PromotionMetrics } from '../../member/admin/membership-admin.js';
import { alarmName } from '../../member/alarm/alarm-name.js';
import type { AppliedKind } from '../../member/apply/requests.js';
import type { PartMetrics } from '../../member/bootstrap/open-member-options.js';
import type { LocalMember } from '../../member/local-member.js';
import { formatId } from '../../member/membership/member.js';
import { AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { ReadMetrics } from '../services/reads/read-observer.js';
import type { ServerMetrics } from './server-metrics.js';

/** Operation names in the labels of etcd_server_apply_duration_seconds. */
const OPERATION_NAMES: Readonly<Record<AppliedKind, string>> = {
  put: 'Put',
  deleteRange: 'DeleteRange',
  txn: 'Txn',
  compaction: 'Compaction',
  leaseGrant: 'LeaseGrant',
  leaseRevoke: 'LeaseRevoke',
  leaseCheckpoint: 'LeaseCheckpoint',
  alarm: 'Alarm',
  clusterVersionSet: 'ClusterVersionSet',
  clusterMemberAttrSet: 'ClusterMemberAttrSet',
  downgradeInfoSet: 'DowngradeInfoSet',
  downgradeVersionTest: 'DowngradeVersionTest',
  follow: 'Follow',
  authEnable: 'AuthEnable',
  authDisable: 'AuthDisable',
  authStatus: 'AuthStatus',
  authenticate: 'Authenticate',
  authUserAdd: 'AuthUserAdd',
  authUserDelete: 'AuthUserDelete',
  authUserChangePassword: 'AuthUserChangePassword',
  authUserGrantRole: 'AuthUserGrantRole',
  authUserRevokeRole: 'AuthUserRevokeRole',
  authUserGet: 'AuthUserGet',
  authUserList: 'AuthUserList',
  authRoleAdd: 'AuthRoleAdd',
  authRoleDelete: 'AuthRoleDelete',
  authRoleGrantPermission: 'AuthRoleGrantPermission',
  authRoleRevokePermission: 'AuthRoleRevokePermission',
  authRoleGet: 'AuthRoleGet',
  authRoleList: 'AuthRoleList',
};

/** Returns the instruments that are updated by the parts of a member. */
export function partMetrics(metrics: ServerMetrics): PartMetrics {
  const { applySeconds, proposalsFailed, leaderChanges, slowApplies } = metrics.server;
  const applies = new OutcomeHistograms<AppliedKind>((kind, success) =>
    applySeconds.with('v3', OPERATION_NAMES[kind], success),
  );
  const requests = requestHistograms(metrics);
  return {
    wal: metrics.wal,
    databaseMismatch: metrics.backend.mismatch,
    mvcc: metrics.mvcc,
    lessor: metrics.lease,
    watch: metrics.watch,
    snapshotDatabase: {
      syncSeconds: metrics.snap.dbSyncSeconds,
      saveSeconds: metrics.snap.dbSaveSeconds,
    },
    snapshotter: metrics.snap,
    member: {
      leaseExpired: metrics.lease.expired,
      proposalsFailed,
      leaderChanges,
      lateHeartbeats: metrics.server.heartbeatSendFailures,
      slowApplies,
      snapshotApplies: metrics.server.snapshotApplyInProgress,
      slowReads: metrics.server.slowReadIndexes,
      failedReads: metrics.server.readIndexesFailed,
      observeApply: (kind, seconds, succeeded) => applies.observe(kind, seconds, succeeded),
      observeRequest: (kind, seconds, succeeded) => requests.observe(kind, seconds, succeeded),
    },
  };
}

/** Returns the instruments for reads. */
export function readMetrics(metrics: ServerMetrics): ReadMetrics {
  const { rangeSeconds, requestSeconds, slowApplies } = metrics.server;
  const observeGet = byOutcome((success) => requestSeconds.with('Range', success));
  const observeTxn = byOutcome((success) => requestSeconds.with('ReadonlyTxn', success));
  return {
    observeRange: byOutcome((success) => rangeSeconds.with(success)),
    observeRead(kind, seconds, succeeded) {
      if (kind === 'Range') observeGet(seconds, succeeded);
      else observeTxn(seconds, succeeded);
    },
    slowApplies,
  };
}

/**
 * Returns a function that records a value in the histogram for successes or for failures. Each
 * histogram is created when its first value is recorded.
 */
function byOutcome(
  create: (success: string) => HistogramInstrument,
): (seconds: number, succeeded: boolean) => void {
  let successes: HistogramInstrument | undefined;
  let failures: HistogramInstrument | undefined;
  return (seconds, succeeded) => {
    if (succeeded) {
      successes ??= create('true');
      successes.observe(seconds);
    } else {
      failures ??= create('false');
      failures.observe(seconds);
    }
  };
}

function requestHistograms({ server }: ServerMetrics): OutcomeHistograms<AppliedKind> {
  return new OutcomeHistograms((kind, success) =>
    server.requestSeconds.with(OPERATION_NAMES[kind], success),
  );
}

/** Returns the instruments for promotions of learners. */
export function promotionMetrics({ server }: ServerMetrics): PromotionMetrics {
  return {
    promoted: server.learnerPromoteSuccesses,
    notPromoted: (reason) => server.learnerPromoteFailures.with(reason).inc(),
  };
}

/** Updates the gauges that show a member's state; called before each scrape. */
export function refreshGauges({ server, mvcc }: ServerMetrics, member: LocalMember): void {
  const { cluster, store, quota } = member;
  server.hasLeader.set(member.leaderId === 0n ? 0 : 1);
  server.isLeader.set(member.isLeader ? 1 : 0);
  server.isLearner.set(cluster.self?.isLearner === true ? 1 : 0);
  server.proposalsCommitted.set(member.committedIndex);
  server.proposalsApplied.set(member.appliedIndex);
  server.proposalsPending.set(member.pendingRequests);
  server.id.with(formatId(cluster.localMemberId)).set(1);
  server.quotaBytes.set(quota.bytes);
  server.authRevision.set(member.auth.revision);
  for (const series of server.clusterVersion.instruments()) series.set(0);
  if (cluster.version !== undefined) {
    server.clusterVersion.with(shortVersion(cluster.version)).set(1);
  }
  for (const series of server.alarms.instruments()) series.set(0);
  for (const { memberID, alarm } of member.alarms.list(AlarmType.NONE)) {
    server.alarms.with(formatId(memberID), alarmName(alarm)).set(1);
  }
  mvcc.keys.set(store.keys);
  mvcc.currentRevision.set(store.currentRevision);
  mvcc.compactRevision.set(store.compactRevision);
}
