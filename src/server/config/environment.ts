import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import { withoutPassword } from '../../platform/command-line.js';
import type { DeferredLog } from './deferred-log.js';
import { type FlagSet, setFlag } from './flag-parser.js';
import { refusesEmpty } from './flag-spec.js';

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
function environmentName(flag: string): string {
  return PREFIX + flag.toUpperCase().replaceAll('-', '_');
}

/**
 * Sets flags from `ETCD_*` variables. An empty variable for one of etcd's flags is ignored.
 * @throws EnvironmentConflict if the command line sets the same flag, or Error for an invalid value
 */
export function applyEnvironment(
  flags: FlagSet,
  environment: Readonly<Record<string, string | undefined>>,
  logs: DeferredLog[],
): void {
  const onCommandLine = new Set([...flags.explicit].map(environmentName));
  const used = new Set(['ETCD_VERSION', ARCHITECTURE_VARIABLE]);
  const version = environment.ETCD_VERSION;
  if (version !== undefined && version !== '') {
    logs.push({
      level: 'warn',
      message: 'cannot set special environment variable',
      fields: { key: 'ETCD_VERSION', value: version },
    });
  }
  for (const spec of flags.specs.values()) {
    const variable = environmentName(spec.name);
    const value = environment[variable];
    if (value === undefined || onCommandLine.has(variable) || used.has(variable)) continue;
    if (value === '' && !refusesEmpty(spec)) continue;
    used.add(variable);
    logs.push({
      level: 'info',
      message: 'recognized and used environment variable',
      fields: {
        'variable-name': variable,
        'variable-value': withoutPassword(spec.name, value),
      },
    });
    try {
      setFlag(flags, spec, value);
    } catch (error) {
      const reason = errorMessage(error);
      throw new Error(`invalid value ${quoteGo(value)} for ${variable}: ${reason}`);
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
