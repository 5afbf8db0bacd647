/** The rule for a member whose server log ends with an error. */

import { initialClusterOf } from '../advice.js';
import type { Facts } from '../facts.js';
import type { LogFacts } from '../log-facts.js';
import {
  eventText,
  type Failure,
  failureOf,
  loggedUrls,
  precedingTexts,
  startTexts,
} from '../log-state.js';
import { setSteps, startStep } from '../settings-advice.js';
import { othersText } from '../subjects.js';
import { shareAddress, urlParts } from '../urls.js';
import type { DraftVerdict, Rule } from '../verdict.js';
import { FAILURE_MEANINGS, flagIn, type Meaning, portIn } from './failure-meanings.js';
import { type Author, currentAuthors } from './log/authors.js';
import { premiseOf, replaceMember } from './logged-data-loss.js';

/** These follow many a failure, and add nothing to it. */
const GENERAL_FAILURES: readonly string[] = ['fatal', 'database-crash'];

export const loggedFailures: Rule = (facts) =>
  currentAuthors(facts).flatMap((author) => {
    const failure = failureOf(author.log);
    return failure === undefined || isOverruled(failure, author, facts)
      ? []
      : verdictOf(failure, author, facts);
  });

function verdictOf(failure: Failure, author: Author, facts: Facts): DraftVerdict {
  const { name, log } = author;
  const { id, problem, remedy } =
    changedDirectory(failure, log) ?? refusedJoin(failure, log) ?? FAILURE_MEANINGS[failure.kind];
  const flag = failure.kind === 'unknown-flag' ? `, --${flagIn(failure)}` : '';
  // One failure can leave another behind: a full disk may cut the WAL short.
  const further = log.events.filter(
    ({ isFatal, kind }) => isFatal && kind !== failure.kind && !GENERAL_FAILURES.includes(kind),
  );
  return {
    id,
    members: [name],
    premises: [premiseOf(author, facts, failure)],
    title: `${name} ${log.run.hasServed ? 'has exited' : 'cannot start'}: ${problem}${flag}`,
    evidence: [
      ...[failure, ...further].map((event) => eventText(event)),
      ...(GENERAL_FAILURES.includes(failure.kind) ? precedingTexts(failure) : []),
      ...startTexts(log),
      ...othersText(facts, author),
    ],
    next:
      typeof remedy === 'string'
        ? [{ text: remedy }, startStep(author, 'start')]
        : remedy(author, facts, failure),
  };
}

/** A member that seems to have lost its data may only have been started on another directory. */
function changedDirectory({ kind }: Failure, { former, settings }: LogFacts): Meaning | undefined {
  const [before, now] = [former?.directory, settings['data-dir']];
  if ((kind !== 'bootstrapped' && kind !== 'rolled-back') || !before || !now || before === now)
    return undefined;
  return {
    id: 'directory-unused',
    problem: `it is started on ${now}, but last served from ${before}`,
    remedy: (author) => [...setSteps(author, 'data-dir', before), startStep(author, 'start')],
  };
}

/** Compares the settings of a member that cannot join with the list of members in its error. */
function refusedJoin({ kind }: Failure, log: LogFacts): Meaning | undefined {
  const own = loggedUrls(log, 'initial-advertise-peer-urls');
  const hasList = log.members.length > 0 && log.members.every(({ name }) => name !== undefined);
  if (kind !== 'wrong-members' || !hasList || log.name === undefined) return undefined;
  const self = log.members.find(({ peerUrls }) => shareAddress(peerUrls, own));
  if (self !== undefined) {
    const list = initialClusterOf(
      log.members.map((member) => ({
        ...member,
        name: (member === self ? log.name : member.name) ?? '',
        clientUrls: [],
        isLearner: false,
      })),
    );
    return {
      id: 'initial-cluster-differs',
      problem: `its --initial-cluster does not match the members of the cluster, ${list}`,
      remedy: (author) => [
        ...setSteps(author, 'initial-cluster', list),
        startStep(author, 'start'),
      ],
    };
  }
  const added = log.members.find(({ name }) => name === '' || name === log.name);
  if (added === undefined) {
    return {
      id: 'member-not-added',
      problem: `the cluster has no member ${own.length > 0 ? `at ${own.join()}` : 'for it'}, so it must be added first`,
      remedy: 'Add it with `etcdkit member add`, and give it the settings that this prints',
    };
  }
  if (own.length === 0) return undefined;
  return {
    id: 'peer-url-differs',
    problem: `it advertises ${own.join()}, but the cluster expects a member at ${added.peerUrls.join()}`,
    remedy: `If that is meant to be this member, correct its --initial-advertise-peer-urls and --initial-cluster, or change the cluster's URL of the member ${added.id} with \`etcdkit member update\``,
  };
}

/** Whether the doctor has seen for itself that what a line complains of is no longer so. */
function isOverruled(
  failure: Failure,
  { settings, member, directory, condition }: Author,
  facts: Facts,
): boolean {
  const { kind } = failure;
  // A member whose directory another process has locked does not exit, but waits for the lock.
  if (condition !== 'stopped') return kind !== 'directory-locked';
  if (kind === 'unknown-flag') {
    const hasAllFlags =
      (settings?.form === 'manifest' || settings?.form === 'unit') && !settings.gaps?.length;
    return (
      hasAllFlags && !settings.settings.some(({ spelling }) => spelling === `--${flagIn(failure)}`)
    );
  }
  if (kind === 'port-in-use') {
    const ports = facts.ports?.filter(({ url }) => urlParts(url)?.port === portIn(failure)) ?? [];
    return (
      settings?.isOfThisMachine === true &&
      ports.length > 0 &&
      ports.every(({ state }) => state === 'closed')
    );
  }
  // Once a member is added again and its directory is empty, messages about its old data are void.
  const isRenewed =
    facts.clusterId !== undefined && member?.name === '' && directory?.isEmpty === true;
  return isRenewed && (kind === 'bootstrapped' || FAILURE_MEANINGS[kind].remedy === replaceMember);
}
