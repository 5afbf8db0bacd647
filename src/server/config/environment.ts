import { errorMessage } from '../../base/errors.js';
import type { Flag } from '../../base/flags/declaration.js';
import { maskedValue, maskedVariable } from '../../base/flags/secret-flags.js';
import { quoteGo } from '../../base/go-format.js';
import type { DeferredLog } from './deferred-log.js';
import { tolerateRetired } from './retired-flags.js';
import { refusesEmpty, type Settings } from './settings.js';

const PREFIX = 'ETCD_';
const BACKUP_PREFIX = 'ETCD_BACKUP_';
/** Kubernetes gives such variables to every pod, for a Service with a name like `etcd-backup`. */
const SERVICE_LINK = /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_\w+)?)?)$/;

/** etcd needs this variable on some architectures. Here it has no effect. */
const ARCHITECTURE_VARIABLE = 'ETCD_UNSUPPORTED_ARCH';

/**
 * Thrown if a flag is set both by a variable and on the command line. etcd exits in this case, even
 * if both values are equal.
 */
export class EnvironmentConflict extends Error {
  readonly variable: string;

  constructor(variable: string) {
    // The doubled parenthesis is in etcd's text, too.
    super(
      'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
    );
    this.variable = variable;
  }
}

/** Converts `data-dir` to `ETCD_DATA_DIR`. */
export function environmentName(flag: string): string {
  return PREFIX + flag.toUpperCase().replaceAll('-', '_');
}

/**
 * A misspelt setting of backups would go unnoticed until one is needed, or leave them unencrypted.
 * @throws Error if a variable looks like such a setting and is none
 */
export function refuseUnknownBackupVariables(
  settings: Settings,
  environment: Readonly<Record<string, string | undefined>>,
): void {
  const isOfBackups = (variable: string): boolean => variable.startsWith(BACKUP_PREFIX);
  const known = Object.keys(settings.declared).map(environmentName).filter(isOfBackups);
  const unknown = Object.keys(environment).filter(
    (variable) =>
      isOfBackups(variable) &&
      environment[variable] !== undefined &&
      !known.includes(variable) &&
      !SERVICE_LINK.test(variable),
  );
  if (unknown.length === 0) return;
  throw new Error(
    `unknown setting of backups: ${unknown.join(', ')}; unset it, or use one of ${known.join(', ')}`,
  );
}

/**
 * Sets flags from `ETCD_*` variables. An empty variable for one of etcd's flags is ignored.
 * @throws EnvironmentConflict if the command line sets the same flag, or Error for an invalid value
 */
export function applyEnvironment(
  settings: Settings,
  environment: Readonly<Record<string, string | undefined>>,
  logs: DeferredLog[],
): void {
  const onCommandLine = new Set([...settings.given].map(environmentName));
  const used = new Set(['ETCD_VERSION', ARCHITECTURE_VARIABLE]);
  const version = environment.ETCD_VERSION;
  if (version !== undefined && version !== '') {
    logs.push({
      level: 'warn',
      message: 'cannot set special environment variable',
      fields: { key: 'ETCD_VERSION', value: version },
    });
  }
  for (const [name, flag] of Object.entries<Flag>(settings.declared)) {
    const variable = environmentName(name);
    const value = environment[variable];
    if (value === undefined || onCommandLine.has(variable) || used.has(variable)) continue;
    if (value === '' && !refusesEmpty(flag)) continue;
    used.add(variable);
    logs.push({
      level: 'info',
      message: 'recognized and used environment variable',
      fields: {
        'variable-name': variable,
        'variable-value': maskedValue(flag, value),
      },
    });
    try {
      settings.set({ name, spelling: name, flag }, value);
    } catch (error) {
      const text = `invalid value ${quoteGo(maskedValue(flag, value))} for ${variable}: ${errorMessage(error)}`;
      tolerateRetired(name, new Error(text), logs);
    }
  }
  for (const [variable, value] of Object.entries(environment)) {
    if (value === undefined || used.has(variable)) continue;
    if (onCommandLine.has(variable)) throw new EnvironmentConflict(variable);
    if (!variable.startsWith(PREFIX)) continue;
    logs.push({
      level: 'warn',
      message: 'unrecognized environment variable',
      fields: { 'environment-variable': maskedVariable(variable, value) },
    });
  }
}
