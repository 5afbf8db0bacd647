/**
 * What the doctor says about a `--force-new-cluster` that was left in after a recovery. It drops all
 * other members at each start, so a member that is only added again is soon lost again.
 */

import { listText } from '../../../base/list-text.js';
import type { Facts } from '../facts.js';
import { failureOf } from '../log-state.js';
import { knownMembers } from '../member-settings.js';
import { nameOf } from '../member-state.js';
import { isOn, settingOf, settingText } from '../settings.js';
import { editPlace, removeStep } from '../settings-advice.js';
import type { Subject, SubjectRule } from '../subjects.js';
import type { Step } from '../verdict.js';
import { isRemoved } from './directories.js';
import { currentAuthors } from './log/authors.js';

const FORCE = 'force-new-cluster';
const EFFECT = 'which drops all other members at each start';

interface Force {
  /** False if only a server log has it: the settings may have been edited since. */
  readonly isInSettings: boolean;
  readonly problem: string;
  readonly evidence: string;
  readonly removal: Step;
}

function forceOf(subject: Subject): Force | undefined {
  const { name, settings, log } = subject;
  const setting = settingOf(settings, FORCE);
  if (setting && isOn(settings, FORCE)) {
    const problem = `${name} has --${FORCE}, ${EFFECT}`;
    const removal = removeStep(subject, setting);
    return { isInSettings: true, problem, evidence: settingText(setting), removal };
  }
  // A unit may add a flag to a file of variables.
  const isAbsent = settings && !settings.gaps?.length && settings.form !== 'variables';
  if (isAbsent || log?.settings[FORCE] !== 'true') return undefined;
  return {
    isInSettings: false,
    problem: `${name} was last started with --${FORCE}, ${EFFECT}`,
    evidence: `its start line in ${log.source} has ${FORCE}`,
    removal: {
      text: `Make sure that --${FORCE} is no longer in ${editPlace(subject)}`,
      member: name,
    },
  };
}

/** Reports the setting if it has cost a member, or will at the next start. */
export const leftForce: SubjectRule = (subject, facts) => {
  const { name, member, condition } = subject;
  const force = forceOf(subject);
  if (force === undefined) return [];
  const common = { id: 'settings-invalid' as const, next: [force.removal] };
  const hasOthers = knownMembers(facts).some(
    (each) => each !== member && each.clientUrls.length > 0,
  );
  if (force.isInSettings && hasOthers && condition === 'serving' && facts.clusterId !== undefined) {
    const title = `The next time it starts, ${name} will leave the cluster and form one of its own`;
    return [{ ...common, title, evidence: [force.evidence] }];
  }
  const removed = removedNames(subject, facts);
  if (removed.length === 0) return [];
  const evidence = [force.evidence, `the cluster has removed ${listText(removed)}`];
  // It does not explain why this member itself may be down.
  return [{ ...common, members: [], title: force.problem, evidence }];
};

/** Mentions the setting where it has done no harm yet, or is wanted for the next start. */
export function forceNotes(subject: Subject, facts: Facts): readonly string[] {
  const force = forceOf(subject);
  if (force === undefined || leftForce(subject, facts).length > 0) return [];
  return [`${force.problem}; it must be gone before another member is added (${force.evidence})`];
}

/** Returns the other members of the subject's cluster whose logs or data show their removal. */
function removedNames({ log, directory }: Subject, facts: Facts): string[] {
  const own = facts.clusterId ?? log?.clusterId ?? directory?.clusterId;
  const logged = currentAuthors(facts)
    .filter((other) => other.log !== log && failureOf(other.log)?.kind === 'removed')
    .filter((other) => (other.log.clusterId ?? own) === own)
    .map(({ name }) => name);
  const stored = facts.directories
    .filter((other) => other !== directory && other.clusterId === own && isRemoved(facts, other))
    .map(({ self, memberId }) => (self ? nameOf(self) : memberId));
  return [...new Set([...logged, ...stored])];
}
