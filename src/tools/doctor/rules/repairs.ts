/**
 * The doctor's rule for etcdkit members that have found their own database or log damaged, and
 * refuse clients until they have fetched the state from the other members. Usually the user only
 * has to wait. But if all members are damaged, the wait never ends.
 */

import { REPAIR_NOTICES } from '../../../protocol/net/repair-notice.js';
import { commandAt, fileCommand } from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { serverName } from '../member-state.js';
import { procedure } from '../procedure.js';
import { type DraftVerdict, OBSERVED, type Rule, type Step } from '../verdict.js';
import {
  ALL_DAMAGED,
  donorsIn,
  isServerOf,
  LAST_RESORT,
  restoreClusterProcedure,
  restoreCommand,
} from './backup-steps.js';

const NEW_DIRECTORY = 'NEW_DATA_DIR';
const PLACEHOLDERS =
  '--name=NAME --initial-cluster=NAME=PEER_URL,... --initial-advertise-peer-urls=PEER_URL';

/** Reports members that wait for the state of another member. */
export const repairs: Rule = (facts) =>
  facts.servers
    .filter(({ isRepairing }) => isRepairing === true)
    .map((server) => repair(facts, server));

function repair(facts: Facts, server: ServerFacts): DraftVerdict {
  const { endpoint } = server;
  const name = serverName(facts, server);
  const verdict = {
    id: 'repairing' as const,
    premises: [OBSERVED],
    title: `${name} is repairing its database from another member`,
    evidence: [`${endpoint}: ${server.failure?.problem}`],
  };
  if (server.failure?.problem === REPAIR_NOTICES.log) {
    const text =
      'Leave it running, and start the other members: it needs a quorum without itself. Its server log says what it waits for';
    return { ...verdict, title: `${name} is recovering its log from the others`, next: [{ text }] };
  }
  const directory = facts.directories.find(({ members }) =>
    members.some((member) => isServerOf(server, member)),
  );
  const { state, members } = donorsIn(facts, directory?.clusterId);
  const own = members.find((member) => isServerOf(server, member));
  if (state === 'none' && own !== undefined) {
    return {
      ...verdict,
      title: `${name} cannot repair its database`,
      evidence: [...verdict.evidence, ALL_DAMAGED],
      next: [restoreClusterProcedure(NEW_DIRECTORY, own, members)],
    };
  }
  const withOthers = commandAt(facts, ['doctor', endpoint, 'OTHER_ENDPOINT'], []);
  const { servers } = facts;
  // A server that is repairing its files does not list the members. So the cluster may have intact
  // members that the doctor does not know of.
  if (members.length === 0 && servers.length > 1 && servers.every((each) => each.isRepairing)) {
    return {
      ...verdict,
      title: `${name} is waiting for the state of another member, but all that were examined are damaged`,
      next: [
        procedure(
          ['restore'],
          [
            {
              text: 'Unless the cluster has another member that is intact, the wait never ends. Stop all members, restore the same backup into a new directory for each, and start them with those',
              command: `${restoreCommand(NEW_DIRECTORY, undefined, [])} ${PLACEHOLDERS}`,
            },
            {
              text: 'Once they are stopped, this prints the command for each member, if all are damaged',
              command: fileCommand(['doctor', 'DATA_DIR...']),
            },
            {
              text: 'If there is another member, leave these running instead, and check that it is up',
              command: withOthers,
            },
          ],
        ),
      ],
    };
  }
  const next: Step[] = [{ text: 'Leave it running: it serves again once it has the state' }];
  if (facts.members.length === 0) {
    next.push({
      text: 'If that takes a long time, check that the others are running',
      command: withOthers,
    });
  }
  return { ...verdict, next: state === 'intact' ? next : [...next, LAST_RESORT] };
}
