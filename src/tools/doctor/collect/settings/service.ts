/** Reads how a systemd unit starts etcd: directly, through a script, or in a container. */

import { isErrno } from '../../../../base/platform/errno.js';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { systemdVariables } from '../../../pods/systemd/environment-file.js';
import { Unit } from '../../../pods/systemd/unit.js';
import type { UnitFiles } from '../../../pods/systemd/unit-search.js';
import type { Misreading, Variable, Word } from '../../../pods/written.js';
import { launchOfDockerRun } from './docker-run.js';
import { type Launch, MAX_FILE_BYTES, readText, unexpandedVariables } from './launch.js';
import { directServer, wrappedServer, wrapperGap } from './server-command.js';
import { type Invocation, type ScriptReader, UNKNOWN_TEXT } from './shell-script.js';
import { NO_SCRIPTS, type Unwrapped, unwrapped } from './wrappers.js';

/** With these directives, or in these programs, etcd sees other files than the doctor. */
const OTHER_ROOT = ['RootDirectory', 'RootImage', 'BindPaths', 'BindReadOnlyPaths'];
const CONTAINER_PROGRAM =
  /(^|[/\s])(docker|podman|nerdctl|ctr|runc|rkt|chroot|systemd-nspawn|etcd-wrapper)(\s|$)/;

/** Returns undefined if the unit starts another program. */
export async function launchOfUnit(fs: Fs, source: UnitFiles): Promise<Launch | undefined> {
  const unit = new Unit(source);
  const environment = await environmentOf(fs, unit, source);
  const { variables, missingFiles } = environment;
  const gaps = [...source.gaps, ...environment.gaps];
  const words = unit.commandWith(variables, gaps.length === 0);
  const inner = await innermostCommand(fs, unit, words, variables);
  // An unknown word may be any option of Docker, or a part of a volume's path.
  const isKnown = !inner.words.some(({ text }) => text.includes(UNKNOWN_TEXT));
  const launch =
    (isKnown ? await launchOfDockerRun(fs, inner.words, inner.variables) : undefined) ??
    (await launchOnHost(fs, unit, { words, variables }, inner));
  if (launch === undefined) return undefined;
  const unexpanded =
    launch.gaps?.length || inner.hasShell || launch.hasShell
      ? []
      : unexpandedVariables(launch.words, variables, 'systemd', (name) => `\${${name}}`);
  return {
    ...launch,
    form: 'unit',
    platform: { kind: 'systemd', unit: source.name?.replace('@.', '@INSTANCE.') },
    missingFiles,
    gaps: [...gaps, ...(launch.gaps ?? [])],
    misreadings: [...unit.misreadings, ...environment.misreadings, ...unexpanded],
  };
}

async function innermostCommand(
  fs: Fs,
  unit: Unit,
  words: readonly Word[],
  variables: readonly Variable[],
): Promise<Unwrapped> {
  // systemd replaces `${NAME}` before the shell can, even if only the script assigns that variable.
  const line = unit.command.words.map(({ text }) => text).join(' ');
  const isReplacedEarly = [...line.matchAll(/(?<!\$)\$\{(\w+)\}/g)].some(([reference, name]) => {
    return line.includes(`${name}=`) && words.some(({ text }) => text.includes(reference));
  });
  if (isReplacedEarly) return { words, variables, hasShell: false };
  const read: ScriptReader = (path) => readScript(fs, path);
  return unwrapped({ words, variables }, otherRoots(unit).length > 0 ? NO_SCRIPTS : read);
}

function otherRoots(unit: Unit): string[] {
  return OTHER_ROOT.filter((name) => unit.values(name).length > 0);
}

async function launchOnHost(
  fs: Fs,
  unit: Unit,
  outer: Invocation,
  inner: Unwrapped,
): Promise<Launch | undefined> {
  const direct = directServer(inner);
  const { words, variables } = direct ? inner : outer;
  const [program] = words;
  const server = direct ?? wrappedServer(words, variables);
  if (program === undefined || server === undefined) return undefined;
  const roots = otherRoots(unit);
  const isContained =
    !direct && [...words, ...inner.words].some(({ text }) => CONTAINER_PROGRAM.test(text));
  // Kubespray, for one, installs a script under the name `etcd`.
  const isScript =
    direct?.program === 'etcd' && /^#!.*sh\b/.test((await readScript(fs, program.text)) ?? '');
  return {
    ...server,
    form: 'unit',
    variables,
    hasShell: inner.hasShell,
    gaps: [
      ...(isScript ? [wrapperGap(`the script ${program.text}`)] : server.gaps),
      ...roots.map((name) => `the files that etcd sees with ${name}=`),
    ],
    volumes: isContained || roots.length > 0 ? [] : undefined,
    hasOwnNetwork: isContained,
    user: unit.values('User').at(-1),
    groups: [...unit.values('Group').slice(-1), ...unit.values('SupplementaryGroups')].flatMap(
      (value) => value.split(/\s+/),
    ),
    preparesDirectories:
      unit.values('StateDirectory').length > 0 ||
      unit.values('ExecStartPre').some((value) => /\b(chown|install)\b/.test(value)),
    workingDirectory:
      inner.directory ??
      unit
        .values('WorkingDirectory')
        .at(-1)
        ?.match(/^-?(\/.*)/)?.[1],
  };
}

/** Returns undefined for a file that is missing, or too large to be anything but a program. */
async function readScript(fs: Fs, path: string): Promise<string | undefined> {
  try {
    const { size = 0, isDirectory } = (await fs.stat(path)) ?? {};
    if (size === 0 || size > MAX_FILE_BYTES || isDirectory) return undefined;
    return await readText(fs, path);
  } catch (error) {
    // Only a binary can be run by those who may not read it.
    if (isErrno(error, 'EACCES', 'ENOTDIR')) return undefined;
    throw error;
  }
}

/** Those of `EnvironmentFile=` override those of `Environment=`, whatever the order of the lines. */
async function environmentOf(fs: Fs, unit: Unit, { isInstalled }: UnitFiles) {
  const { variables } = unit;
  const [missingFiles, gaps, misreadings]: [string[], string[], Misreading[]] = [[], [], []];
  // An optional file may exist on the unit's own machine, or be written before each start.
  const mayAppear = !isInstalled || unit.values('ExecStartPre').length > 0;
  // systemd ignores relative paths.
  for (const value of unit.values('EnvironmentFile').filter((each) => /^-?[/%]/.test(each))) {
    const pattern = value.replace(/^-/, '');
    const paths = await filesMatching(fs, pattern);
    const isRequired = value === pattern || pattern.includes('%');
    if (paths.length === 0 && (isRequired || mayAppear)) gaps.push(`the variables in ${pattern}`);
    if (paths.length === 0 && isRequired && !pattern.includes('%')) missingFiles.push(pattern);
    for (const path of paths) {
      const found = systemdVariables(path, (await readText(fs, path)) ?? '');
      for (const variable of found.variables) variables.push(variable);
      for (const misreading of found.misreadings) misreadings.push(misreading);
    }
  }
  for (const name of ['PassEnvironment', 'UnsetEnvironment']) {
    if (unit.values(name).length > 0) gaps.push(`the effect of ${name}=`);
  }
  return { variables, missingFiles, gaps, misreadings };
}

async function filesMatching(fs: Fs, pattern: string): Promise<readonly string[]> {
  if (!/[*?[]/.test(pattern)) return (await fs.stat(pattern)) === undefined ? [] : [pattern];
  const { glob } = await import('tinyglobby');
  const options = { cwd: '/', absolute: true, expandDirectories: false, globstar: false };
  return (await glob(pattern, options)).sort();
}
