import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { logStatistics } from '../../replay/outcomes/log-statistics.js';
import type { MemberLog } from '../../replay/outcomes/member-log.js';
import type { Pace } from './log-replay.js';
import { logHasTimes } from './request-times.js';

/** Number of writes per second to send if the log does not show the original rate. */
const DEFAULT_RATE = 100;

interface ChosenPace {
  readonly pace: Pace;
  /** Whether the pace is a rate that was derived from the log, and not from the default. */
  readonly isAverage: boolean;
}

/**
 * Chooses how fast `wal replay` sends the writes of a log. A log of etcdkit has the time of each
 * request, so its pauses are repeated. A log of etcd has no times, so its writes are sent at an
 * even rate: the log's average if that can be estimated, or else a default.
 * @param speed the factor by which the replay is faster than the original; infinite for no pauses
 * @param isUnpacked whether the files come from an archive, so that their timestamps mean nothing
 */
export async function choosePace(
  log: MemberLog,
  speed: number,
  isUnpacked = false,
): Promise<ChosenPace> {
  if (speed === Number.POSITIVE_INFINITY) return { pace: { kind: 'at-once' }, isAverage: false };
  if (await logHasTimes((take) => log.reader.entries(take))) {
    return { pace: { kind: 'recorded', speed }, isAverage: false };
  }
  const { perSecond: average } = await logStatistics(nodeFs, log, {
    depth: 0,
    separator: '/',
    isUnpacked,
    scope: 'v3-requests',
  });
  const perSecond = Math.max(1, Math.round((average ?? DEFAULT_RATE) * speed));
  return { pace: { kind: 'rate', perSecond }, isAverage: average !== undefined };
}
