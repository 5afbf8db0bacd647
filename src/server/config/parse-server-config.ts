import { isDeepStrictEqual } from 'node:util';
import { errorMessage, isError } from '../../base/errors.js';
import type { Flag } from '../../base/flags/declaration.js';
import { isSameValue } from '../../base/flags/secret-flags.js';
import { GoFlagError, GoHelpRequested } from '../../base/go-flags.js';
import { quoteGo } from '../../base/go-format.js';
import { defaultHost } from '../../base/platform/network/default-host.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { ETCD_VERSION } from '../../base/version.js';
import { joinHostPort, splitHostPort } from '../../protocol/net/address.js';
import { parseUrlList } from '../../protocol/net/urls.js';
import { commandLine } from './command-line.js';
import { applyConfigFile, ConfigFileFatal } from './config-file.js';
import { ConfigFileError } from './config-file-error.js';
import type { DeferredLog } from './deferred-log.js';
import {
  applyEnvironment,
  EnvironmentConflict,
  environmentName,
  refuseUnknownBackupVariables,
} from './environment.js';
import { ignoredListError, isRevocationFlag } from './ignored-revocation.js';
import { translateRetiredFlags } from './retired-flags.js';
import { buildServerConfig, type ServerConfig } from './server-config.js';
import { type FlagName, Settings } from './settings.js';
import { flagHelp, USAGE } from './usage.js';
import { MissingAdvertiseClientUrls, validate } from './validation.js';

/** The flags for listening and advertised URLs, for peers and for clients. */
const URL_FLAGS = [
  ['listen-peer-urls', 'initial-advertise-peer-urls'],
  ['listen-client-urls', 'advertise-client-urls'],
] as const;

/** Without these, the member would form a cluster of its own and accept writes. */
const DECISIVE: ReadonlySet<string> = new Set(['follow', 'join', 'replace']);
const NOT_SETTINGS: ReadonlySet<string> = new Set(['config-file', 'version']);

/**
 * The result of reading the command line, the environment and the configuration file: either a
 * configuration, or an exit code with the text to print. In both cases, the caller must write the
 * deferred log lines first. Before an exit, it must write them to stderr as JSON, because no logger
 * is configured.
 */
export type ParsedServerConfig =
  | {
      readonly kind: 'config';
      readonly config: ServerConfig;
      readonly logs: readonly DeferredLog[];
    }
  | {
      readonly kind: 'exit';
      readonly code: number;
      readonly stdout: string;
      readonly stderr: string;
      readonly logs: readonly DeferredLog[];
    };

/** Build information for `--version`. */
export interface BuildInfo {
  /** The commit of the build. */
  readonly gitSha: string;
  /** For example `node26.15.1`. */
  readonly runtime: string;
  /** For example `linux/x64`. */
  readonly platform: string;
}

/** Reads a file as text, or as bytes whose encoding is detected. */
export type ReadConfigFile = (path: string) => string | Uint8Array;

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Reads the configuration of a server. Returns an exit result for every user error instead of
 * throwing.
 * @param argv arguments after the program name
 * @param readFile throws if the file cannot be read
 * @param detectHost returns the address of this machine; throws if it finds none
 */
export function parseServerConfig(
  argv: readonly string[],
  environment: Environment,
  readFile: ReadConfigFile,
  build: BuildInfo = { gitSha: '', runtime: 'node', platform: '' },
  detectHost: () => string = defaultHost,
): ParsedServerConfig {
  const logs: DeferredLog[] = [];
  const flags = new Settings();
  try {
    const words = flags.parse(argv);
    if (words[0] === undefined && flags.get('version')) {
      return exit(0, logs, { stdout: versionText(build) });
    }
    if (words[0] !== undefined) throw new Error(`${quoteGo(words[0])} is not a valid flag`);
    const settings = readFlags(flags, environment, readFile, logs);
    logs.push(running(argv));
    advertiseDefaultHost(settings, detectHost, logs);
    return { kind: 'config', config: buildServerConfig(settings, logs), logs };
  } catch (error) {
    return explain(error, argv, logs);
  }
}

