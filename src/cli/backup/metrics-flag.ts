import { valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Outcome, OutcomeKind } from '../../tools/backup/backup-metrics.js';

/** Flag of the commands that can write their outcome to a metrics file for node_exporter. */
export const METRICS_FLAG = {
  'metrics-file': valueFlag(
    'string',
    '',
    'file for metrics about the outcome, which node_exporter reads: /var/lib/node_exporter/etcd.prom',
  ),
};

/**
 * Writes the outcome of a backup or of a drill to the file that `--metrics-file` names.
 * @param path the value of the flag; if it is empty, nothing is written
 * @param outcome undefined if the backup or the drill failed
 * @throws ErrnoException
 */
export async function recordOutcome(
  path: string,
  what: OutcomeKind,
  outcome: Outcome | undefined,
): Promise<void> {
  if (path === '') return;
  const { updateMetricsFile } = await import('../../tools/backup/metrics-file.js');
  const failure = {
    endedAt: nodeClock.wallMillis(),
    isSuccess: false,
    durationMillis: undefined,
    bytes: undefined,
  };
  await updateMetricsFile({ fs: nodeFs, random: nodeRandom, path }, what, outcome ?? failure);
}
