import { isDeepStrictEqual } from 'node:util';
import type { Flag } from '../../base/flags/declaration.js';
import type { DeferredLog } from './deferred-log.js';
import { environmentName } from './environment.js';
import { Settings } from './settings.js';

/** Without these, the member would form a cluster of its own and accept writes. */
const DECISIVE: ReadonlySet<string> = new Set(['follow', 'join', 'replace']);
const NOT_SETTINGS: ReadonlySet<string> = new Set(['config-file', 'version']);

/**
 * As in etcd, a configuration file replaces all flags and variables. Warns of those that would have
 * changed a setting. Their values are not logged, because they may be secret.
 * @param file the settings of the file
 * @throws Error for those that decide which cluster the member belongs to
 */
export function checkBesideFile(
  file: Settings,
  commandLine: Settings,
  environment: Readonly<Record<string, string | undefined>>,
  logs: DeferredLog[],
): void {
  const ignored: string[] = [];
  const decisive: string[] = [];
  const variables = new Settings();
  for (const [name, flag] of Object.entries<Flag>(file.declared)) {
    if (NOT_SETTINGS.has(name)) continue;
    const list = DECISIVE.has(name) ? decisive : ignored;
    const differs = ({ values }: Settings) => !isDeepStrictEqual(values[name], file.values[name]);
    if (commandLine.given.has(name) && differs(commandLine)) list.push(`--${name}`);
    const text = environment[environmentName(name)] ?? '';
    if (text === '') continue;
    try {
      variables.set({ name, spelling: name, flag }, text);
      if (differs(variables)) list.push(environmentName(name));
    } catch {
      // A value that cannot be read is not that of the file either.
      list.push(environmentName(name));
    }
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