/** Returns the values of all flags, taken from the configuration file if one is given. */
function readFlags(
  flags: Settings,
  environment: Environment,
  readFile: ReadConfigFile,
  logs: DeferredLog[],
): Settings {
  const path = flags.get('config-file') || environment.ETCD_CONFIG_FILE || '';
  const fromFile = path !== '';
  refuseUnknownBackupVariables(flags, environment);
  const settings = fromFile ? new Settings() : flags;
  if (fromFile) {
    applyConfigFile(settings, readConfigFile(readFile, path), logs);
    logs.push({
      level: 'info',
      message:
        'loaded server configuration, other configuration command line flags and environment variables will be ignored if provided',
      fields: { path },
    });
    checkBesideFile(settings, flags, environment, logs);
  } else {
    applyEnvironment(settings, environment, logs);
  }
  translateRetiredFlags(settings, logs);
  leaveBootstrapToDiscovery(settings, fromFile);
  validate(settings, fromFile, logs);
  warnDeprecated(settings, logs);
  // A refusal would keep a member from starting that ran with these flags before an update.
  for (const name of settings.replaced) {
    const message = `--${name} is given more than once; only the last value counts`;
    if (settings.find(name)?.flag.since === undefined) logs.push({ level: 'warn', message });
  }
  return settings;
}

function readConfigFile(readFile: ReadConfigFile, path: string): string | Uint8Array {
  try {
    return readFile(path);
  } catch (error) {
    const code = isError(error) && 'code' in error ? error.code : undefined;
    if (code === 'ENOENT') throw new Error(`open ${path}: no such file or directory`);
    if (code === 'EACCES') throw new Error(`open ${path}: permission denied`);
    if (code === 'EISDIR') throw new Error(`read ${path}: is a directory`);
    throw error;
  }
}

/** Clears the default of `--initial-cluster` if the members are found by discovery. */
function leaveBootstrapToDiscovery(settings: Settings, fromFile: boolean): void {
  const discovered =
    settings.get('discovery-srv') !== '' ||
    settings.get('discovery-endpoints').length > 0 ||
    (!fromFile && settings.get('discovery-srv-name') !== '');
  if (discovered && !settings.isSet('initial-cluster')) settings.values['initial-cluster'] = '';
}

function warnDeprecated(settings: Settings, logs: DeferredLog[]): void {
  if (settings.isSet('max-snapshots')) {
    logs.push({
      level: 'warn',
      message: '--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.',
    });
  }
  if (
    settings.isSet('v2-deprecation') &&
    !settings.get('v2-deprecation').includes('write-only-skip-check')
  ) {
    logs.push({
      level: 'warn',
      message:
        '--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.',
    });
  }
}

/** The trailing space is in etcd's text, too. */
const RUNNING = 'Running: ';

function running(argv: readonly string[]): DeferredLog {
  return { level: 'info', message: RUNNING, fields: { args: ['etcd', ...commandLine(argv)] } };
}

/** Returns etcd's output and exit code for an error. */
function explain(error: unknown, argv: readonly string[], logs: DeferredLog[]): ParsedServerConfig {
  if (error instanceof GoHelpRequested) return exit(0, logs, { stdout: flagHelp(), stderr: USAGE });
  if (error instanceof GoFlagError)
    return exit(2, logs, { stderr: `${withoutUrlSecrets(error.message)}\n${USAGE}` });
  if (error instanceof ConfigFileFatal) return exit(1, logs, { stderr: `${error.message}\n` });
  if (error instanceof EnvironmentConflict) {
    logs.push({
      level: 'fatal',
      message: error.message,
      fields: { 'environment-variable': error.variable },
    });
    return exit(1, logs);
  }
  const reason = withoutUrlSecrets(errorMessage(error));
  if (!logs.some(({ message }) => message === RUNNING)) logs.push(running(argv));
  logs.push({
    level: 'warn',
    message: 'failed to verify flags',
    fields: { error: reason, ...placeOf(error) },
  });
  if (error instanceof MissingAdvertiseClientUrls) {
    logs.push({
      level: 'warn',
      message: 'advertise client URLs are not set',
      fields: { error: reason },
    });
  }
  return exit(1, logs);
}

/**
 * Returns the log fields for an error in the configuration file: the line number and the valid
 * values.
 */
function placeOf(error: unknown): DeferredLog['fields'] {
  if (!(error instanceof ConfigFileError)) return {};
  const { line, expected } = error;
  return { line, expected };
}

