/** Turns what the intake of server logs yields into facts. */

import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Facts } from '../facts.js';
import { filesMeantAsLogs } from '../log-coverage.js';
import { type ReadLogsOptions, readServerLogs } from '../server-log/read-logs.js';
import type { LogRecord, MemberLog } from '../server-log/record.js';
import { SlownessCollector } from '../slowness/digest/collector.js';
import type { TimeRange } from '../slowness-facts.js';
import { MemberHistory } from './log/member-history.js';
import { shortened } from './log/trouble.js';
import type { Omissions } from './omissions.js';
import { savedMetricsOf } from './saved-metrics.js';
import { withoutSecrets } from './settings/secrets.js';

const MAX_OMISSION_CHARACTERS = 600;

export interface LogInputs extends ReadLogsOptions {
  /** Files, directories, archives and pipes; `-` is standard input. */
  readonly paths: readonly string[];
  /** Those of the paths that are taken for logs only because they are nothing else. */
  readonly presumed?: readonly string[];
  /** Those of the paths that are examined in another way too, and need not have a log. */
  readonly optional?: readonly string[];
  /** Set if the doctor has found the paths itself, so that they need not have a log. */
  readonly areImplied?: boolean;
  /** Whether a cluster, its files or Prometheus are examined too. */
  readonly hasOtherSources?: boolean;
  /** The period in which incidents are sought. */
  readonly period?: TimeRange | undefined;
}

export type ExaminedLogs = Pick<
  Facts,
  'logs' | 'logIntake' | 'slowness' | 'savedMetrics' | 'savedAlarms'
>;

/**
 * @param secrets the secret values among the members' settings
 * @throws ToolError
 */
export async function examineLogs(
  inputs: LogInputs,
  secrets: readonly string[],
  omissions: Omissions,
): Promise<ExaminedLogs> {
  const { paths, period, presumed = [], optional = [], areImplied = false } = inputs;
  const intake = await readServerLogs(paths, () => new Digest(period), inputs);
  const { reader, account, pages, alarms } = intake;
  const withoutEtcd = intake.withoutEtcd.filter((path) => !optional.includes(path));
  const wrong = presumed.find((path) => withoutEtcd.includes(path));
  if (wrong !== undefined) {
    const message = `${wrong}: it has no etcd server log, and is not the data directory of a member`;
    throw new ToolError('invalid-argument', message);
  }
  for (const text of account.remarks) omissions.add(text);
  for (const path of withoutEtcd) {
    omissions.add(`${path === '-' ? 'the log' : path}: it has no etcd log lines`, !areImplied);
  }
  for (const text of account.unreadTexts) {
    omissions.add(shortened(withoutSecrets(text, secrets), MAX_OMISSION_CHARACTERS), true);
  }
  // The state of a member is judged by the end of its log. Past incidents do not depend on that.
  const whole = [...reader.histories].filter(([log]) => !log.isEndUnread);
  const logs = whole.map(([log, history]) => history.facts(log, secrets));
  const meant = filesMeantAsLogs(logs, account.filesWithoutEtcd);
  for (const { member, file } of meant) {
    omissions.add(
      `${file}: it is named like a log of ${member}, but has no line that only etcd writes; name it with --log if it has an error`,
      true,
    );
  }
  const hasOnlyPages = pages.length + alarms.length > 0 && reader.histories.size === 0;
  const savedMetrics = savedMetricsOf(pages, hasOnlyPages && !inputs.hasOtherSources, omissions);
  return {
    ...(pages.length > 0 && { savedMetrics }),
    ...(alarms.length > 0 && { savedAlarms: alarms }),
    logs: hasOnlyPages ? undefined : logs,
    logIntake: {
      hasUnread: account.unreadCount > 0,
      hasPathWithoutEtcd: meant.length > 0 || (withoutEtcd.length > 0 && !areImplied),
      skippedFiles: account.skippedFiles,
    },
    slowness: reader.slowness.finish(nodeClock.wallMillis()),
  };
}

class Digest {
  readonly slowness: SlownessCollector;
  readonly histories = new Map<MemberLog, MemberHistory>();

  constructor(period: TimeRange | undefined) {
    this.slowness = new SlownessCollector(period);
  }

  add(record: LogRecord, log: MemberLog): void {
    if (!this.histories.has(log)) this.histories.set(log, new MemberHistory());
    if (this.slowness.add(record, log)) this.histories.get(log)?.addRequest(record);
    else this.histories.get(log)?.add(record);
  }
}
