/**
 * The doctor's rule for an endpoint that does not answer or refuses the doctor. It runs after the
 * rules that find causes, and says what is known about the endpoint when none of them has.
 */

import { addressOf } from '../../../client/endpoint.js';
import { clusterCommand, commandAt, fileCommand, rootDoctorAt } from '../advice.js';
import type { Facts, PortFacts, ServerFacts } from '../facts.js';
import { answering, isDown, isSilent } from '../member-state.js';
import { procedure } from '../procedure.js';
import { hasLeader, isExplained, portsAt, type Subject, subjectsOf } from '../subjects.js';
import { receives, shareAddress } from '../urls.js';
import {
  type DraftVerdict,
  OBSERVED,
  type Procedure,
  type Rule,
  type Step,
  type SymptomRule,
} from '../verdict.js';
import { hasExpired } from './certificates.js';
import { checkedTexts, firstStartSteps, moreEvidenceSteps } from './unexplained.js';

/** Reports the endpoints given by the user that do not answer, unless another rule says why. */
export const connection: SymptomRule = (facts, causes) =>
  facts.servers.flatMap((server) => verdictOnEndpoint(facts, server, causes) ?? []);

/** Reports the endpoints whose member is too slow to answer. The causes of that come before it. */
export const overloadedServers: Rule = ({ servers }) =>
  servers
    .filter(({ isNamed, isOverloaded }) => isNamed && isOverloaded)
    .map(({ endpoint, failure }) => ({
      id: 'no-answer',
      title: `${endpoint} does not answer: ${failure?.problem}`,
      evidence: ['its metrics show that it runs and has a leader'],
      next: [
        {
          text: 'To examine it in full, raise --command-timeout and --dial-timeout',
          optional: true,
        },
      ],
    }));

function verdictOnEndpoint(
  facts: Facts,
  server: ServerFacts,
  causes: readonly DraftVerdict[],
): DraftVerdict | undefined {
  const { failure, memberId, isRepairing, stranger } = server;
  // Repairs, overload, other clusters and expired certificates have rules of their own.
  if (failure === undefined || isRepairing || server.isOverloaded || stranger || hasExpired(server))
    return undefined;
  const subject = subjectAt(facts, server);
  if (subject !== undefined && isExplained(subject, causes)) return undefined;
  if (memberId !== undefined) {
    // The endpoint belongs to a member. If that member is down, `quorum.ts` reports it. So report
    // it here only if it runs but rejects the doctor.
    return rejectsDoctor(server, subject) ? noAnswer(facts, server, subject) : undefined;
  }
  if (mayBeDown(facts, server)) return undefined;
  // A list that comes from metrics has no addresses, and may lack members.
  const isListed = facts.members.some(({ clientUrls }) => clientUrls.length > 0);
  const hasCurrentMembers = isListed && (hasLeader(facts) || answering(facts).length > 0);
  // After a TLS error some server does run there, and it may be a member under another address.
  return hasCurrentMembers && failure.layer !== 'tls'
    ? notAMember(facts, server)
    : noAnswer(facts, server, subject);
}

/** Whether a member runs, but does not tell its status at an endpoint that the user has named. */
function rejectsDoctor(
  { isNamed, status, failure }: ServerFacts,
  subject: Subject | undefined,
): boolean {
  if (!isNamed || status !== undefined) return false;
  if (subject?.condition === 'running') return true;
  return subject?.condition === 'serving' && failure?.layer === 'tls';
}

/** Returns the member that should answer at a server's endpoint, if the facts show one. */
function subjectAt(facts: Facts, { endpoint, memberId }: ServerFacts): Subject | undefined {
  const subjects = subjectsOf(facts);
  const [only] = subjects.length === 1 && facts.members.length === 0 ? subjects : [];
  return (
    subjects.find(({ member }) => member !== undefined && member.id === memberId) ??
    subjects.find(({ clientUrls }) => shareAddress(clientUrls, [endpoint])) ??
    subjects.find(
      ({ settings, clientUrls }) =>
        settings && clientUrls.some((url) => receives(url, endpoint, settings.hosts)),
    ) ??
    (only?.clientUrls.length === 0 ? only : undefined)
  );
}

/** Whether an endpoint may be another address of a member that is known to be down. */
function mayBeDown(facts: Facts, { endpoint }: ServerFacts): boolean {
  const port = portOf(endpoint);
  return facts.members.some((member) => {
    const { clientUrls } = member;
    const isPossible = clientUrls.length === 0 || clientUrls.some((url) => portOf(url) === port);
    return isPossible && isDown(facts, member);
  });
}

function portOf(endpoint: string): string | undefined {
  return /:(\d+)\/?$/.exec(endpoint)?.[1];
}

/** Matches the errors that a cluster with authentication returns if the user lacks permission. */
export const NEEDS_LOGIN = /user name is empty|permission denied/;
const WRONG_LOGIN = /invalid user ID or password/;

const FORGOTTEN_PASSWORD: Procedure = procedure(
  ['restore'],
  [
    {
      text: "Check the name and the password. If the root password is lost, stop the members, and restore one member's database on all of them with authentication turned off, which keeps keys, users and roles",
      command: fileCommand([
        'snapshot',
        'restore',
        'DATA_DIR',
        '--skip-hash-check',
        '--disable-auth',
        '--data-dir=NEW_DATA_DIR',
      ]),
      optional: true,
    },
  ],
);

