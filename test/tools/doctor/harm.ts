/** Recognizes harmful steps by what they say, to check what the rules declare about them. */

import type { Facts } from '../../../src/tools/doctor/facts.js';
import { harmsOf, stepsOf } from '../../../src/tools/doctor/procedure.js';
import { draftVerdicts } from '../../../src/tools/doctor/rules/diagnose.js';
import type { Advice, Harm, Step } from '../../../src/tools/doctor/verdict.js';

const HARMFUL_COMMANDS: readonly (readonly [Harm, RegExp])[] = [
  ['remove', /\b(member remove|remove-member)\b| --(replace|force-new-cluster)\b/],
  [
    'empty',
    /^mv |&& mv .*\/member'?( |$)|\brm -r|\bdelete (pvc|persistentvolumeclaim)|\bvolume rm\b|^talosctl .*\breset\b/,
  ],
  [
    'restore',
    /\b(snapshot|backup) restore\b(?!.* --files-to files$)|\betcdkit salvage\b| --cluster-reset\b/,
  ],
  ['kill', /(^|[;&|] )(kill|pkill|killall) /],
];

function harmOf({ action, change, command = '' }: Step): Harm | undefined {
  if (action === 'empty') return 'empty';
  if (change?.setting === 'force-new-cluster' && change.value === 'true') return 'remove';
  return HARMFUL_COMMANDS.find(([, pattern]) => pattern.test(command))?.[0];
}

function undeclaredSteps(advice: Advice): readonly Step[] {
  return stepsOf(advice).filter((step) => {
    const harm = harmOf(step);
    return harm !== undefined && !harmsOf(advice).includes(harm);
  });
}

/** Whether `member add` would still be advised if the gate withheld the removal before it. */
function splitsReplacement(next: readonly Advice[]): boolean {
  const kept = next.filter((advice) => harmsOf(advice).length === 0).flatMap(stepsOf);
  return (
    next.flatMap(harmsOf).includes('remove') &&
    kept.some(({ command }) => command?.includes('member add'))
  );
}

/** Lists the harmful steps that no procedure declares, and the procedures without premises. */
export function undeclaredHarm(facts: Facts): readonly string[] {
  return draftVerdicts(facts).flatMap(({ id, next, premises = [] }) => {
    const lacksPremises = premises.length === 0 && next.flatMap(harmsOf).length > 0;
    return [
      ...next.flatMap(undeclaredSteps).map((step) => `${id}: ${JSON.stringify(step)}`),
      ...(splitsReplacement(next) ? [`${id} adds a member outside of its procedure`] : []),
      ...(lacksPremises ? [`${id} has no premises`] : []),
    ];
  });
}
