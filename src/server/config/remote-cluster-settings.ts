import { type Flag, valueFlag } from '../../base/flags/declaration.js';
import { parseEndpoints } from '../../client/endpoint.js';

/** How the server reaches a cluster as a client. A text that is not set is empty. */
export interface RemoteClusterSettings {
  readonly endpoints: readonly string[];
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly user: string;
  readonly password: string;
}

const SUFFIXES = ['cacert', 'cert', 'key', 'user', 'password'] as const;

type AccessFlag<Name extends string> = `${Name}-${(typeof SUFFIXES)[number]}`;

/** Declares the flags for TLS and login that accompany `--NAME ENDPOINTS`. */
export function remoteClusterFlags<Name extends string>(
  name: Name,
): Record<AccessFlag<Name>, Flag<'string', never>> {
  const help = {
    cacert: `Trusted CAs for the endpoints of --${name}.`,
    cert: `Client certificate for the endpoints of --${name}.`,
    key: `Key of --${name}-cert.`,
    user: `User for the endpoints of --${name}: name, or name:password.`,
    password: `Password of --${name}-user.`,
  };
  const flags = SUFFIXES.map((end) => [`${name}-${end}`, valueFlag('string', '', help[end])]);
  return Object.fromEntries(flags);
}

/**
 * Reads `--NAME ENDPOINTS` and the flags of {@link remoteClusterFlags}.
 * @returns undefined if `--NAME` is not set
 * @throws Error if an endpoint is invalid or the flags do not fit together
 */
export function parseRemoteCluster<Name extends string>(
  name: Name,
  get: (flag: Name | AccessFlag<Name>) => string,
): RemoteClusterSettings | undefined {
  if (get(name) === '') {
    const stray = SUFFIXES.find((end) => get(`${name}-${end}`) !== '');
    if (stray !== undefined) throw new Error(`--${name}-${stray} needs --${name}`);
    return undefined;
  }
  const endpoints = parseEndpoints(get(name).split(','), false).map(({ text, target }) => {
    if (target.kind === 'invalid') throw new Error(`invalid --${name}: ${target.reason}`);
    return text;
  });
  const certFile = get(`${name}-cert`);
  const keyFile = get(`${name}-key`);
  if ((certFile === '') !== (keyFile === '')) {
    throw new Error(`--${name}-cert and --${name}-key must be given together`);
  }
  const { user, password } = login(get(`${name}-user`), get(`${name}-password`));
  if ((user === '') !== (password === '')) {
    throw new Error(`a login needs --${name}-user NAME:PASSWORD, or NAME and --${name}-password`);
  }
  return { endpoints, caFile: get(`${name}-cacert`), certFile, keyFile, user, password };
}

/** As in etcdctl, a name may contain a colon if the password is given separately. */
function login(user: string, password: string): Pick<RemoteClusterSettings, 'user' | 'password'> {
  const colon = user.indexOf(':');
  if (password !== '' || colon < 0) return { user, password };
  return { user: user.slice(0, colon), password: user.slice(colon + 1) };
}
