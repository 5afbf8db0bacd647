import { errorMessage } from '../../base/errors.js';
import type { Flag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { withoutPassword } from '../../base/platform/process/command-line.js';
import type { DeferredLog } from './deferred-log.js';
import { tolerateRetired } from './retired-flags.js';
import { refusesEmpty, type Settings } from './settings.js';

const PREFIX = 'ETCD_';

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
        'variable-value': withoutPassword(name, value),
      },
    });
    try {
      settings.set({ name, spelling: name, flag }, value);
    } catch (error) {
      const text = `invalid value ${quoteGo(value)} for ${variable}: ${errorMessage(error)}`;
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
      fields: {
        'environment-variable': `${variable}=${withoutPassword(variable, value)}`,
      },
    });
  }
}
