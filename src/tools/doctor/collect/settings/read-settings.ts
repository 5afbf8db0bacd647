/**
 * Reads a member's settings from any kind of file that `doctor --settings` accepts, and works out
 * what etcd would make of them: which are in force, which it ignores, and which make it refuse to
 * start. What is read may contain secrets. The result of `checkSettings` has none.
 */

import { hostname } from 'node:os';
import { isAbsolute, join } from 'node:path';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { parseRelease } from '../../../../base/release.js';
import { pathOnMachine } from '../../../pods/volumes.js';
import type { Word } from '../../../pods/written.js';
import { settingOf } from '../../settings.js';
import type { Refusal, Setting, SettingsFacts } from '../../start-facts.js';
import { type Launch, plainText, readSmallFile } from './launch.js';
import { launchesIn } from './launches.js';
import { SECRET_NAME, withoutSecrets } from './secrets.js';

/**
 * What the doctor needs to know about etcd's flags. `server/config/check-settings.ts` implements
 * it. `tools/` may not import from `server/`, so the command passes it in.
 */
export interface SettingKnowledge {
  /** Whether a flag takes the next word as its value; undefined if no release has the flag. */
  takesValue(name: string): boolean | undefined;
  /** @param release such as `3.5.21`; `etcd` if the version is unknown; or `etcdkit` */
  hasFlag(name: string, release: string): boolean;
  /** Returns the flag and value that later releases have in place of a retired flag. */
  successorOf(name: string, value: string): { name: string; value: string } | undefined;
  /** Returns the flag that a misspelled name probably means. */
  similarFlag(name: string): string | undefined;
  /** Lists the keys of a configuration file. `name` is the flag that a key stands for, if any. */
  settingsInFile(
    bytes: Uint8Array,
  ): readonly { name: string | undefined; key: string; value: string; line: number }[];
  /** Returns what a release of etcd 3 refuses, beyond what the next two find. */
  refusalsOfRelease(
    values: ReadonlyMap<string, string>,
    minor: number,
    isInFile: boolean,
  ): readonly { name: string; text: string; isRedundant?: boolean }[];
  /**
   * Returns the error with which the server refuses flags, whatever the unknown ones are.
   * @param unknown the names of flags, or `others` for all that are not given
   */
  refusalOfFlags(
    argv: readonly string[],
    unknown: readonly string[] | 'others',
    release: string,
  ): StartError | undefined;
  /** The same for a configuration file. The version of etcd must be known. */
  refusalOfFile(bytes: Uint8Array, release: string): StartError | undefined;
}

interface StartError {
  readonly text: string;
  readonly line?: number | undefined;
  readonly expected?: string | undefined;
}

/** A member's settings as its files have them, with their secrets. */
export interface WrittenSettings extends Pick<SettingsFacts, 'file' | 'home'> {
  readonly launch: Launch;
  readonly flags: readonly Setting[];
  /** Words of the command line that belong to no flag. */
  readonly strayWords: readonly StrayWord[];
  /** The variables that begin with `ETCD_`. */
  readonly variables: readonly Setting[];
  /** If there is a configuration file, etcd ignores all flags and variables. */
  readonly configuration: Configuration | undefined;
}

interface StrayWord extends Word {
  readonly precedingFlag: Setting | undefined;
}

interface Configuration {
  readonly file: string;
  /** Undefined if the file does not exist. */
  readonly bytes: Buffer | undefined;
  readonly keys: readonly Setting[];
}

/**
 * Matches a placeholder whose value is known only when the member starts: a variable (`$NAME`), a
 * specifier of systemd (`%H`) or a template (`{{`).
 */
