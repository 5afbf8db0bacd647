/**
 * The gate that every verdict passes. A procedure that removes a member, empties a directory,
 * restores or kills is advised only if all premises of its verdict are observed or conclusive.
 * Otherwise the user gets the checks that settle the open premises.
 */

import { commandAt } from './advice.js';
import type { Facts } from './facts.js';
import { harmsOf, stepsOf } from './procedure.js';
import type { DraftVerdict, Premise, Step, Verdict } from './verdict.js';

type OpenPremise = Extract<Premise, { readonly check: Step }>;

/** Keeps the gate closed for a rule that does not say what its procedures rest on. */
function unstated(facts: Facts): OpenPremise {
  return {
    basis: 'assumed',
    claim: 'that this is the cause',
    check: {
      text: "Before you change anything, run the doctor on the member's files and the other members",
      command: commandAt(facts, ['doctor', 'DATA_DIR'], ['ALL_MEMBERS']),
    },
  };
}

/** Returns a verdict as the user gets it, without the fields that only the gate reads. */
export function passEvidenceGate(
  facts: Facts,
  { premises = [], ...verdict }: DraftVerdict,
): Verdict {
  const open = premises.length === 0 ? [unstated(facts)] : premises.filter(isOpen);
  const harmless = verdict.next.filter((advice) => harmsOf(advice).length === 0);
  if (open.length === 0 || harmless.length === verdict.next.length) {
    return { ...verdict, next: verdict.next.flatMap(stepsOf) };
  }
  // Several premises may have one check, which may also be among the harmless steps.
  const steps = [...open.map(({ check }) => check), ...harmless.flatMap(stepsOf)];
  const distinct = new Map(steps.map((step) => [step.command ?? step.text, step]));
  return {
    ...verdict,
    evidence: [...verdict.evidence, ...open.map(({ claim }) => `not confirmed: ${claim}`)],
    next: [...distinct.values()],
  };
}

function isOpen(premise: Premise): premise is OpenPremise {
  return premise.basis === 'reported' || premise.basis === 'assumed';
}
