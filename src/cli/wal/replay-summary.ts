import { etcdkitLine } from '../../base/command-variables.js';
import { counted } from '../../base/counted.js';
import type { ReplayCounts } from '../../tools/write/wal-replay/log-replay.js';

/**
 * `wal replay` can send requests at a set pace. If the target cluster was so slow that a request
 * went out at least this many milliseconds late, the summary says so.
 */
const LATE_MILLIS = 1_000;

/** Summarizes `wal replay`: what was sent, and where the target cluster behaved differently. */
export function summaryText(
  { sent, refused, otherBranch, unknownLeases, unknownOutcomes, leftOut, lateMillis }: ReplayCounts,
  seconds: number,
  path: string,
  endpoint: string,
): string {
  const rate = Math.round(sent / Math.max(seconds, 0.001));
  const lines = [`${counted(sent, 'request')} in ${seconds.toFixed(1)}s, ${rate} per second`];
  if (lateMillis >= LATE_MILLIS) {
    lines.push(`the cluster was up to ${(lateMillis / 1000).toFixed(1)}s behind`);
  }
  for (const [error, count] of refused) lines.push(`refused: ${count} with "${error}"`);
  if (otherBranch > 0) {
    lines.push(`other branch: ${otherBranch} transactions, whose comparisons failed`);
  }
  if (unknownLeases > 0) {
    lines.push(`new leases of 60s in place of ${unknownLeases} from before the log`);
  }
  if (unknownOutcomes > 0) {
    lines.push(`unknown: ${unknownOutcomes} were sent that the log's own cluster may have refused`);
  }
  if (leftOut.size > 0) {
    const kinds = [...leftOut].map(([kind, count]) => `${count} ${kind}`);
    lines.push(`not sent: ${kinds.join(', ')}`);
  }
  const compared = [path, endpoint.split(',')[0] ?? ''];
  lines.push(`To compare the keys: ${etcdkitLine(['diff', '--summary', ...compared])}`);
  return `${lines.join('\n')}\n`;
}

export function summaryJson(counts: ReplayCounts, seconds: number): string {
  const { sent, refused, otherBranch, unknownLeases, unknownOutcomes, leftOut, lateMillis } =
    counts;
  return `${JSON.stringify({
    sent,
    seconds,
    refused: Object.fromEntries(refused),
    other_branch: otherBranch,
    unknown_leases: unknownLeases,
    unknown_outcomes: unknownOutcomes,
    left_out: Object.fromEntries(leftOut),
    late_ms: Math.round(lateMillis),
  })}\n`;
}
