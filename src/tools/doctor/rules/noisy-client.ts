/**
 * The doctor's rules about clients and the limits file (`serve --limits-file`) of an etcdkit
 * member. They use the member's list of clients, which etcd does not have.
 */

import { counted } from '../../../base/counted.js';
import { humanizeBytes } from '../../../base/go-format.js';
import { clusterCommand } from '../advice.js';
import type { ClientGroup, ServerFacts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import type { Rule } from '../verdict.js';
import { hasLargeReads, hasTooManyWatches, MANY_WATCHES } from './clients.js';
import { clientName, type LimitedFigure, largestClient, limitStep } from './limit-steps.js';

/** A client is noisy if it takes this fraction of a member's time. */
const NOISY_TIME_SHARE = 1 / 2;
/** If a noisy client has this many watchers, the proposed rule limits its watchers too. */
const NOTABLE_WATCHERS = 1000;

/** Returns the client that takes most of a member's time, or else one with very many watchers. */
function noisyOf(server: ServerFacts): ClientGroup | undefined {
  const busiest = largestClient(server, 'timeShare');
  if (busiest !== undefined && busiest.timeShare >= NOISY_TIME_SHARE) return busiest;
  const watching = largestClient(server, 'watchers');
  return watching !== undefined && watching.watchers >= MANY_WATCHES ? watching : undefined;
}

/**
 * Reports a client that takes most of a member's time or has very many watchers, unless a more
 * specific rule in `clients.ts` already reports this member.
 */
export const noisyClient: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const client = noisyOf(server);
    if (client === undefined || hasLargeReads(server) || hasTooManyWatches(server)) return [];
    const { timeShare, requestsPerSecond, bytesPerSecond, watchers, heldBytes } = client;
    const figures: LimitedFigure[] = [];
    if (timeShare >= NOISY_TIME_SHARE) {
      if (requestsPerSecond >= 1) figures.push('requestsPerSecond');
      figures.push('bytesPerSecond');
    }
    if (watchers >= NOTABLE_WATCHERS) figures.push('watchers');
    return [
      {
        id: 'noisy-client',
        title: 'One client dominates a member',
        evidence: [
          `${serverName(facts, server)}: ${clientName(client)} takes ${Math.round(100 * timeShare)}% of the time`,
          `It has ${Math.round(requestsPerSecond)} requests and ${humanizeBytes(Math.round(bytesPerSecond))} a second, ${counted(watchers, 'watcher')} and ${humanizeBytes(heldBytes)} of memory`,
        ],
        next: [
          limitStep(server, client, figures),
          {
            text: 'See all clients',
            command: clusterCommand(facts, ['endpoint', 'clients'], [server]),
          },
        ],
      },
    ];
  });

/** Reports rules of the limits file that are refusing requests. */
export const refusingRules: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const { refusingRules: rules = [], limits } = server;
    if (rules.length === 0) return [];
    return [
      {
        id: 'limit-refusals',
        title: 'A rule in the limits file refuses requests',
        evidence: rules.map(
          ({ name, refused }) =>
            `${serverName(facts, server)}: the rule ${name} has just refused ${refused}`,
        ),
        next: [
          {
            text: 'See whose requests are refused',
            command: clusterCommand(facts, ['endpoint', 'clients'], [server]),
          },
          { text: `If that is not intended, raise the limit in ${limits?.file}` },
        ],
      },
    ];
  });

/** Reports a limits file that the member has rejected. */
export const invalidLimits: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const { file = '', error = '' } = server.limits ?? {};
    if (error === '') return [];
    return [
      {
        id: 'invalid-limits',
        title: 'The limits file is invalid',
        evidence: [`${serverName(facts, server)}: ${file}: ${error}`],
        next: [{ text: 'Correct the file. Until then, the member would fail to restart' }],
      },
    ];
  });
