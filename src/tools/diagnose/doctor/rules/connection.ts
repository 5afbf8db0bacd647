import { addressOf } from '../../../../client/endpoint.js';
import {
  answering,
  clusterCommand,
  commandLine,
  isSilent,
  OTHER_FLAGS,
  startCommand,
} from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { isDown } from '../member-state.js';
import type { Rule, Step, Verdict } from '../verdict.js';
import { hasExpired } from './certificates.js';

/** Reports endpoints given by the user that do not answer and belong to no known member. */
export const connection: Rule = (facts) =>
  facts.servers
    .filter(({ failure, memberId }) => failure !== undefined && memberId === undefined)
    .filter(
      (server) => server.isRepairing !== true && !hasExpired(server) && !mayBeDown(facts, server),
    )
    .map((server) => (facts.members.length > 0 ? foreign : unreachable)(facts, server));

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

function unreachable(facts: Facts, server: ServerFacts): Verdict {
  const { endpoint, failure } = server;
  const problem = failure?.problem ?? 'no answer';
  if (failure?.layer === 'call') {
    const flags = facts.connectionFlags.filter((flag) => !flag.startsWith('--user='));
    const login = commandLine(['etcdkit', 'doctor', endpoint, ...flags, '--user=root']);
    return {
      id: 'refused',
      title: `${endpoint} refuses to tell its status: ${problem}`,
      evidence: [],
      next: NEEDS_LOGIN.test(problem) ? [{ text: 'Log in as root', command: login }] : [],
    };
  }
  return {
    id: 'no-answer',
    title: `${endpoint} does not answer: ${problem}`,
    evidence: failure?.hint === undefined ? [] : [failure.hint],
    next: stepsTo(facts, server),
  };
}

/** Returns the steps to take if a server does not answer. */
function stepsTo(facts: Facts, server: ServerFacts): readonly Step[] {
  const { endpoint, failure } = server;
  if (isSilent(server)) {
    const words = ['etcdkit', 'doctor', endpoint, 'OTHER_ENDPOINT', ...facts.connectionFlags];
    const text = 'If it runs, it waits for the other members: let the doctor ask them, too';
    return [{ text, command: commandLine(words) }];
  }
  if (failure?.layer !== 'tcp') return [];
  const address = addressOf(endpoint);
  for (const directory of facts.directories) {
    const { self, damage } = directory;
    const isOwn = self?.clientUrls.some((url) => addressOf(url) === address);
    if (self === undefined || isOwn !== true || damage.length > 0) continue;
    return [{ text: `Start it ${OTHER_FLAGS}`, command: startCommand(directory, self) }];
  }
  return [
    {
      text: 'Start the server. If it does not start, this says why, on its machine',
      command: 'etcdkit doctor DATA_DIR',
    },
  ];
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
