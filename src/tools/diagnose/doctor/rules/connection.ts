import { addressOf } from '../../../../client/endpoint.js';
import { answering, clusterCommand, commandLine, isSilent } from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { isDown } from '../member-state.js';
import { hasLeader, isExplained, portsAt, type Subject, subjectsOf } from '../subjects.js';
import { receives, shareAddress } from '../urls.js';
import type { Step, SymptomRule, Verdict } from '../verdict.js';
import { hasExpired } from './certificates.js';
import { checkedTexts, firstStartSteps, moreEvidenceSteps } from './unexplained.js';

/** Reports the endpoints given by the user that do not answer, unless another rule says why. */
export const connection: SymptomRule = (facts, causes) =>
  facts.servers.flatMap((server) => {
    const { failure, memberId, isRepairing, stranger, status } = server;
    if (failure === undefined || isRepairing || stranger || hasExpired(server)) return [];
    const subject = subjectAt(facts, server);
    if (subject !== undefined && isExplained(subject, causes)) return [];
    if (memberId !== undefined) {
      // The rules for members report those that are down. This one runs, and turns the doctor away.
      const isTurnedAway =
        subject?.condition === 'running' ||
        (failure.layer === 'tls' && subject?.condition === 'serving');
      return server.isNamed && status === undefined && isTurnedAway
        ? unreachable(facts, server, subject)
        : [];
    }
    if (mayBeDown(facts, server)) return [];
    const isForeign = facts.members.length > 0 && (hasLeader(facts) || answering(facts).length > 0);
    return isForeign && failure.layer !== 'tls'
      ? foreign(facts, server)
      : unreachable(facts, server, subject);
  });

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
const NEEDS_LOGIN = /user name is empty|permission denied/;
const WRONG_LOGIN = /invalid user ID or password/;

const FORGOTTEN_PASSWORD: readonly Step[] = [
  {
    text: 'Check the name and the password. If that of root is forgotten, stop the members, and restore the database of one on all with authentication turned off, which keeps keys, users and roles',
    command:
      'etcdkit snapshot restore DATA_DIR --skip-hash-check --disable-auth --data-dir=NEW_DATA_DIR',
    optional: true,
  },
];

function unreachable(facts: Facts, server: ServerFacts, subject: Subject | undefined): Verdict {
  const { endpoint, failure } = server;
  const problem = failure?.problem ?? 'no answer';
  if (failure?.layer === 'call') {
    const flags = facts.connectionFlags.filter((flag) => !flag.startsWith('--user='));
    const login = commandLine(['etcdkit', 'doctor', endpoint, ...flags, '--user=root']);
    return {
      id: 'refused',
      title: `${endpoint} refuses to tell its status: ${problem}`,
      evidence: [],
      next: NEEDS_LOGIN.test(problem)
        ? [{ text: 'Log in as root', command: login }]
        : WRONG_LOGIN.test(problem)
          ? FORGOTTEN_PASSWORD
          : [],
    };
  }
  const [port] = portsAt(facts, 'client', [endpoint]);
  const hints = failure?.hint === undefined ? [] : [failure.hint];
  if (port?.state === 'foreign') {
    const process = port.process
      ? [`${port.process.name} (process ${port.process.id}) listens there`]
      : [];
    return {
      id: 'no-answer',
      title: `${endpoint} is not etcd: another program answers there, as ${port.detail}`,
      evidence: process,
      next: [
        {
          text: "Correct the endpoint. If it is a member's address, stop that program, which keeps the member from starting",
        },
      ],
    };
  }
  const isStopped =
    failure?.layer === 'tcp' &&
    !isSilent(server) &&
    (subject?.condition ?? 'stopped') === 'stopped';
  const last = subject?.log?.events.at(-1);
  if (isStopped && subject !== undefined && last?.kind === 'stopped') {
    return {
      id: 'no-answer',
      title: `${subject.name} was stopped by a signal`,
      evidence: [`${endpoint}: ${problem}`, `its log ends with: ${last.text}`],
      next: firstStartSteps(subject),
    };
  }
  const isExamined = isStopped && Boolean(subject?.settings ?? subject?.directory ?? subject?.log);
  const title = `${endpoint} does not answer: ${problem}`;
  return {
    id: 'no-answer',
    title: isExamined ? `The cause was not found: ${title}` : title,
    evidence: isExamined
      ? checkedTexts(facts, subject)
      : [...hints, ...(subject?.condition === 'running' ? [`${subject.name} runs`] : [])],
    next: isStopped
      ? stoppedSteps(facts, subject)
      : isSilent(server)
        ? silentSteps(facts, server, subject)
        : [],
  };
}

function stoppedSteps(facts: Facts, subject: Subject | undefined): readonly Step[] {
  if (subject?.directory?.damage.length) return [];
  const start = subject
    ? firstStartSteps(subject)
    : [{ text: 'If nobody has tried to start the server, start it' }];
  return [...start, ...moreEvidenceSteps(facts, subject)];
}

function silentSteps(
  facts: Facts,
  { endpoint }: ServerFacts,
  subject: Subject | undefined,
): readonly Step[] {
  const more = moreEvidenceSteps(facts, subject);
  if (facts.servers.length > 1 || subject?.settings !== undefined) return more;
  const words = ['etcdkit', 'doctor', endpoint, 'OTHER_ENDPOINT', ...facts.connectionFlags];
  const text = 'If it runs, it waits for the other members: let the doctor ask them, too';
  return [{ text, command: commandLine(words), optional: true }, ...more];
}

/**
 * Returns the verdict for an endpoint that belongs to no member. The endpoint may be the address of
 * a removed member: such a member stops running, and the cluster forgets its address.
 */
function foreign(facts: Facts, { endpoint, failure }: ServerFacts): Verdict {
  const host = /^(.*):\d+/.exec(addressOf(endpoint))?.[1] ?? 'HOST';
  const urls = facts.members.flatMap(({ clientUrls }) => clientUrls);
  const [peer = 'http://HOST:2380'] = facts.members.flatMap(({ peerUrls }) => peerUrls);
  const peerUrl = peer.replace(/(?<=:\/\/).*(?=:\d+)/, host);
  const words = ['member', 'add', 'NAME', `--peer-urls=${peerUrl}`];
  return {
    id: 'not-a-member',
    title: `${endpoint} is no member of the cluster: it was removed, or the address is wrong`,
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
