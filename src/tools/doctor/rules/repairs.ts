import { commandLine, serverName } from '../advice.js';
import type { Rule } from '../verdict.js';

/** Reports members that wait for the state of another member. */
export const repairs: Rule = (facts) =>
  facts.servers
    .filter(({ isRepairing }) => isRepairing === true)
    .map((server) => {
      const { endpoint } = server;
      const words = ['etcdkit', 'doctor', endpoint, 'OTHER_ENDPOINT', ...facts.connectionFlags];
      const wait = { text: 'Leave it running: it serves again once it has the state' };
      const ask = {
        text: 'If that takes long, see whether the others run',
        command: commandLine(words),
      };
      return {
        id: 'repairing',
        title: `${serverName(facts, server)} repairs its database from another member`,
        evidence: [`${endpoint}: ${server.failure?.problem}`],
        next: facts.members.length === 0 ? [wait, ask] : [wait],
      };
    });
