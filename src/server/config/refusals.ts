/**
 * Judges the settings of another server with this server's parser and checks: finds the error with
 * which its start ends before it touches a file or a port.
 */

import { errorMessage } from '../../base/errors.js';
import type { FlagValues } from '../../base/flags/declaration.js';
import { applyConfigFile, type EtcdDialect } from './config-file.js';
import { ConfigFileError } from './config-file-error.js';
import type { ServerFlags } from './flag-table.js';
import { successorOf, translateRetiredFlags } from './retired-flags.js';
import { autoCompaction, buildServerConfig, refuseSharedHttpUrl } from './server-config.js';
import { type FlagName, Settings } from './settings.js';
import { type Check, checksOf } from './validation.js';

export interface StartError {
  readonly text: string;
  /** In a configuration file: the line of the value, and what it should be. */
  readonly line?: number | undefined;
  readonly expected?: string | undefined;
}

/** The flags whose values are unknown, or `others` for all that are not given. */
export type UnknownFlags = readonly string[] | 'others';

/** Building a configuration reads all settings, so its own checks also run by themselves. */
const BUILD_CHECKS: readonly Check[] = [
  refuseSharedHttpUrl,
  autoCompaction,
  (settings) => buildServerConfig(settings, []),
];

/** Records which settings a check reads. */
class TrackedSettings extends Settings {
  readonly consulted = new Set<string>();

  override get<Name extends keyof ServerFlags & string>(name: Name): FlagValues<ServerFlags>[Name] {
    this.consulted.add(name);
    return super.get(name);
  }

  override isSet(name: FlagName): boolean {
    this.consulted.add(name);
    return super.isSet(name);
  }
}

/**
 * Returns the first error that no value of the unknown flags could prevent.
 * @param argv flags as `--name=value`
 */
export function errorOfFlags(
  argv: readonly string[],
  unknown: UnknownFlags,
): StartError | undefined {
  const settings = new TrackedSettings();
  const isUnknown = (name: string): boolean =>
    unknown === 'others'
      ? !settings.given.has(name)
      : unknown.some((each) => each === name || successorOf(each, '')?.name === name);
  return errorOf(() => settings.parse(argv)) ?? errorOfValues(settings, checksOf(false), isUnknown);
}

/** @param dialect undefined if the file is for this server */
export function errorOfFile(
  bytes: Uint8Array,
  dialect: EtcdDialect | undefined,
): StartError | undefined {
  const settings = new TrackedSettings();
  return (
    errorOf(() => applyConfigFile(settings, bytes, [], dialect)) ??
    errorOfValues(settings, checksOf(true), () => false)
  );
}

function errorOfValues(
  settings: TrackedSettings,
  checks: readonly Check[],
  isUnknown: (name: string) => boolean,
): StartError | undefined {
  const translate: Check = () => translateRetiredFlags(settings, []);
  const ignoreWarning = (): void => undefined;
  for (const check of [translate, ...checks, ...BUILD_CHECKS]) {
    settings.consulted.clear();
    const error = errorOf(() => check(settings, ignoreWarning));
    if (error !== undefined && ![...settings.consulted].some(isUnknown)) return error;
  }
  return undefined;
}

function errorOf(work: () => unknown): StartError | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    if (!(error instanceof ConfigFileError)) return { text: errorMessage(error) };
    return { text: error.message, line: error.line, expected: error.expected };
  }
}
