import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { type ExaminedLogs, examineLogs, type LogInputs } from '../collect/examine-logs.js';
import { Omissions } from '../collect/omissions.js';
import type { Facts } from '../facts.js';
import { type PrometheusSource, withHistory } from '../prometheus/history.js';

/** The server logs of `ui --log`. They are read once, since one of them may be a pipe. */
export interface ShownLogs extends ExaminedLogs {
  readonly omissions: readonly string[];
  readonly failures: readonly string[];
}

export async function readShownLogs(inputs: LogInputs): Promise<ShownLogs> {
  const omissions = new Omissions();
  return {
    ...(await examineLogs(inputs, [], omissions)),
    omissions: omissions.all,
    failures: omissions.failures,
  };
}

/** What an examination knows of the past. Prometheus is asked anew each time. */
export interface Past {
  readonly logs?: ShownLogs | undefined;
  readonly prometheus: PrometheusSource | undefined;
}

/** Adds the past to the facts of an examination or, without those, to empty ones. */
export function withPast({ logs, prometheus }: Past, present: Facts = noFacts()): Promise<Facts> {
  return withHistory(logs === undefined ? present : withLogs(logs, present), prometheus);
}

/**
 * Examines the past alone, without a cluster or its files.
 * @throws ToolError if neither the server logs nor Prometheus have anything about etcd
 */
export async function requirePast(past: Past): Promise<Facts> {
  const facts = await withPast(past);
  if (facts.logs?.length || facts.history || facts.savedMetrics || facts.savedAlarms) return facts;
  throw new ToolError('failed', facts.omissions.map(shownText).join('\n'));
}

export function withLogs(
  { logs, logIntake, slowness, savedMetrics, savedAlarms, omissions, failures }: ShownLogs,
  facts: Facts = noFacts(),
): Facts {
  return {
    ...facts,
    logs,
    logIntake,
    savedMetrics,
    savedAlarms,
    // What was going on when the logs were read need not be going on when the page asks.
    slowness: slowness && { ...slowness, readAt: facts.atMillis },
    omissions: [...omissions, ...facts.omissions],
    failures: [...failures, ...(facts.failures ?? [])],
  };
}

function noFacts(): Facts {
  return {
    atMillis: nodeClock.wallMillis(),
    connectionFlags: [],
    servers: [],
    members: [],
    hashes: undefined,
    ranges: undefined,
    directories: [],
    omissions: [],
  };
}
