import { listText } from '../../../base/list-text.js';
import { OTHER_FLAGS, startCommand } from '../advice.js';
import type { MemberFacts } from '../facts.js';
import { platformOf } from '../platform.js';
import { procedure } from '../procedure.js';
import { setSteps, startStep } from '../settings-advice.js';
import { hasLeader, isExplained, type Subject, subjectsOf } from '../subjects.js';
import { OBSERVED, type Step, type SymptomRule } from '../verdict.js';

/**
 * Reports a cluster that lost its majority through `member add`, because the new member never
 * started. For example, adding a second member to a cluster of one makes both necessary for a
 * majority. The mistake cannot be undone with `member remove`, which needs that majority too.
 */
export const absentNewcomer: SymptomRule = (facts, causes) => {
  const voters = subjectsOf(facts).filter(({ member }) => member?.isLearner === false);
  const absent = voters.filter(({ member, condition }) => {
    return member?.name === '' && member.peerUrls.length > 0 && condition === 'stopped';
  });
  const started = voters.filter((each) => !absent.includes(each));
  const survivor = started.find(({ settings, directory }) => settings ?? directory) ?? started[0];
  if (absent.length === 0 || survivor?.member === undefined) return [];
  // The members that have started are a majority by themselves, so the new one is not needed.
  if (2 * started.length > voters.length || hasLeader(facts)) return [];
  if (absent.some((each) => isExplained(each, causes)) || survivor.directory?.damage.length)
    return [];
  const urls = listText(absent.flatMap(({ peerUrls }) => peerUrls));
  const steps: Step[] = [
    {
      text: `If that URL is right, start the new member there with the settings that \`member add\` printed, while ${survivor.name} runs. Otherwise take the next steps, which keep all keys`,
      optional: true,
    },
    ...forceSteps(survivor, survivor.member),
    ...(started.length > 1
      ? [
          {
            text: `Then stop the others, and let them join ${survivor.name} again: the doctor prints the commands`,
          },
        ]
      : []),
  ];
  return [
    {
      id: 'member-never-started',
      premises: [OBSERVED],
      members: voters.map(({ name }) => name),
      title: `${listText(started.map(({ name }) => name))} cannot serve without the member at ${urls}, which was added but has never started`,
      evidence: [
        `the cluster now has ${voters.length} voters, and needs ${Math.floor(voters.length / 2) + 1} of them`,
        'without a majority, `member remove` and `member update` fail too',
      ],
      next: [procedure(['remove'], steps)],
    },
  ];
};

/**
 * Returns the steps that restart `survivor` with `--force-new-cluster`, which drops all other
 * members from its list, and that take the flag out again afterwards.
 */
function forceSteps(survivor: Subject, member: MemberFacts): readonly Step[] {
  const { name, settings, directory, condition } = survivor;
  const [force] = setSteps(survivor, 'force-new-cluster', 'true');
  const undo: Step = {
    text: `Once ${name} is serving, remove --force-new-cluster again: it drops all other members on every restart`,
    member: name,
    change: { setting: 'force-new-cluster', value: null, file: force?.change?.file },
  };
  if (
    settings === undefined &&
    !platformOf(survivor) &&
    directory !== undefined &&
    condition === 'stopped'
  ) {
    const command = startCommand(directory, member, ['--force-new-cluster']);
    const text = `Start ${name} once as the only member, ${OTHER_FLAGS}`;
    return [{ text, command, member: name, action: 'start' }, undo];
  }
  const start = startStep(survivor, condition === 'stopped' ? 'start' : 'restart');
  return [...(force ? [force] : []), start, undo];
}
