/** The rule for a member that does not fail, but that something else keeps stopping. */

import { formatGoMillis } from '../../../../base/go-format.js';
import { MINUTE } from '../../../../base/period.js';
import type { LogRun } from '../../log-facts.js';
import { startTexts, timeText } from '../../log-state.js';
import { kubectl, platformOf } from '../../platform.js';
import type { Rule, Step } from '../../verdict.js';
import { type Author, authorsIn } from './authors.js';

/** Fewer stops in a row may be maintenance. */
const MIN_STOPS = 4;
/** The longest time from one start of a loop to the next. The kubelet waits up to five minutes. */
const MAX_CYCLE_MILLIS = 15 * MINUTE;

export const restartLoops: Rule = (facts) =>
  authorsIn(facts).flatMap((author) => {
    const { name, log, condition } = author;
    const stops = stopsInLoop(log.runs, facts.atMillis);
    if (stops.length === 0 || condition === 'serving') return [];
    const isSignalled = 2 * stops.filter(({ end }) => end === 'signal').length > stops.length;
    const longest = Math.max(
      ...stops.map(({ startTime = 0, lastTime = 0 }) => lastTime - startTime),
    );
    return {
      id: 'restart-loop',
      members: [name],
      title: `${name} is in a restart loop: something has ${isSignalled ? 'stopped it with a signal' : 'killed it'} ${stops.length} times in a row`,
      evidence: [
        `since ${timeText(stops[0]?.startTime ?? 0)}, no run has logged for longer than ${formatGoMillis(1000 * Math.ceil(longest / 1000))}, and none has ended with an error`,
        ...startTexts(log),
      ],
      next: isSignalled
        ? senderSteps(author)
        : [
            {
              text: 'A process that exceeds its memory limit is killed without logging anything. Check the kernel log on its machine',
              command: 'journalctl -k --grep=oom',
            },
            ...senderSteps(author).slice(0, 1),
          ],
    };
  });

/** Returns the short runs at the end of a log that were ended from outside, if they make a loop. */
export function stopsInLoop(runs: readonly LogRun[], nowMillis: number): readonly LogRun[] {
  const stops: LogRun[] = [];
  const last = runs.at(-1);
  // A healthy member logs little, so a run without an end has lasted until now.
  let nextStart = last?.end === undefined ? nowMillis : (last.lastTime ?? 0);
  for (const run of runs.toReversed()) {
    if (
      run.end === 'error' ||
      run.startTime === undefined ||
      nextStart - run.startTime > MAX_CYCLE_MILLIS
    )
      break;
    if (run !== last || run.end === 'signal') stops.unshift(run);
    nextStart = run.startTime;
  }
  return stops.length >= MIN_STOPS ? stops : [];
}

/** Returns the steps that find out who stops a member. */
function senderSteps(author: Author): readonly Step[] {
  const platform = platformOf(author);
  const probe = 'See whether a liveness or startup probe fails';
  if (platform?.kind === 'pod')
    return [{ text: probe, command: kubectl(platform, 'describe', 'pod', platform.name ?? 'POD') }];
  if (platform?.kind === 'static-pod') {
    return [
      {
        text: `${probe}, or the pod's sandbox is replaced`,
        command: "journalctl -u kubelet --grep='probe|sandbox'",
      },
      {
        text: 'Check that the kubelet and the container runtime use the same cgroup driver. For "systemd", containerd needs SystemdCgroup = true',
        command:
          'grep -iE "cgroupDriver|SystemdCgroup" /var/lib/kubelet/config.yaml /etc/containerd/config.toml',
      },
    ];
  }
  return [
    {
      text: 'Check the log of its supervisor. Under Kubernetes, look for a failing liveness probe, and for a kubelet and a container runtime with different cgroup drivers; under systemd, for TimeoutStartSec',
    },
  ];
}
