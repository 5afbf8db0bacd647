/** The rules for a member that serves a database which did not match its WAL at the import. */

import { fileCommand } from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { eventText } from '../log-state.js';
import { answering, serverName } from '../member-state.js';
import type { Rule, Verdict } from '../verdict.js';
import { authorsIn } from './log/authors.js';

export function mismatchedServers(facts: Facts): readonly ServerFacts[] {
  return answering(facts).filter(
    ({ metrics, status }) => metrics?.last.etcdkit_database_mismatch === 1 || status?.isMismatched,
  );
}

export const mismatchedDatabases: Rule = (facts) => [
  ...mismatchedServers(facts).map((server) =>
    verdictOn(
      serverName(facts, server),
      server.metrics ? 'its metric etcdkit_database_mismatch is 1' : 'its status says so',
    ),
  ),
  ...loggedMismatches(facts),
];

/** The metrics or the directory of a member are newer than its log, so they are asked instead. */
function loggedMismatches(facts: Facts): Verdict[] {
  const examined = [
    ...answering(facts).filter(({ metrics, status }) => metrics ?? status?.isMismatched),
    ...facts.directories,
  ];
  return authorsIn(facts).flatMap(({ name, log }) => {
    const event = log.events.find(({ kind }) => kind === 'database-mismatch');
    if (event === undefined || examined.some(({ memberId }) => memberId === log.memberId))
      return [];
    return verdictOn(name, eventText(event, name));
  });
}

function verdictOn(name: string, evidence: string): Verdict {
  return {
    id: 'data-damaged',
    members: [name],
    title: `The database of ${name} does not match its WAL`,
    evidence: [evidence, 'as the leader, it passes the damage on with each snapshot'],
    next: [
      {
        text: `Stop ${name} before its WAL is purged, and run the doctor on its data directory`,
        command: fileCommand(['doctor', 'DATA_DIR']),
      },
    ],
  };
}
