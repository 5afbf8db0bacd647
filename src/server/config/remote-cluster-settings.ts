import {
  type Flag,
  type SecretFlag,
  type SecretText,
  secretFlag,
  valueFlag,
} from '../../base/flags/declaration.js';
import { splitLogin } from '../../base/flags/secret-flags.js';
import type { Secret } from '../../base/secret.js';
import { parseEndpoints } from '../../client/endpoint.js';

/** How the server reaches a cluster as a client. A text that is not set is empty. */
export interface RemoteClusterSettings {
  readonly endpoints: readonly string[];
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly user: string;
  readonly password: Secret | string;
}

const SUFFIXES = ['cacert', 'cert', 'key', 'user', 'password'] as const;

type FileFlag<Name extends string> = `${Name}-${'cacert' | 'cert' | 'key'}`;
type LoginFlag<Name extends string> = `${Name}-${'user' | 'password'}`;

/** Declares the flags for TLS and login that accompany `--NAME ENDPOINTS`. */
export function remoteClusterFlags<Name extends string>(
  name: Name,
): Record<FileFlag<Name>, Flag<'string', never>> & Record<LoginFlag<Name>, SecretFlag> {
  const declared = {
    cacert: valueFlag('string', '', `Trusted CAs for the endpoints of --${name}.`),
    cert: valueFlag('string', '', `Client certificate for the endpoints of --${name}.`),
    key: valueFlag('string', '', `Key of --${name}-cert.`),
    user: secretFlag('login', `User for the endpoints of --${name}: name, or name:password.`),
    password: secretFlag('all', `Password of --${name}-user.`),
  };
  const flags = SUFFIXES.map((end) => [`${name}-${end}`, declared[end]]);
  return Object.fromEntries(flags);
}

/**
 * Reads `--NAME ENDPOINTS` and the flags of {@link remoteClusterFlags}.
 * @returns undefined if `--NAME` is not set
 * @throws Error if an endpoint is invalid or the flags do not fit together
 */
export function parseRemoteCluster<Name extends string>(
  name: Name,
  get: (flag: Name | FileFlag<Name> | LoginFlag<Name>) => string | Secret,
): RemoteClusterSettings | undefined {
  if (get(name) === '') {
    const stray = SUFFIXES.find((end) => get(`${name}-${end}`) !== '');
    if (stray !== undefined) throw new Error(`--${name}-${stray} needs --${name}`);
    return undefined;
  }
  const endpoints = parseEndpoints(String(get(name)).split(','), false).map(({ text, target }) => {
    if (target.kind === 'invalid') throw new Error(`invalid --${name}: ${target.reason}`);
    return text;
  });
  const certFile = String(get(`${name}-cert`));
  const keyFile = String(get(`${name}-key`));
  if ((certFile === '') !== (keyFile === '')) {
    throw new Error(`--${name}-cert and --${name}-key must be given together`);
  }
  const { user, password = '' } = splitLogin(
    get(`${name}-user`) as SecretText,
    get(`${name}-password`) as SecretText,
  );
  if ((user === '') !== (password === '')) {
    throw new Error(`a login needs --${name}-user NAME:PASSWORD, or NAME and --${name}-password`);
  }
  return { endpoints, caFile: String(get(`${name}-cacert`)), certFile, keyFile, user, password };
}
