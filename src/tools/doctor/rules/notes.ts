/**
 * The notes at the end of the doctor's report: things that are worth knowing but are no problem
 * now, such as a setting that etcd ignores. Unlike verdicts, notes do not change the exit code.
 */

import { clusterCommand, withRootNote } from '../advice.js';
import type { Facts } from '../facts.js';
import { directoryNotes } from '../report.js';
import { placeText } from '../settings.js';
import { type Subject, subjectsOf } from '../subjects.js';
import { unusedConfigurationTexts } from './container-loopback.js';
import { electionNotes } from './elections.js';
import { growthNotes } from './growth.js';
import { hotKeyNotes } from './hot-keys.js';
import { watcherNotes } from './leaked-watchers.js';
import { forceNotes } from './left-force.js';
import { logNotes } from './log/log-notes.js';
import { fullDatabase, largeHistory } from './space.js';
import { fileProblem, isUnusable } from './start-resources.js';
import { refusalText } from './start-settings.js';
import { v2Notes } from './v2-data.js';

const MAX_IGNORED_SETTINGS = 5;

/** Returns what is worth knowing, but is no problem now. */
export function notesOf(facts: Facts): readonly string[] {
  return [
    ...directoryNotes(facts),
    ...v2Notes(facts),
    ...subjectsOf(facts).flatMap((each) => [
      ...settingNotes(each),
      ...forceNotes(each, facts),
      ...runningNotes(each, facts),
    ]),
    ...logNotes(facts),
    ...electionNotes(facts),
    ...growthNotes(facts),
    ...watcherNotes(facts),
    // These verdicts name the hot keys themselves.
    ...([fullDatabase, largeHistory].some((rule) => rule(facts).length > 0)
      ? []
      : hotKeyNotes(facts)),
  ];
}

/** Mentions ignored settings, copies of a manifest, and faults that would stop the next start. */
function settingNotes({ name, settings, condition }: Subject): readonly string[] {
  if (settings === undefined) return [];
  const { ignored, refusals, files, home } = settings;
  const places = ignored
    .slice(0, MAX_IGNORED_SETTINGS)
    .map((each) => `${each.spelling} (${placeText(each)})`);
  const more = ignored.length > places.length ? `, and ${ignored.length - places.length} more` : '';
  const isOverruled = ignored.some(({ file }) => home.syntax === 'key' && file !== home.file);
  const reason = isOverruled
    ? 'a configuration file replaces all flags and variables'
    : 'it has no such setting';
  const problems = [
    ...(condition === 'stopped' ? [] : refusals.map((refusal) => refusalText(settings, refusal))),
    ...(condition === 'serving' ? files.filter(isUnusable).map(fileProblem) : []),
  ];
  return [
    ...(places.length === 0
      ? []
      : [`${settings.program} ignores ${places.join(', ')}${more}: ${reason}`]),
    ...unusedConfigurationTexts(settings),
    ...(settings.copies ?? []).map(
      (copy) =>
        `the kubelet also reads ${copy}, and may run that in place of ${settings.file}; move it out of that directory`,
    ),
    ...(condition === 'serving' ? (settings.misreadings ?? []) : [])
      .slice(0, MAX_IGNORED_SETTINGS)
      .map((each) => `${placeText(each)}: ${each.problem}; ${each.remedy}`),
    ...problems.map(
      (problem) => `${name} is running, but would not start with ${settings.file}: ${problem}`,
    ),
  ];
}

/** Mentions that a serving member is a learner. */
function runningNotes({ name, member, condition }: Subject, facts: Facts): readonly string[] {
  if (condition !== 'serving' || !member?.isLearner) return [];
  const promote = clusterCommand(facts, ['member', 'promote', member.id], voters(facts));
  const text = `${name} is a learner, and has no vote until it is promoted`;
  return [`${withRootNote(facts, text, promote)}: \`${promote}\``];
}

function voters({ servers, members }: Facts) {
  return servers.filter(({ status, memberId }) => {
    return (
      status !== undefined && members.some(({ id, isLearner }) => id === memberId && !isLearner)
    );
  });
}
