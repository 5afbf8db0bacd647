/**
 * The doctor's rules for trouble that only metrics show, because etcd logs no warning of it:
 * watchers that fall behind, failing requests, and file descriptors.
 */

import { many } from '../../../base/counted.js';
import { answering, serverName } from '../member-state.js';
import { increase, type Samples, total } from '../series/metrics.js';
import { incidentsOf } from '../slowness/incidents.js';
import type { Rule, SymptomRule } from '../verdict.js';

/** A watcher that starts at an old revision is behind too, but not for this long. */
const MIN_LAG_SECONDS = 3;
/** The codes and the share of etcd's alert etcdHighNumberOfFailedGRPCRequests. */
const FAILURE_CODES = [
  'Unknown',
  'FailedPrecondition',
  'ResourceExhausted',
  'Internal',
  'Unavailable',
  'DataLoss',
  'DeadlineExceeded',
];
const MANY_FAILURES = { count: 10, share: 0.05 };
/** etcd warns at the same share. */
const DESCRIPTOR_SHARE = 0.8;

/** Reports watchers that do not take their events as fast as these are made. */
export const slowWatchers: Rule = (facts) => {
  const evidence = answering(facts).flatMap((server) => {
    const { first = {}, last = {}, seconds = 0 } = server.metrics ?? {};
    const [before = 0, now = 0] = [first, last].map(
      (samples) => samples.etcd_debugging_mvcc_slow_watcher_total,
    );
    const pending = last.etcd_debugging_mvcc_pending_events_total ?? 0;
    if (before <= 0 || now < before || pending <= 0 || seconds < MIN_LAG_SECONDS) return [];
    return `${serverName(facts, server)}: ${many(now, 'watcher')} behind after ${seconds.toFixed(0)} s, and ${many(pending, 'event')} waiting to be sent`;
  });
  if (evidence.length === 0) return [];
  const text =
    'Find the client that is stuck or on a slow link, and make it read its events promptly, or watch fewer keys. Its watch fails when a compaction overtakes it';
  return [
    {
      id: 'slow-watchers',
      title: 'Slow watchers do not keep up with the changes',
      evidence,
      next: [{ text }],
    },
  ];
};

/** Reports failing requests and proposals, unless an outage, alarm, limit or incident explains them. */
export const failingRequests: SymptomRule = (facts, causes) => {
  const evidence = answering(facts).flatMap((server) => {
    const { metrics, status, limits } = server;
    if (metrics === undefined || status?.alarms.length || status?.follow || limits) return [];
    // A stream that its client ends counts as Unavailable, so only unary calls are compared.
    const unary = (samples: Samples): Samples =>
      Object.fromEntries(Object.entries(samples).filter(([key]) => key.includes('"unary"')));
    const calls = { ...metrics, first: unary(metrics.first), last: unary(metrics.last) };
    const handled = (label = ''): number => increase(calls, 'grpc_server_handled_total', label);
    const least = Math.max(MANY_FAILURES.count, MANY_FAILURES.share * handled());
    const proposals = increase(metrics, 'etcd_server_proposals_failed_total');
    const texts = FAILURE_CODES.flatMap((code) => {
      const count = handled(`grpc_code="${code}"`);
      return count < least ? [] : `${count} of ${many(handled(), 'request')} failed with ${code}`;
    });
    if (proposals >= least) texts.push(`${many(proposals, 'proposal')} failed`);
    return texts.map(
      (text) => `${serverName(facts, server)}: ${text} within ${metrics.seconds.toFixed(1)} s`,
    );
  });
  if (evidence.length === 0 || causes.length > 0) return [];
  if (incidentsOf(facts).some(({ state }) => state === 'ongoing')) return [];
  const more = facts.logs ? '' : ". If they are timeouts, add the members' server logs with --log";
  const text = `The clients' logs have the errors${more}`;
  return [{ id: 'failing-requests', title: 'Many requests fail', evidence, next: [{ text }] }];
};

/** Reports a member that will soon be unable to accept connections or to open a WAL file. */
export const fewDescriptors: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const samples = server.metrics?.last ?? {};
    const [open = 0, limit = 0] = ['process_open_fds', 'process_max_fds'].map((name) =>
      total(samples, name),
    );
    if (limit <= 0 || open < DESCRIPTOR_SHARE * limit) return [];
    const text =
      'Look for a client that leaks connections, or raise the limit (LimitNOFILE in a systemd unit)';
    return {
      id: 'descriptors-near',
      title: `${serverName(facts, server)} is running out of file descriptors`,
      evidence: [`${open} of ${limit} are in use`],
      next: [{ text }],
    };
  });
