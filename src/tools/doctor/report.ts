/**
 * Formats what the doctor has found: as text for a person, as JSON for a script, and as the bundle
 * that `--bundle` writes.
 */

import { counted } from '../../base/counted.js';
import { humanizeBytes, printable } from '../../base/go-format.js';
import { listText } from '../../base/list-text.js';
import { type Colours, NO_COLOURS } from '../../base/platform/colours.js';
import { BUILD_COMMIT, PACKAGE_VERSION } from '../../base/version.js';
import { OTHER_FLAGS, startCommand } from './advice.js';
import { CATALOGUE } from './catalogue/catalogue.js';
import type { Severity } from './catalogue/declaration.js';
import type { DirectoryFacts, Facts, MemberFacts } from './facts.js';
import type { IncidentSummary } from './incident.js';
import { coverageGaps, coverageJson, coverageText } from './log-coverage.js';
import { answering, isReplaced, nameOf } from './member-state.js';
import { platformOf } from './platform.js';
import { startStep } from './settings-advice.js';
import { withoutPrefixes } from './slowness-facts.js';
import { subjectsOf } from './subjects.js';
import type { Check, Conclusion, Step, Verdict } from './verdict.js';
import { withoutNames } from './write-facts.js';

/** A line of the report, with a colour if it should stand out. */
type Line =
  string | { readonly text: string; readonly colour: 'red' | 'green' | 'yellow' | 'cyan' };

interface ReportOptions {
  readonly checks?: readonly Check[];
  /** False if the caller shows the table of the checks itself. */
  readonly listsChecks?: boolean;
  readonly incidents?: IncidentSummary;
  readonly notes?: readonly string[];
  /** Breaks a text into lines that leave room for an indentation. */
  readonly breakLines?: (text: string, indentation: number) => readonly string[];
}

const CHECK_STATES = {
  ok: { label: 'ok' },
  failed: { label: 'failed', colour: 'red' },
  'not-checked': { label: 'not checked', colour: 'yellow' },
  'not-applicable': { label: 'n/a' },
} as const;
/** The columns of a check's line before its detail, under which a long detail continues. */
const CHECK_HEAD = /^ {2}(?=ok |failed |not checked |n\/a ).{27}/;

/** Formats the result for a terminal. */
export function reportText(
  facts: Facts,
  verdicts: readonly Verdict[],
  colours: Colours = NO_COLOURS,
  options: ReportOptions = {},
): string {
  const { checks = [], incidents, notes = directoryNotes(facts) } = options;
  const { listsChecks = true, breakLines = (text) => [text] } = options;
  const isNoEvidence = (text: string): boolean =>
    !verdicts.some(({ evidence }) => evidence.includes(text));
  const skipped = facts.logIntake?.skippedFiles ?? 0;
  const table = listsChecks && answering(facts).length > 0 ? checks.map(checkLine) : [];
  const hasFailed = checks.some(({ state }) => state === 'failed');
  const isCalm = verdicts.length === 0 && !hasFailed && !incidents?.headline;
  const findings: Line[] = [
    ...verdicts.flatMap((verdict, at) => [
      ...verdictLines(verdict, at + 1, 'red', incidents?.tables.get(verdict)),
      '',
    ]),
    ...(incidents === undefined ? [] : incidentLines(incidents, verdicts.length)),
    ...(isCalm ? [...healthyClusterLines(facts), ...healthyLogLines(facts)] : []),
    ...(isCalm || table.length === 0 ? [] : ['Checks:']),
    ...table,
  ];
  const remarks = incidents?.remarks ?? [];
  const ofDirectories = (verdicts.length > 0 ? [] : facts.directories).flatMap((directory) =>
    healthyDirectoryLines(facts, directory),
  );
  const [first, ...rest] = [...findings, ...ofDirectories, ...remarks];
  // A verdict claims no health, and neither does the advice for a stopped member.
  const gap = verdicts.length > 0 || first === ofDirectories[0] ? '' : gapText(facts, checks);
  const lines: Line[] = [
    ...(first === undefined ? [] : [withSuffix(first, gap)]),
    ...rest,
    ...notes
      .filter(isNoEvidence)
      .map((text): Line => ({ text: `Note: ${text}.`, colour: 'yellow' })),
    ...facts.omissions
      .filter(isNoEvidence)
      .map((text): Line => ({ text: `Not examined: ${text}`, colour: 'yellow' })),
    ...(skipped > 0 ? [`Skipped ${counted(skipped, 'file')} without an etcd server log.`] : []),
  ];
  const fitted = (text: string): readonly string[] => {
    const [head = ''] = CHECK_HEAD.exec(text) ?? /^(\d+\. | *- | *)/.exec(text) ?? [];
    const parts = breakLines(printable(text.slice(head.length)), head.length);
    return parts.map((part, at) => (at === 0 ? head : ' '.repeat(head.length)) + part);
  };
  const shown = lines.flatMap((line) => {
    if (typeof line === 'string') return fitted(line);
    // A command stays on one line, so that it can be pasted, and so does a line of a chart.
    const parts = line.colour === 'cyan' ? [printable(line.text)] : fitted(line.text);
    return parts.map((part) => colours[line.colour](part));
  });
  return `${shown.join('\n').trimEnd()}\n`;
}

