/**
 * Runs the rules that read server logs. A log tells of the past, so they speak only about members for
 * which the doctor's own observations have found no cause.
 */

import type { Facts } from '../facts.js';
import type { LogEvent } from '../log-facts.js';
import { isConnectionError, isProcessError } from '../log-messages.js';
import { eventText, failureOf, outgoingErrors } from '../log-state.js';
import { isExplained } from '../subjects.js';
import type { DraftVerdict, SymptomRule } from '../verdict.js';
import { FAILURE_MEANINGS } from './failure-meanings.js';
import { loggedAbsences } from './log/absences.js';
import { loggedAlarms } from './log/alarms.js';
import { authorsIn } from './log/authors.js';
import { CONNECTION_MEANINGS } from './log/connection-meanings.js';
import { loggedExpiry, loggedRefusals } from './log/connections.js';
import { restartLoops } from './log/restart-loop.js';
import { loggedMistakes } from './log/start-line.js';
import { unlistedAddresses } from './log/unlisted-address.js';
import { loggedFailures } from './logged-failures.js';

/**
 * Only the first verdict about each member is reported, since its cause brings the later ones about:
 * a member with a wrong URL is refused, has no leader, and is then stopped by its liveness probe.
 */
const RULES: readonly SymptomRule[] = [
  loggedMistakes,
  unlistedAddresses,
  // "Cannot fetch cluster info" only says that no member was reached. A refusal says why.
  (facts) => loggedFailures(facts).filter(({ id }) => id !== 'peer-unreachable'),
  loggedRefusals,
  loggedFailures,
  (facts, causes) => loggedAbsences(facts, causes).filter(({ id }) => id !== 'member-down'),
  restartLoops,
  loggedAbsences,
  loggedAlarms,
  loggedExpiry,
];

export const loggedTrouble: SymptomRule = (facts, causes) => {
  if (!facts.logs?.length) return [];
  const found: DraftVerdict[] = [];
  for (const rule of RULES) {
    for (const verdict of rule(facts, [...causes, ...found])) {
      const [name = ''] = verdict.members ?? [];
      if (!isExplained({ name }, [...causes, ...found])) found.push(verdict);
    }
  }
  return found;
};

/** Adds the line of a member's log that confirms a verdict which other evidence has led to. */
export function withLogLine(facts: Facts, verdict: DraftVerdict): DraftVerdict {
  const event = authorsIn(facts)
    .filter((author) => isExplained(author, [verdict]))
    .flatMap(({ log }) => [failureOf(log) ?? [], outgoingErrors(log)].flat())
    .find((each) => verdictIdOf(each) === verdict.id);
  if (event === undefined || verdict.evidence.some((line) => line.startsWith('the log ')))
    return verdict;
  return { ...verdict, evidence: [...verdict.evidence, eventText(event)] };
}

function verdictIdOf({ kind }: LogEvent): DraftVerdict['id'] | undefined {
  if (isProcessError(kind)) return FAILURE_MEANINGS[kind].id;
  return isConnectionError(kind) ? CONNECTION_MEANINGS[kind]?.id : undefined;
}