/** Returns the verdict for an endpoint that did not tell its status, by how the attempt failed. */
function noAnswer(facts: Facts, server: ServerFacts, subject: Subject | undefined): DraftVerdict {
  const { endpoint, failure } = server;
  const problem = failure?.problem ?? 'no answer';
  if (failure?.layer === 'call') return refusedCall(facts, endpoint, problem);
  const [port] = portsAt(facts, 'client', [endpoint]);
  if (port?.state === 'foreign') return otherProgram(endpoint, port);

  const isStopped =
    failure?.layer === 'tcp' &&
    !isSilent(server) &&
    (subject?.condition ?? 'stopped') === 'stopped';
  const verdict: DraftVerdict = {
    id: 'no-answer',
    title: `${endpoint} does not answer: ${problem}`,
    evidence: [
      ...(failure?.hint === undefined ? [] : [failure.hint]),
      ...(subject?.condition === 'running' ? [`${subject.name} runs`] : []),
    ],
    next: [],
  };
  if (!isStopped)
    return isSilent(server) ? { ...verdict, next: silentSteps(facts, server, subject) } : verdict;

  const last = subject?.log?.events.at(-1);
  if (subject !== undefined && last?.kind === 'stopped') {
    return {
      ...verdict,
      title: `${subject.name} was stopped by a signal`,
      evidence: [`${endpoint}: ${problem}`, `its log ends with: ${last.text}`],
      next: firstStartSteps(subject),
    };
  }
  const next = stoppedSteps(facts, subject);
  const wasExamined = Boolean(subject?.settings ?? subject?.directory ?? subject?.log);
  if (!wasExamined) return { ...verdict, next };
  const title = `${verdict.title}; the cause was not found`;
  return { ...verdict, title, evidence: checkedTexts(facts, subject), next };
}

/** Returns the verdict for a server that accepts the connection, but refuses the Status call. */
function refusedCall(facts: Facts, endpoint: string, problem: string): DraftVerdict {
  const verdict = {
    id: 'refused' as const,
    premises: [OBSERVED],
    title: `${endpoint} refuses the status request: ${problem}`,
    evidence: [],
  };
  if (NEEDS_LOGIN.test(problem)) {
    const command = rootDoctorAt(facts, endpoint);
    return { ...verdict, next: [{ text: 'Log in as root', command }] };
  }
  return { ...verdict, next: WRONG_LOGIN.test(problem) ? [FORGOTTEN_PASSWORD] : [] };
}

function otherProgram(endpoint: string, { process, detail }: PortFacts): DraftVerdict {
  return {
    id: 'no-answer',
    title: `${endpoint} is not etcd: another program answers there, as ${detail}`,
    evidence: process ? [`${process.name} (process ${process.id}) listens there`] : [],
    next: [
      {
        text: "Correct the endpoint. If it is a member's address, stop that program, which keeps the member from starting",
      },
    ],
  };
}

function stoppedSteps(facts: Facts, subject: Subject | undefined): readonly Step[] {
  // The rule for damaged directories gives the advice in this case.
  if (subject?.directory?.damage.length) return [];
  const start = subject
    ? firstStartSteps(subject)
    : [{ text: 'If nobody has tried to start the server, start it' }];
  return [...start, ...moreEvidenceSteps(facts, subject)];
}

/**
 * Returns the steps for a server that accepts connections but does not answer, as etcd does until
 * it has a leader.
 */
function silentSteps(
  facts: Facts,
  { endpoint }: ServerFacts,
  subject: Subject | undefined,
): readonly Step[] {
  const more = moreEvidenceSteps(facts, subject);
  if (facts.servers.length > 1 || subject?.settings !== undefined) return more;
  const command = commandAt(facts, ['doctor', endpoint, 'OTHER_ENDPOINT'], []);
  const text = 'If it is running, it waits for the other members: run the doctor against them too';
  return [{ text, command, optional: true }, ...more];
}

/**
 * Returns the verdict for an endpoint that belongs to no member. The endpoint may be the address of
 * a removed member: such a member stops running, and the cluster forgets its address.
 */
function notAMember(facts: Facts, { endpoint, failure }: ServerFacts): DraftVerdict {
  const host = /^(.*):\d+/.exec(addressOf(endpoint))?.[1] ?? 'HOST';
  const urls = facts.members.flatMap(({ clientUrls }) => clientUrls);
  const [peer = 'http://HOST:2380'] = facts.members.flatMap(({ peerUrls }) => peerUrls);
  const peerUrl = peer.replace(/(?<=:\/\/).*(?=:\d+)/, host);
  const words = ['member', 'add', 'NAME', `--peer-urls=${peerUrl}`];
  return {
    id: 'not-a-member',
    title: `${endpoint} is not a member of the cluster: it was removed, or the address is wrong`,
    evidence: [
      `${endpoint}: ${failure?.problem ?? 'no answer'}`,
      `the members are at ${urls.join(', ')}`,
    ],
    next: [
      {
        text: 'If it was removed by mistake, add it again with its name and its peer URL',
        command: clusterCommand(facts, words, answering(facts)),
      },
      {
        text: 'Then start it with an empty data directory and the settings that this command prints',
      },
    ],
  };
}