function checkLine({ name, state, detail }: Check): Line {
  const style = CHECK_STATES[state];
  const text = `  ${style.label.padEnd(13)}${name.padEnd(14)}${detail}`;
  return 'colour' in style ? { text, colour: style.colour } : text;
}

/** Returns the sentence that keeps a first line without a problem from claiming too much. */
function gapText(facts: Facts, checks: readonly Check[]): string {
  const names = checks.flatMap(({ name, state }) => (state === 'not-checked' ? name : []));
  if (names.length === 0) return '';
  if (answering(facts).length === 0) return ' The running cluster was not checked.';
  return ` Not checked: ${listText(names)}.`;
}

function withSuffix(line: Line, suffix: string): Line {
  return typeof line === 'string' ? line + suffix : { ...line, text: line.text + suffix };
}

/** Returns the remarks about data directories that are no reason for a verdict. */
export function directoryNotes({ directories }: Facts): readonly string[] {
  return directories.flatMap(({ notes = [] }) => notes);
}

/** Returns the chart and the past incidents, which are numbered after the verdicts. */
function incidentLines(
  { headline, bars, past, tables }: IncidentSummary,
  verdicts: number,
): readonly Line[] {
  return [
    ...(headline === undefined ? [] : [headline, '']),
    ...(bars.length === 0 ? [] : [...bars.map((text): Line => ({ text, colour: 'cyan' })), '']),
    ...past.flatMap((incident, at) => [
      ...verdictLines(incident, verdicts + at + 1, 'yellow', tables.get(incident)),
      '',
    ]),
  ];
}

function verdictLines(
  { title, evidence, next }: Verdict,
  number: number,
  colour: 'red' | 'yellow',
  table: readonly string[] = [],
): readonly Line[] {
  return [
    { text: `${number}. ${title}`, colour },
    ...table.map((text): Line => ({ text, colour: 'cyan' })),
    ...evidence.map((text) => `   - ${text}`),
    ...next.flatMap(stepLines),
  ];
}

function stepLines({ text, command, rule }: Step): readonly Line[] {
  const pasted = command ?? rule;
  return pasted === undefined
    ? [`   ${text}.`]
    : [`   ${text}:`, { text: `     ${pasted}`, colour: 'cyan' }];
}

/**
 * Returns the line that says that no problem was found in the cluster; none if no server answers.
 */
function healthyClusterLines(facts: Facts): readonly Line[] {
  const servers = answering(facts);
  if (servers.length === 0) return [];
  const versions = new Set(servers.map(({ status }) => status?.version));
  const sizes = servers.map(({ status }) => status?.databaseBytes ?? 0);
  const asked = counted(servers.length, 'member');
  const database = humanizeBytes(Math.max(...sizes));
  return [
    {
      text: `No problem found: ${asked}, version ${[...versions].join(' and ')}, database ${database}.`,
      colour: 'green',
    },
  ];
}

/** Says what the server logs cover, if they are all that was examined. */
function healthyLogLines({ logs = [], servers, directories }: Facts): readonly Line[] {
  if (logs.length === 0 || servers.length + directories.length > 0) return [];
  return [
    { text: `No problem found in ${coverageText(logs)}.`, colour: 'green' },
    ...coverageGaps(logs),
    'To examine the cluster as it is now, add --endpoints.',
  ];
}

/**
 * Returns what to say about a data directory when there is no verdict at all. For a stopped member,
 * that is the command that starts it.
 */
function healthyDirectoryLines(facts: Facts, directory: DirectoryFacts): readonly Line[] {
  const { path, isInUse, self, members } = directory;
  if (directory.isKeptCopy) return [];
  // If the cluster answers, its line "No problem found" also covers the directories of its running
  // members: those that settings name, and those that are in use.
  const isOfSettings = facts.settings?.some((settings) => settings.directory === path);
  if (isOfSettings && answering(facts).length > 0) return [];
  if (isInUse && answering(facts).some(({ memberId }) => members.some(({ id }) => id === memberId)))
    return [];
  if (isInUse) return [`A server is using ${path}: run the doctor against its endpoint.`];
  if (self === undefined) return [{ text: `No problem found in ${path}.`, colour: 'green' }];
  if (isReplaced(facts, directory)) {
    return [
      `${path} is no longer needed: ${nameOf(self)} has joined the cluster again without it.`,
    ];
  }
  if (answering(facts).some(({ memberId }) => memberId === self.id)) {
    return [`No server uses ${path}: ${nameOf(self)} runs on another directory.`];
  }
  const voters = members.filter(({ isLearner }) => !isLearner);
  const others = voters.filter(({ id }) => id !== self.id).map(nameOf);
  // The number of other voters that must run for a majority. A learner does not count itself.
  const needed = Math.floor(voters.length / 2) + (self.isLearner ? 1 : 0);
  const waits =
    needed === 0 ? '' : ` For quorum, ${choiceText(needed, others)} must be running too.`;
  const { manner, lines } = startAdvice(facts, directory, self);
  return [
    { text: `No problem found in ${path}. Start the member ${manner}.${waits}`, colour: 'green' },
    ...lines,
    'If it does not start, the cause is outside its files: add --log=FILE, and --kubeadm or --settings=FILE.',
    ...(directory.keyLines ?? []),
  ];
}