const UNRESOLVED = /\$[({\w]|%[A-Za-z](?![\da-fA-F])|\{\{/;
const RELEASES = ['3.4', '3.5', '3.6', '3.7'];

/**
 * Reads the settings of each member that a file describes.
 * @returns none if the file is of an unknown kind, or starts another program than etcd
 * @throws ToolError, ErrnoException
 */
export async function readSettings(
  fs: Fs,
  file: string,
  knowledge: SettingKnowledge,
): Promise<WrittenSettings[]> {
  const bytes = (await fs.readPipe?.(file)) ?? (await readSmallFile(fs, file));
  const launches = await launchesIn(fs, file, bytes && plainText(bytes));
  return Promise.all(launches.map((launch) => settingsOf(fs, { file, bytes }, launch, knowledge)));
}

async function settingsOf(
  fs: Fs,
  { file, bytes }: Pick<Configuration, 'file' | 'bytes'>,
  given: Launch,
  knowledge: SettingKnowledge,
): Promise<WrittenSettings> {
  const { flags, strayWords, placeholders } = flagsIn(given.words, knowledge);
  const unknownFlags = placeholders.map(({ line }) => `the flags in the variable in line ${line}`);
  const launch = { ...given, gaps: [...(given.gaps ?? []), ...unknownFlags] };
  // The last assignment counts, also an empty one, which etcd takes for none.
  const lastAssignments = new Map(launch.variables.map((variable) => [variable.name, variable]));
  const variables = [...lastAssignments.values()]
    .filter(({ name, value }) => name.startsWith('ETCD_') && value !== '')
    .map(({ name, ...rest }) => {
      return { ...rest, name: name.slice(5).toLowerCase().replaceAll('_', '-'), spelling: name };
    });
  const named = settingOf({ settings: [...variables, ...flags] }, 'config-file')?.value;
  const path = launch.form === 'configuration' ? file : named && pathOf(launch, named);
  const content = path === file ? bytes : await configurationAt(fs, launch, path);
  // A file that is not here may still be where the member runs, or be written by a script.
  const isCertain =
    launch.gaps.length === 0 && launch.form !== 'container' && launch.node === undefined;
  const configuration =
    path && (content || isCertain) ? configurationOf(path, content, knowledge) : undefined;
  const home = homeOf({ file, launch, flags, variables, configuration });
  const written = { file, home, launch, flags, strayWords, variables, configuration };
  if (!named || configuration !== undefined) return written;
  const gaps = [...launch.gaps, `its configuration file, ${named}`];
  return { ...written, launch: { ...launch, gaps }, flags: [], variables: [] };
}

async function configurationAt(fs: Fs, launch: Launch, path: string | undefined) {
  return path && !isOnOtherNode(launch) ? readSmallFile(fs, path) : undefined;
}

/** All nodes of a control plane have the same paths, so files do not tell whose a pod is. */
export function isOnOtherNode({ node }: Launch): boolean {
  return node !== undefined && node.split('.')[0] !== hostname().toLowerCase().split('.')[0];
}

/** Chooses where advice adds a new setting: where most of the member's settings already are. */
function homeOf({
  file,
  launch,
  flags,
  variables,
  configuration,
}: Omit<WrittenSettings, 'home' | 'strayWords'>): SettingsFacts['home'] {
  if (configuration !== undefined) return { file: configuration.file, syntax: 'key' };
  const lastVariable = variables.at(-1);
  if (lastVariable !== undefined && variables.length > flags.length)
    return { file: lastVariable.file, syntax: 'variable' };
  // A container's first flag would replace the command of its image.
  if (launch.form === 'container' && flags.length === 0) return { file, syntax: 'variable' };
  return { file: flags.at(-1)?.file ?? file, syntax: 'flag' };
}

/**
 * Parses etcd's arguments into flags. Redirections such as `2>log` are skipped.
 */
function flagsIn(words: readonly Word[], knowledge: SettingKnowledge) {
  const flags: Setting[] = [];
  const strayWords: StrayWord[] = [];
  const placeholders: Word[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as Word;
    const [, name, attached] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(word.text) ?? [];
    if (name === undefined) {
      if (UNRESOLVED.test(word.text)) placeholders.push(word);
      else if (!/^\d?[<>]/.test(word.text))
        strayWords.push({ ...word, precedingFlag: flags.at(-1) });
      continue;
    }
    const next = words[at + 1]?.text;
    const takesNext = knowledge.takesValue(name) ?? next?.startsWith('-') === false;
    const value = attached ?? (takesNext ? words[++at]?.text : 'true') ?? '';
    flags.push({ name, spelling: `--${name}`, value, file: word.file, line: word.line });
  }
  return { flags, strayWords, placeholders };
}

function configurationOf(file: string, bytes: Buffer | undefined, knowledge: SettingKnowledge) {
  try {
    const keys = knowledge
      .settingsInFile(bytes ?? Buffer.alloc(0))
      .map(({ name, key, ...rest }) => {
        return { name: name ?? `ignored.${key}`, spelling: key, file, ...rest };
      });
    return { file, bytes, keys };
  } catch {
    // `invalidValue` parses the file again, meets the same error, and reports it.
    return { file, bytes, keys: [] };
  }
}

/** Returns where a path of the member is on this machine; undefined if that is not known. */
export function pathOf({ volumes, workingDirectory, containerUser }: Launch, path: string) {
  if (UNRESOLVED.test(path)) return undefined;
  // Only the image of a Docker container tells its working directory.
  if (containerUser !== undefined && !path.startsWith('/')) return undefined;
  if (volumes !== undefined) return pathOnMachine(volumes, path);
  if (isAbsolute(path)) return path;
  return workingDirectory === undefined ? undefined : join(workingDirectory, path);
}

/**
 * Returns the secret values in the settings, so that they can be masked wherever they appear. For a
 * value such as `user:password`, the part after the colon is a secret by itself.
 */
export function secretsOf({ flags, variables, configuration }: WrittenSettings): string[] {
  return [...flags, ...variables, ...(configuration?.keys ?? [])].flatMap(({ name, value }) =>
    SECRET_NAME.test(name) && value !== undefined ? [value, ...value.split(':').slice(1)] : [],
  );
}

type CheckedSettings = Pick<SettingsFacts, 'settings' | 'ignored' | 'refusals' | 'unchecked'>;

/**
 * Finds what a release of etcd makes of the settings. The result has no secret in it.
 * @param release as for {@link SettingKnowledge.hasFlag}
 */
export function checkSettings(
  written: WrittenSettings,
  release: string,
  knowledge: SettingKnowledge,
): CheckedSettings {
  const { flags, variables, configuration, strayWords, launch } = written;
  const isWhole = isUnderstoodWhole(launch);
  const isKnown = ({ name }: Setting) => knowledge.hasFlag(name, release);
  const given = configuration?.keys ?? [...variables, ...flags];
  const inForce = given.filter(isKnown);
  const overruled = configuration === undefined ? [] : [...variables, ...flags];
  const ignored = [
    ...(configuration?.keys ?? variables).filter((setting) => !isKnown(setting)),
    ...overruled.filter(({ name }) => name !== 'config-file'),
  ];
  // Returns a setting in the form that may be printed, and written to the file of
  // `doctor --bundle`: without secrets.
  const shown = (setting: Setting): Setting => {
    const { name, value = '', spelling } = setting;
    // Hide the value of an unknown setting too: it may be a password under a misspelled name.
    const isSafe = knowledge.takesValue(name) !== undefined && !SECRET_NAME.test(name);
    const isShown = isSafe && setting.value !== undefined && !UNRESOLVED.test(value);
    // If a flag and its value were written as one word ("--flag value"), the value is in the name.
    // Cut it off there as well.
    const [bare = ''] = spelling.split(/\s/);
    return {
      ...setting,
      name: name.replace(/\s.*/s, ' ...'),
      spelling: bare === spelling ? spelling : `${bare} ...`,
      value: isShown ? withoutSecrets(value) : undefined,
    };
  };
  const unknown = flags.filter((flag) => !isKnown(flag));
  // What comes from a shell and is not known may be empty, which etcd takes for no variable.
  const mayBeEmpty = launch.form === 'container' || launch.hasShell;
  const isSet = (variable: Setting) => !mayBeEmpty || !isUnresolved(variable);
  const shadowed = variables
    .filter(isSet)
    .filter(({ name }) => flags.some((flag) => flag.name === name));
  const refusals: Refusal[] = [
    ...unknown.map((flag): Refusal => {
      const setting = shown(flag);
      return { kind: 'unknown-flag', setting, successor: successorFor(flag, release, knowledge) };
    }),
    ...(configuration || !isWhole ? [] : shadowed).map((each): Refusal => {
      return { kind: 'shadowed', setting: shown(each) };
    }),
  ];
  for (const path of written.launch.missingFiles ?? []) {
    const text = `its EnvironmentFile, ${path}, does not exist on this machine`;
    refusals.push({ kind: 'invalid', setting: undefined, text });
  }
  const [stray] = strayWords;
  const invalid =
    stray && isWhole ? strayRefusal(stray) : invalidValue(written, inForce, release, knowledge);
  if (invalid !== undefined) {
    const text = withoutSecrets(invalid.text, secretsOf(written));
    const setting = invalid.setting && shown(invalid.setting);
    // After its colon, the description repeats the value, which may be a secret.
    const isPublic = setting?.value !== undefined && setting.value === invalid.setting?.value;
    const expected = isPublic ? invalid.expected : invalid.expected?.split(':')[0];
    refusals.push({ kind: 'invalid', setting, text, expected });
  }
  for (const { setting, ...rest } of releaseRefusals(inForce, release, knowledge)) {
    const isReported = refusals.some((each) => each.setting?.name === setting?.name);
    if (!isReported)
      refusals.push({ kind: 'invalid', setting: setting && shown(setting), ...rest });
  }
  return {
    settings: inForce.map(shown),
    // A script may have its own use for variables that etcd does not know.
    ignored: isWhole ? ignored.map(shown) : [],
    refusals,
    unchecked: [
      ...uncheckedIn(inForce, release, knowledge),
      ...uncheckedInFile(written, release, knowledge),
    ],
  };
}

/** Whether a setting that was not found is really absent, and one that was found is in force. */
export function isUnderstoodWhole({ gaps = [], misreadings = [] }: Launch): boolean {
  return gaps.length + misreadings.length === 0;
}

function isUnresolved({ value }: Setting): boolean {
  return value === undefined || UNRESOLVED.test(value);
}

function releaseRefusals(
  settings: readonly Setting[],
  release: string,
  knowledge: SettingKnowledge,
): Invalid[] {
  const minor = parseRelease(release)?.minor;
  if (minor === undefined) return [];
  const values = new Map(
    settings.map((each) => [each.name, isUnresolved(each) ? '' : (each.value ?? '')]),
  );
  const isInFile = settings.some(({ spelling }) => !/^(-|ETCD_)/.test(spelling));
  return knowledge.refusalsOfRelease(values, minor, isInFile).map(({ name, ...refusal }) => {
    return { setting: settingOf({ settings }, name), ...refusal };
  });
}

function uncheckedIn(
  inForce: readonly Setting[],
  release: string,
  knowledge: SettingKnowledge,
): string[] {
  const list = (settings: readonly Setting[]) =>
    settings.map(({ spelling }) => spelling).join(', ');
  const dependsOnRelease = ({ name, spelling }: Setting) =>
    spelling.startsWith('-') &&
    !(knowledge.hasFlag(name, '3.4.0') && knowledge.hasFlag(name, '3.7'));
  const unresolved = list(inForce.filter(isUnresolved));
  const doubtful = release === 'etcd' ? list(inForce.filter(dependsOnRelease)) : '';
  return [
    ...(unresolved ? [`the values that are set only at startup (${unresolved})`] : []),
    ...(doubtful ? [`whether its release has ${doubtful}`] : []),
  ];
}

/** Returns the flag to use in place of an unknown one: its correct spelling, or its replacement. */
function successorFor({ name, value = '' }: Setting, release: string, knowledge: SettingKnowledge) {
  const isMisspelled = knowledge.takesValue(name) === undefined;
  const [first = ''] = name.split(/\s/);
  const similar = isMisspelled && first === name ? knowledge.similarFlag(name) : undefined;
  const successor = similar ? { name: similar, value } : knowledge.successorOf(name, value);
  if (successor === undefined || !knowledge.hasFlag(successor.name, release)) return undefined;
  const isShown = !SECRET_NAME.test(successor.name) && !UNRESOLVED.test(value);
  return { name: successor.name, value: isShown ? withoutSecrets(successor.value) : undefined };
}

interface Invalid {
  readonly expected?: string | undefined;
  readonly isRedundant?: boolean;
  readonly text: string;
  readonly setting: Setting | undefined;
}

/**
 * Explains a word that belongs to no flag. The message does not show the word, which may be the
 * second half of a password with a space in it.
 */
function strayRefusal({ text, line, precedingFlag }: StrayWord): Invalid {
  const hint =
    precedingFlag?.value === 'true' && /^(true|false)$/.test(text)
      ? `write ${precedingFlag.spelling}=${text}`
      : 'a boolean flag takes its value after "=", and a value with spaces needs quotes';
  return { text: `a word in line ${line} is not a valid flag; ${hint}`, setting: precedingFlag };
}

/**
 * Lets the server's own configuration code validate the settings. Returns its first error, with the
 * setting that the error is about, if the message shows which that is.
 */
function invalidValue(
  written: WrittenSettings,
  inForce: readonly Setting[],
  release: string,
  knowledge: SettingKnowledge,
): Invalid | undefined {
  const { configuration, flags, variables, launch } = written;
  if (configuration !== undefined && configuration.bytes === undefined) {
    if (!isUnderstoodWhole(launch)) return undefined;
    const setting = settingOf({ settings: [...variables, ...flags] }, 'config-file');
    return { text: `open ${configuration.file}: no such file or directory`, setting };
  }
  const error = configuration
    ? commonError(errorsOfFile(written, release, knowledge))
    : errorOfFlags(launch, inForce, release, knowledge);
  if (error === undefined) return undefined;
  const { text, line, expected } = error;
  // A file of variables may be meant for a container, whose paths do not exist on this machine.
  if ((launch.form === 'variables' || launch.volumes) && /no such file/.test(text))
    return undefined;
  const named = /(?:^|\s)--?([a-z][a-z-]+)/.exec(text)?.[1];
  const isQuoted = ({ value = '' }: Setting) =>
    value.split(',').some((part) => text.includes(`"${part}"`) || text.includes(`(${part})`));
  const setting =
    inForce.find(({ spelling }) => text.includes(`configYAML.${spelling} `)) ??
    inForce.find((each) => each.line === line) ??
    inForce.findLast(({ name }) => name === named) ??
    (named === undefined ? inForce.findLast(isQuoted) : undefined);
  return { text, setting, expected };
}

function errorOfFlags(
  launch: Launch,
  inForce: readonly Setting[],
  release: string,
  knowledge: SettingKnowledge,
): StartError | undefined {
  const known = inForce.filter((each) => !isUnresolved(each) && each.name !== 'config-file');
  const argv = known.map(({ name, value }) => `--${name}=${value}`);
  const unresolved = inForce.filter(isUnresolved).map(({ name }) => name);
  return knowledge.refusalOfFlags(argv, isUnderstoodWhole(launch) ? unresolved : 'others', release);
}

/** Returns what each release that the member may have says about its configuration file. */
function errorsOfFile(
  { configuration, launch }: WrittenSettings,
  release: string,
  knowledge: SettingKnowledge,
): readonly (StartError | undefined)[] {
  const { bytes, keys = [] } = configuration ?? {};
  // A script may fill in a template.
  const mayChange = !isUnderstoodWhole(launch) && keys.some(isUnresolved);
  if (bytes === undefined || mayChange) return [];
  const releases = release === 'etcd' ? RELEASES : [release];
  return releases.map((each) => knowledge.refusalOfFile(bytes, each));
}

/** Returns an error only if no release starts. */
function commonError(errors: readonly (StartError | undefined)[]): StartError | undefined {
  return errors.includes(undefined) ? undefined : errors[0];
}

function uncheckedInFile(
  written: WrittenSettings,
  release: string,
  knowledge: SettingKnowledge,
): string[] {
  const errors = errorsOfFile(written, release, knowledge);
  const error = errors.find((each) => each !== undefined);
  if (error === undefined || commonError(errors) !== undefined) return [];
  const releases = RELEASES.filter((_, at) => errors[at] !== undefined).join(' or ');
  const reason = withoutSecrets(error.text, secretsOf(written));
  return [`whether it is etcd ${releases}, which would refuse its configuration file: ${reason}`];
}