function exit(
  code: number,
  logs: readonly DeferredLog[],
  output: { readonly stdout?: string; readonly stderr?: string } = {},
): ParsedServerConfig {
  return { kind: 'exit', code, stdout: output.stdout ?? '', stderr: output.stderr ?? '', logs };
}

/** Keep the format of these four lines: test tools parse them. */
function versionText(build: BuildInfo): string {
  return [
    `etcd Version: ${ETCD_VERSION}`,
    `Git SHA: ${build.gitSha}`,
    `Go Version: ${build.runtime}`,
    `Go OS/Arch: ${build.platform}`,
    '',
  ].join('\n');
}

/**
 * As in etcd, a configuration file replaces all flags and variables. Warns of those that would have
 * changed a setting. Their values are not logged, because they may be secret.
 * @param file the settings of the file
 * @throws Error for those that decide which cluster the member belongs to, or revoke certificates
 */
function checkBesideFile(
  file: Settings,
  typed: Settings,
  environment: Readonly<Record<string, string | undefined>>,
  logs: DeferredLog[],
): void {
  const ignored: string[] = [];
  const decisive: string[] = [];
  const variables = new Settings();
  for (const [name, flag] of Object.entries<Flag>(file.declared)) {
    if (NOT_SETTINGS.has(name)) continue;
    const report = (spelling: string): void => {
      if (isRevocationFlag(name)) throw ignoredListError(spelling, name);
      (DECISIVE.has(name) ? decisive : ignored).push(spelling);
    };
    const differs = ({ values }: Settings) =>
      !(flag.secret ? isSameValue : isDeepStrictEqual)(values[name], file.values[name]);
    if (typed.given.has(name) && differs(typed)) report(`--${name}`);
    const text = environment[environmentName(name)] ?? '';
    if (text === '') continue;
    try {
      variables.set({ name, spelling: name, flag }, text);
      if (!differs(variables)) continue;
    } catch {
      // A value that cannot be read is not that of the file either.
    }
    report(environmentName(name));
  }
  if (decisive.length > 0) {
    throw new Error(
      `${decisive.join(', ')} would be ignored, because a configuration file replaces all flags and variables; move the setting into the file`,
    );
  }
  if (ignored.length === 0) return;
  logs.push({
    level: 'warn',
    message: 'these flags and variables are ignored, because there is a configuration file',
    fields: { ignored },
  });
}

/**
 * Advertises the address of this machine instead of `localhost` if a server listens on 0.0.0.0 and
 * its advertised URL is still the default.
 * @param detectHost returns the address; throws if it finds none
 */
function advertiseDefaultHost(
  settings: Settings,
  detectHost: () => string,
  logs: DeferredLog[],
): void {
  const wrong = URL_FLAGS.filter(([listen, advertise]) => {
    const [listened] = settings.urls(listen);
    return listened?.host.startsWith('0.0.0.0:') === true && hasDefaultUrls(settings, advertise);
  });
  if (wrong.length === 0) return;
  let host: string;
  try {
    host = detectHost();
  } catch (error) {
    const fields = { error: errorMessage(error) };
    logs.push({ level: 'info', message: 'failed to detect default host', fields });
    return;
  }
  // If the member does not have the default name, the initial cluster is derived from the
  // advertised URLs later, so it needs no update here.
  const isCluster =
    settings.get('name') === 'default' &&
    settings.get('initial-cluster') === settings.declared['initial-cluster'].defaultText;
  for (const [listen, advertise] of wrong) {
    const port = splitHostPort(settings.urls(listen)[0]?.host ?? '').port;
    const scheme = settings.urls(advertise)[0]?.scheme ?? 'http';
    const url = `${scheme}://${joinHostPort(host, port)}`;
    settings.values[advertise] = url;
    if (isCluster && advertise === 'initial-advertise-peer-urls') {
      settings.values['initial-cluster'] = `default=${url}`;
    }
  }
  logs.push({ level: 'info', message: 'detected default host for advertise', fields: { host } });
}

function hasDefaultUrls(settings: Settings, name: FlagName<'string'>): boolean {
  const defaults = parseUrlList(settings.declared[name].defaultText);
  return JSON.stringify(settings.urls(name)) === JSON.stringify(defaults);
}
