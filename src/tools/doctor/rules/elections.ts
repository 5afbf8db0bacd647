/**
 * The doctor's rule for a cluster whose leader keeps changing. It counts the changes in the
 * members' metrics, without those that starts and restarts explain.
 */

import { formatGoMillis } from '../../../base/go-format.js';
import { commandLine } from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { observations, total } from '../series/metrics.js';
import type { Rule } from '../verdict.js';

/**
 * The rule reports a member that has seen at least `changes` changes of leader, and on average at
 * least `perHour` of them for each hour that it has run.
 */
const MANY = { changes: 5, perHour: 10 };
/** The lower thresholds from which changes of leader get a note in the report, but no verdict. */
const NOTABLE = { changes: 3, perHour: 1 };
/** Members that start within this time count as started together. */
const TOGETHER_SECONDS = 5;

interface Elections {
  readonly server: ServerFacts;
  /**
   * The changes of leader that the server has seen. Its first leader does not count, and one change
   * is subtracted for each member that started later, because restarting a leader causes an
   * election.
   */
  readonly changes: number;
  /** How long the server has been running. */
  readonly seconds: number;
}

/**
 * Returns the server that has seen the most changes of leader, among those that reach the
 * thresholds `least`.
 */
function mostElections(facts: Facts, least: typeof MANY): Elections | undefined {
  const startOf = ({ metrics }: ServerFacts) => metrics?.last.process_start_time_seconds;
  const servers = answering(facts);
  const counted = servers.flatMap((server) => {
    const seen = total(server.metrics?.last ?? {}, 'etcd_server_leader_changes_seen_total');
    const start = startOf(server);
    if (seen === undefined || start === undefined || facts.members.length < 2) return [];
    const restarts = servers.filter((other) => (startOf(other) ?? 0) > start + TOGETHER_SECONDS);
    const seconds = Math.max(Math.round(facts.atMillis / 1000 - start), 1);
    return { server, changes: seen - 1 - restarts.length, seconds };
  });
  return counted
    .filter(
      ({ changes, seconds }) =>
        changes >= least.changes && changes >= (least.perHour * seconds) / 3600,
    )
    .sort((a, b) => b.changes - a.changes)[0];
}

function electionText(facts: Facts, { server, changes, seconds }: Elections): string {
  return `${serverName(facts, server)} has seen ${changes} changes of leader that no restart explains, in the ${formatGoMillis(1000 * seconds)} since it started`;
}

/** Mentions elections that are too few for a verdict. */
export function electionNotes(facts: Facts): readonly string[] {
  const found = mostElections(facts, MANY) ? undefined : mostElections(facts, NOTABLE);
  return found === undefined ? [] : [electionText(facts, found)];
}

/** Reports a cluster that keeps electing new leaders. */
export const frequentElections: Rule = (facts) => {
  const found = mostElections(facts, MANY);
  if (found === undefined) return [];
  const delays = answering(facts).flatMap((server) => {
    const last = server.metrics?.last ?? {};
    const late = total(last, 'etcd_server_heartbeat_send_failures_total') ?? 0;
    const sync = observations({ last }, 'etcd_disk_wal_fsync_duration_seconds');
    const disk =
      sync.count === 0 ? [] : [`half of its syncs take over ${Math.floor(1000 * sync.median)} ms`];
    const parts = [...disk, ...(late > 0 ? [`it has sent ${late} heartbeats late`] : [])];
    return parts.length === 0 ? [] : `${serverName(facts, server)}: ${parts.join(', and ')}`;
  });
  return [
    {
      id: 'frequent-elections',
      title: 'The leader keeps changing, and requests fail during each election',
      evidence: [electionText(facts, found), ...delays],
      next: [
        {
          text: "A leader is replaced when it stalls or is unreachable for longer than --election-timeout. Check the members' machines for CPU contention, disk waits, swapping and packet loss",
          command: commandLine(['vmstat', '1', '10']),
          optional: true,
        },
        {
          text: 'If the pauses cannot be removed, raise --election-timeout above them on all members, for example to 5000 with --heartbeat-interval=500, and restart them one at a time',
        },
      ],
    },
  ];
};
