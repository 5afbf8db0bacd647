/** The rule for a server of k3s or RKE2 that does not find itself among the members. */

import { eventText, isCurrent } from '../../log-state.js';
import type { Rule, Verdict } from '../../verdict.js';
import { currentAuthors } from './authors.js';

export const unlistedAddresses: Rule = (facts) =>
  currentAuthors(facts).flatMap(({ name: author, log }): Verdict[] => {
    const event = log.events.find(
      (each) => each.kind === 'unlisted-address' && isCurrent(log, each),
    );
    if (event === undefined) return [];
    const [, name = author, own = 'another address'] =
      /expect: ([\w.-]+)=([^\s"\\]+)/.exec(event.text) ?? [];
    const entries = /Found \[(.*)\], expect/.exec(event.text)?.[1]?.split(' ') ?? [];
    const listed = entries.find((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
    return [
      {
        id: 'peer-url-differs',
        members: [author],
        title:
          listed === undefined
            ? `${name} is at ${own}, but its cluster has no member with that name and peer URL`
            : `The address of ${name} has changed: it is at ${own}, but its peer URL in the cluster is ${listed}`,
        evidence: [eventText(event)],
        next: [
          {
            text: 'Give the machine the address that the cluster lists, set that as node-ip of k3s or RKE2, and restart the service',
          },
        ],
      },
    ];
  });
