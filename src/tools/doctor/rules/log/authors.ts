/** Relates server logs to members, and to what the doctor has observed for itself. */

import { commandAt, fileCommand } from '../../advice.js';
import type { Facts } from '../../facts.js';
import type { LogFacts } from '../../log-facts.js';
import {
  failureOf,
  lackOfLeader,
  outgoingErrors,
  ownPeerUrls,
  peersOf,
  podAt,
} from '../../log-state.js';
import { answering } from '../../member-state.js';
import { kubectl, platformOf } from '../../platform.js';
import { type Subject, subjectsOf } from '../../subjects.js';
import { shareAddress } from '../../urls.js';
import type { Step } from '../../verdict.js';

/** A member whose server log the doctor has read. */
export type Author = Subject & { readonly log: LogFacts };

/** The clocks of two members may differ by this much without anybody noticing. */
const CLOCK_MILLIS = 10_000;

export function authorsIn(facts: Facts): readonly Author[] {
  return subjectsOf(facts).filter((each): each is Author => each.log !== undefined);
}

/** Returns the authors whose logs may still be true: nothing shows that they have served since. */
export function currentAuthors(facts: Facts): readonly Author[] {
  return authorsIn(facts).filter(
    ({ condition, log }) =>
      condition !== 'serving' && !hasRunSince(log, facts) && !isRetired(log, facts),
  );
}

/**
 * Whether a member was replaced on purpose: it was removed while it served, nothing has started it
 * again, and a member that joined just before or later has served after it.
 */
export function isRetired(log: LogFacts, { logs = [] }: Facts): boolean {
  const failure = failureOf(log);
  if (failure?.kind !== 'removed' || !log.run.hasServed) return false;
  const { firstTime: removal = 0, preceding = [] } = failure;
  const isNewcomer = (id: string): boolean =>
    preceding.some(({ kind, text }) => kind === 'addition' && text.startsWith(id)) ||
    !log.members.some((member) => member.id === id);
  return logs.some(
    ({ memberId, clusterId, run }) =>
      memberId !== undefined &&
      memberId !== log.memberId &&
      clusterId === log.clusterId &&
      isNewcomer(memberId) &&
      run.hasServed &&
      (run.lastTime ?? 0) >= removal - CLOCK_MILLIS,
  );
}

/** Whether another log shows that the member has connected after its own log ended. */
function hasRunSince({ memberId, runs }: LogFacts, { logs = [] }: Facts): boolean {
  const { end, lastTime = Number.POSITIVE_INFINITY } = runs.at(-1) ?? {};
  const views = logs.flatMap(({ members }) => members.filter(({ id }) => id === memberId));
  return (
    end !== undefined && views.some(({ connectedAt = 0 }) => connectedAt > lastTime + CLOCK_MILLIS)
  );
}

/** Whether the logs are all that tells of the cluster's state. */
export function hasOnlyLogs(facts: Facts): boolean {
  return answering(facts).length === 0 && facts.members.length === 0;
}

/** Whether a member lacks a leader, or another member keeps failing to connect to it. */
export function isCutOff({ log }: Author, { logs = [] }: Facts): boolean {
  const isMissed = logs
    .flatMap(outgoingErrors)
    .some(({ peerId }) => peerId !== undefined && peerId === log.memberId);
  return lackOfLeader(log) !== undefined || (isMissed && log.run.end === undefined);
}

/** Returns the name of a member that a log knows by its id. */
export function peerName(id: string | undefined, { log }: Author, facts: Facts): string {
  if (id === undefined) return 'another member';
  const peer = peersOf(log).find((each) => each.id === id);
  // A member that has failed to join does not know its id.
  const subject =
    subjectsOf(facts).find((each) => (each.member?.id ?? each.log?.memberId) === id) ??
    authorsIn(facts).find((each) => shareAddress(ownPeerUrls(each.log), peer?.peerUrls ?? []));
  return subject?.name ?? peer?.name ?? id;
}

/** Returns the command that shows which members serve, which no server log can. */
export function healthCommand(author: Author, facts: Facts): string {
  const platform = platformOf(author);
  const pod = peersOf(author.log)
    .map(({ peerUrls }) => podAt(peerUrls))
    .find(Boolean);
  const words = ['endpoint', 'health', '--cluster'];
  if (platform?.kind === 'talos') return 'talosctl -n ALL_CONTROL_PLANE_NODES etcd status';
  if (platform?.kind === 'pod' && pod)
    return kubectl(platform, 'exec', pod.name, '--', 'etcdctl', ...words);
  return commandAt(facts, words, ['OTHER_MEMBERS']);
}

/** Returns the step that lets the doctor observe what a log only reports. */
export function examineStep(
  { name, directory }: Pick<Subject, 'name' | 'directory'>,
  facts: Facts,
): Step {
  return {
    text: `Run the doctor on the data directory of ${name}, or a copy of it, together with the running members. It then prints the repair with the least data loss`,
    // The path in a log may be that of a container.
    command: doctorCommand(facts, directory?.path ?? 'DATA_DIR'),
  };
}

/** Returns the command with which the doctor examines `subject` and the running members. */
export function doctorCommand(facts: Facts, subject: string): string {
  const endpoints = answering(facts).map(({ endpoint }) => endpoint);
  return commandAt(facts, ['doctor', subject], endpoints.length > 0 ? endpoints : ['ALL_MEMBERS']);
}

/** Returns the step that gives the doctor the logs of further members. */
export function moreLogsStep(whose: string): Step {
  return {
    text: `Give the doctor the server log of ${whose} too`,
    command: fileCommand(['doctor', '--log=DIRECTORY_WITH_ALL_LOGS']),
    optional: true,
  };
}
