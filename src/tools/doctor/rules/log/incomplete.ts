/** The rule for server logs that show no known problem, but do not show that all is well either. */

import type { Facts } from '../../facts.js';
import { coverageText } from '../../log-coverage.js';
import {
  endsInStart,
  finalWarnings,
  isCurrent,
  timeText,
  unexplainedText,
} from '../../log-state.js';
import { incidentsOf } from '../../slowness/incidents.js';
import type { Rule, Step } from '../../verdict.js';
import { type Author, currentAuthors, hasOnlyLogs } from './authors.js';

/** Warnings this close to an incident of slowness are a part of it. */
const INCIDENT_EDGE_MILLIS = 10_000;

const READABLE_STEP: Step = {
  text: 'Give the doctor that whole log: as etcd wrote it, or as JSON lines or CSV with each line in the field "message" and its member in "pod"',
};
const STDERR_STEP: Step = {
  text: "Give the doctor etcd's own server log. etcd writes it to stderr, so `docker logs` and `crictl logs` need 2>&1",
};
const OBSERVE_STEP: Step = {
  text: 'The cluster may or may not be healthy. Add --endpoints, or the whole logs of all members',
};

/** Applies only if there is no other verdict. */
export const incompleteLogs: Rule = (facts) => {
  const { logs, logIntake, failures = [], servers, directories, omissions, slowness } = facts;
  if (logs === undefined) return [];
  const inputSteps = [
    ...(logIntake?.hasUnread ? [READABLE_STEP] : []),
    ...(logIntake?.hasPathWithoutEtcd ? [STDERR_STEP] : []),
  ];
  if (logs.length + servers.length + directories.length === 0) {
    const title = slowness
      ? 'Incomplete: the end of the server log could not be read'
      : 'Nothing was examined';
    return [
      {
        id: 'incomplete',
        title,
        evidence: omissions,
        next: inputSteps.length > 0 ? inputSteps : [STDERR_STEP],
      },
    ];
  }
  const hasUnread = inputSteps.length > 0;
  const doubts = hasOnlyLogs(facts)
    ? currentAuthors(facts).flatMap((author) => doubtsAbout(author, facts))
    : [];
  if (!hasUnread && doubts.length === 0) return [];
  const where = logs.length > 0 ? ` in ${coverageText(logs)}` : '';
  const limit = hasUnread ? 'a part of the input could not be read' : 'the lines are inconclusive';
  return [
    {
      id: 'incomplete',
      title: `Incomplete: no current problem was seen${where}, but ${limit}`,
      evidence: [...failures, ...doubts],
      next: [...inputSteps, ...(doubts.length > 0 ? [OBSERVE_STEP] : [])],
    },
  ];
};

/** Returns what keeps a member's log from counting as healthy. */
export function doubtsAbout({ name, log }: Author, facts: Facts): readonly string[] {
  const { lastTime } = log.run;
  const doubts = (log.unexplained ?? [])
    .filter((error) => !error.isOutlived && isCurrent(log, error))
    .map((error) => unexplainedText(error, name));
  if (log.isFragment) doubts.push(`the log of ${name} has no line that only etcd writes`);
  if (endsInStart(log)) {
    const when = lastTime === undefined ? '' : ` at ${timeText(lastTime)}`;
    doubts.push(
      `the log of ${name} ends${when}, before it was ready to serve. It may still be starting, or have been killed, for example for exceeding a memory limit`,
    );
  }
  const warnings = finalWarnings(log);
  if (warnings !== undefined && !isInIncident(warnings.lastTime, facts)) {
    const last = warnings.lastMessage ? `; the last is: ${warnings.lastMessage}` : '';
    doubts.push(`the log of ${name} ends with ${warnings.count} warnings or errors${last}`);
  }
  return doubts;
}

function isInIncident(time: number | undefined, facts: Facts): boolean {
  return (
    time !== undefined &&
    incidentsOf(facts).some(({ start, end }) => time >= start && time <= end + INCIDENT_EDGE_MILLIS)
  );
}