/** Names any `count` of the members: "a and b", "a or b", or "2 of a, b, c and d". */
function choiceText(count: number, names: readonly string[]): string {
  const sorted = names.toSorted();
  if (count === names.length) return listText(sorted);
  return count === 1 ? listText(sorted, 'or') : `${count} of ${listText(sorted)}`;
}

/** Says how to start a member. A command line of the server is only for one that nothing manages. */
function startAdvice(
  facts: Facts,
  directory: DirectoryFacts,
  self: MemberFacts,
): { readonly manner: string; readonly lines: readonly Line[] } {
  const member = subjectsOf(facts).find((each) => each.directory === directory) ?? {
    name: nameOf(self),
    directory,
  };
  if (platformOf(member) === undefined) {
    const lines: Line[] = [
      { text: `  ${startCommand(directory, self)}`, colour: 'cyan' },
      'If it runs in a container or as a service, start that instead.',
    ];
    return { manner: OTHER_FLAGS, lines };
  }
  const { command } = startStep(member, 'start');
  return {
    manner: 'as before, through its service or container',
    lines: command === undefined ? [] : [{ text: `  ${command}`, colour: 'cyan' }],
  };
}

function withSeverity(verdict: Verdict): Verdict & { readonly severity: Severity } {
  return { ...verdict, severity: CATALOGUE[verdict.id].severity };
}

/** Formats the result as a JSON object. */
export function reportJson(
  facts: Facts,
  { verdicts, checks, isHealthy, open }: Conclusion,
  found: readonly string[] = directoryNotes(facts),
  summary?: IncidentSummary,
): string {
  const incidents = summary?.json.length ? summary.json : undefined;
  const { omissions } = facts;
  const notes = found.length === 0 ? undefined : found;
  const graded = facts.directories.flatMap(({ path, keyCounts }) =>
    keyCounts ? { path, ...keyCounts } : [],
  );
  const keyCounts = graded.length === 0 ? undefined : graded;
  const report = {
    healthy: isHealthy && open.length === 0,
    checks,
    verdicts: verdicts.map(withSeverity),
    incidents,
    omissions,
    notes,
    keyCounts,
    server_logs: coverageJson(facts),
  };
  return `${JSON.stringify(report)}\n`;
}

/**
 * Returns a JSON document with everything that was collected, for somebody who cannot reach the
 * cluster. It never contains the values of keys.
 * @param withKeyNames whether the document may contain key names
 */
export function bundleJson(
  facts: Facts,
  withKeyNames: boolean,
  diagnose: (facts: Facts) => readonly Verdict[],
): string {
  const ranges = facts.ranges?.map((range) => ({ ...range, prefix: undefined }));
  // A message about damage may end with the names of the affected keys. Cut those off.
  const unnamed = (text: string) => text.replace(/\bthe keys? .*/s, 'some keys');
  const directories = facts.directories.map(
    ({ damage, differences = [], keyLines: _, v2: __, ...rest }) => {
      return { ...rest, damage: damage.map(unnamed), differences: differences.map(unnamed) };
    },
  );
  const recentWrites = facts.recentWrites && withoutNames(facts.recentWrites);
  const slowness = facts.slowness && withoutPrefixes(facts.slowness);
  const leases = facts.leases && {
    ...facts.leases,
    groups: facts.leases.groups.map((group) => ({ ...group, prefix: '' })),
  };
  const shown = withKeyNames
    ? facts
    : { ...facts, directories, ranges, recentWrites, slowness, leases, terminating: undefined };
  // Readers of earlier bundles expect the one log that the doctor then took as `log`.
  const bundled = { ...shown, log: shown.logs?.[0] };
  const build = { created_by: `etcdkit ${PACKAGE_VERSION}`, git_sha: BUILD_COMMIT };
  const bundle = { doctor: 1, ...build, verdicts: diagnose(shown), facts: bundled };
  return `${JSON.stringify(bundle, undefined, 1)}\n`;
}
