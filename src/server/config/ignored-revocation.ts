/**
 * With a configuration file, etcd ignores a revocation list wherever an operator would look for its
 * setting, and goes on accepting the revoked certificates. This server does not start instead.
 */

import type { Flag } from '../../base/flags/declaration.js';
import { isNull } from './config-file-error.js';
import type { FileSettings } from './config-file-keys.js';
import { SERVER_FLAGS } from './flag-table.js';
import type { Settings } from './settings.js';

type RevocationFlag = 'client-crl-file' | 'peer-crl-file';

export function isRevocationFlag(name: string): name is RevocationFlag {
  return name === 'client-crl-file' || name === 'peer-crl-file';
}

/** @param spelling the flag, variable or key that has no effect */
export function ignoredListError(spelling: string, name: RevocationFlag): Error {
  const { yaml }: Flag = SERVER_FLAGS[name];
  const [section, key] = String(yaml).split('.');
  return new Error(
    `${spelling} would be ignored, and revoked certificates accepted; remove it, and write "${section}: {${key}: PATH}" at the top level of the configuration file`,
  );
}

/**
 * @param settings the values of the file's known keys
 * @throws Error if an unknown key names a revocation list that is not in force
 */
export function refuseMisplacedLists({ unknown }: FileSettings, settings: Settings): void {
  for (const { path, value } of unknown) {
    if (!/crl[-_]?file$/i.test(path) || isNull(value)) continue;
    const name = /(^|\.)peer/i.test(path) ? 'peer-crl-file' : 'client-crl-file';
    if (value.kind === 'scalar' && ['', settings.get(name)].includes(value.text)) continue;
    throw ignoredListError(`${path} in line ${value.line}`, name);
  }
}
