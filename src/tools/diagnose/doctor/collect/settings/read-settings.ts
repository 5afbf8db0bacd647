import { isAbsolute, join } from 'node:path';
import type { Fs } from '../../../../../base/platform/files/fs.js';
import { ToolError } from '../../../../../base/tool-error.js';
import { settingOf } from '../../settings.js';
import type { Refusal, Setting, SettingsFacts } from '../../start-facts.js';
import { pathOnMachine } from '../../volumes.js';
import { type Launch, readSmallFile, type Word } from './launch.js';
import { launchOfPod } from './manifest.js';
import { SECRET_NAME, withoutSecrets } from './secrets.js';
import { launchOfUnit, plainText, variablesIn } from './service.js';

/** What the server's configuration code knows. A tool may not import it, so the caller passes it. */
export interface SettingKnowledge {
  takesValue(name: string): boolean | undefined;
  hasFlag(name: string, release: string): boolean;
  successorOf(name: string, value: string): { name: string; value: string } | undefined;
  similarFlag(name: string): string | undefined;
  settingsInFile(
    bytes: Uint8Array,
  ): readonly { name: string | undefined; key: string; value: string; line: number }[];
  refusalOf(
    settings: readonly string[] | Uint8Array,
  ): { text: string; line: number | undefined } | undefined;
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
  readonly follows: Setting | undefined;
}

interface Configuration {
  readonly file: string;
  /** Undefined if the file does not exist. */
  readonly bytes: Buffer | undefined;
  readonly keys: readonly Setting[];
}

/** A reference to a variable, or a specifier of systemd, that only the start resolves. */
const UNRESOLVED = /\$[({\w]|%[A-Za-z](?![\da-fA-F])|\{\{/;
/** A configuration file has at least one of these. */
const CONFIGURATION_KEY =
  /^[ \t{]*["']?(data-dir|listen-(client|peer)-urls|initial-cluster|advertise-client-urls)["']?\s*:|"data-dir"\s*:/im;

/**
 * Reads a manifest, a unit of systemd, a configuration file or a file of variables.
 * @returns undefined if the file is none of these, or starts another program than etcd
 * @throws ToolError, ErrnoException
 */
export async function readSettings(
  fs: Fs,
  file: string,
  knowledge: SettingKnowledge,
): Promise<WrittenSettings | undefined> {
  const bytes = (await fs.readPipe?.(file)) ?? (await readSmallFile(fs, file));
  if (bytes === undefined) throw new ToolError('invalid-argument', `${file}: no such file`);
  const launch = await launchIn(fs, file, plainText(bytes));
  if (launch === undefined) return undefined;
  const { flags, strayWords } = flagsIn(launch.words, knowledge);
  const variables = launch.variables
    .filter(({ name, value }) => name.startsWith('ETCD_') && value !== '')
    .map(({ name, ...rest }) => {
      return { ...rest, name: name.slice(5).toLowerCase().replaceAll('_', '-'), spelling: name };
    });
  const named = settingOf({ settings: [...variables, ...flags] }, 'config-file')?.value;
  const path = launch.form === 'configuration' ? file : named && pathOf(launch, named);
  const configuration = path
    ? configurationOf(path, path === file ? bytes : await readSmallFile(fs, path), knowledge)
    : undefined;
  const [variable] = variables.slice(-1);
  const home: SettingsFacts['home'] = configuration
    ? { file: configuration.file, syntax: 'key' }
    : variable !== undefined && variables.length > flags.length
      ? { file: variable.file, syntax: 'variable' }
      : { file: flags.at(-1)?.file ?? file, syntax: 'flag' };
  return { file, home, launch, flags, strayWords, variables, configuration };
}

async function launchIn(fs: Fs, file: string, text: string): Promise<Launch | undefined> {
  if (/^\s*\[Service\]/m.test(text)) return launchOfUnit(fs, file, text);
  if (/\bcontainers["']?\s*:/.test(text)) return launchOfPod(file, text);
  const bare = { program: 'etcd', words: [], variables: [] } as const;
  if (CONFIGURATION_KEY.test(text)) return { ...bare, form: 'configuration' };
  const variables = variablesIn(file, text);
  const hasSettings = variables.some(({ name }) => name.startsWith('ETCD_'));
  return hasSettings ? { ...bare, form: 'variables', variables } : undefined;
}

function flagsIn(words: readonly Word[], knowledge: SettingKnowledge) {
  const flags: Setting[] = [];
  const strayWords: StrayWord[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as Word;
    const [, name, attached] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(word.text) ?? [];
    if (name === undefined) {
      if (!UNRESOLVED.test(word.text) && !/^\d?[<>]/.test(word.text))
        strayWords.push({ ...word, follows: flags.at(-1) });
      continue;
    }
    const next = words[at + 1]?.text;
    const takesNext = knowledge.takesValue(name) ?? next?.startsWith('-') === false;
    const value = attached ?? (takesNext ? words[++at]?.text : 'true') ?? '';
    flags.push({ name, spelling: `--${name}`, value, file: word.file, line: word.line });
  }
  return { flags, strayWords };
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
    // The check of the whole file meets the same error, and reports it.
    return { file, bytes, keys: [] };
  }
}

/** Returns where a path of the member is on this machine; undefined if that is not known. */
export function pathOf({ volumes = [], workingDirectory }: Launch, path: string) {
  if (UNRESOLVED.test(path)) return undefined;
  if (volumes.length > 0) return pathOnMachine(volumes, path);
  if (isAbsolute(path)) return path;
  return workingDirectory === undefined ? undefined : join(workingDirectory, path);
}

export function secretsOf({ flags, variables, configuration }: WrittenSettings): string[] {
  return [...flags, ...variables, ...(configuration?.keys ?? [])].flatMap(({ name, value }) =>
    SECRET_NAME.test(name) && value !== undefined ? [value, ...value.split(':').slice(1)] : [],
  );
}

type Judged = Pick<SettingsFacts, 'settings' | 'ignored' | 'refusals'>;

/**
 * Finds what a release of etcd makes of the settings. The result has no secret in it.
 * @param release as for {@link SettingKnowledge.hasFlag}
 */
export function checkSettings(
  written: WrittenSettings,
  release: string,
  knowledge: SettingKnowledge,
): Judged {
  const { flags, variables, configuration, strayWords } = written;
  const isKnown = ({ name }: Setting) => knowledge.hasFlag(name, release);
  const given = configuration?.keys ?? [...variables, ...flags];
  const inForce = given.filter(isKnown);
  const overruled = configuration === undefined ? [] : [...variables, ...flags];
  const ignored = [
    ...(configuration?.keys ?? variables).filter((setting) => !isKnown(setting)),
    ...overruled.filter(({ name }) => name !== 'config-file'),
  ];
  const shown = (setting: Setting): Setting => {
    const { name, value = '', spelling } = setting;
    // What an unknown setting holds is unknown too.
    const isSafe = knowledge.takesValue(name) !== undefined && !SECRET_NAME.test(name);
    const isShown = isSafe && setting.value !== undefined && !UNRESOLVED.test(value);
    // A flag and its value may have been written as one word.
    const [bare = ''] = spelling.split(/\s/);
    return {
      ...setting,
      name: name.replace(/\s.*/s, ' ...'),
      spelling: bare === spelling ? spelling : `${bare} ...`,
      value: isShown ? withoutSecrets(value) : undefined,
    };
  };
  const unknown = flags.filter((flag) => !isKnown(flag));
  const shadowed = variables.filter(({ name }) => flags.some((flag) => flag.name === name));
  const refusals: Refusal[] = [
    ...unknown.map((flag): Refusal => {
      const setting = shown(flag);
      return { kind: 'unknown-flag', setting, successor: successorFor(flag, release, knowledge) };
    }),
    ...(configuration ? [] : shadowed).map((each): Refusal => {
      return { kind: 'shadowed', setting: shown(each) };
    }),
  ];
  for (const path of written.launch.missingFiles ?? []) {
    const text = `its EnvironmentFile, ${path}, does not exist`;
    refusals.push({ kind: 'invalid', setting: undefined, text });
  }
  const [stray] = strayWords;
  const invalid = stray ? strayRefusal(stray) : invalidValue(written, inForce, knowledge);
  if (invalid !== undefined) {
    const text = withoutSecrets(invalid.text, secretsOf(written));
    refusals.push({ kind: 'invalid', setting: invalid.setting && shown(invalid.setting), text });
  }
  return { settings: inForce.map(shown), ignored: ignored.map(shown), refusals };
}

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
  readonly text: string;
  readonly setting: Setting | undefined;
}

/** The word itself is not shown: it may be part of a password with a space in it. */
function strayRefusal({ text, line, follows }: StrayWord): Invalid {
  const hint =
    follows?.value === 'true' && /^(true|false)$/.test(text)
      ? `write ${follows.spelling}=${text}`
      : 'a switch takes its value after "=", and a value with spaces needs quotes';
  return { text: `a word in line ${line} is not a valid flag; ${hint}`, setting: follows };
}

function invalidValue(
  { configuration, flags, variables, launch }: WrittenSettings,
  inForce: readonly Setting[],
  knowledge: SettingKnowledge,
): Invalid | undefined {
  if (configuration !== undefined && configuration.bytes === undefined) {
    const setting = settingOf({ settings: [...variables, ...flags] }, 'config-file');
    return { text: `open ${configuration.file}: no such file or directory`, setting };
  }
  // Values depend on each other, so one that is unknown leaves all of them unchecked.
  const isOpen = ({ value }: Setting) => value === undefined || UNRESOLVED.test(value);
  if (!configuration && inForce.some((each) => isOpen(each) || each.name === 'config-file')) {
    return undefined;
  }
  const argv = inForce.map(({ name, value }) => `--${name}=${value}`);
  const { text, line } = knowledge.refusalOf(configuration?.bytes ?? argv) ?? {};
  if (text === undefined) return undefined;
  // A container's own paths may be named by a file of variables, too.
  if (launch.form === 'variables' && /no such file/.test(text)) return undefined;
  const named = /(?:^|\s)--?([a-z][a-z-]+)/.exec(text)?.[1];
  const isQuoted = ({ value = '' }: Setting) =>
    value.split(',').some((part) => text.includes(`"${part}"`) || text.includes(`(${part})`));
  const setting =
    inForce.find((each) => each.line === line) ??
    inForce.findLast(({ name }) => name === named) ??
    (named === undefined ? inForce.findLast(isQuoted) : undefined);
  return { text, setting };
}
