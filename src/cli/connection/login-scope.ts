/**
 * A login belongs to the cluster that it was given for. It has two parts, which may come from
 * different places: a user with a password or a token, and a certificate with its key. This file
 * says where each part comes from, and takes it out of the options for any other cluster.
 */

import { etcdkitLine, variableOf } from '../../base/command-variables.js';
import { defaultValues } from '../../base/flags/flag-set.js';
import { listText } from '../../base/list-text.js';
import { shownText } from '../../base/shown-key.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { InternalClientOptions } from '../../client/client.js';
import { withoutCertificate } from '../../client/transport/current-tls.js';
import {
  ADDRESS_FLAGS,
  CERTIFICATE_FLAGS,
  GLOBAL_FLAGS,
  USER_FLAGS,
} from '../catalog/global-flags.js';
import type { EnvironmentTarget } from './environment.js';

/** Says something of each part of a login. */
export interface LoginParts {
  readonly user: boolean;
  readonly certificate: boolean;
}

export const ALL_PARTS: LoginParts = { user: true, certificate: true };
export const NO_PARTS: LoginParts = { user: false, certificate: false };

type Access = Pick<InternalClientOptions, 'user' | 'password' | 'token' | 'tls'>;

/** Returns the parts to which one of these flags belongs. */
export function partsAmong(flags: ReadonlySet<string>): LoginParts {
  return {
    user: USER_FLAGS.some((flag) => flags.has(flag)),
    certificate: CERTIFICATE_FLAGS.some((flag) => flags.has(flag)),
  };
}

/** Whether the options have one of these parts. */
export function hasPart({ password, token, tls }: Access, parts: LoginParts): boolean {
  return Boolean((parts.user && (password || token)) || (parts.certificate && tls?.cert));
}

export function withoutParts<Options extends Access>(options: Options, parts: LoginParts): Options {
  const { user: _user, password: _password, token: _token, ...anonymous } = options;
  const { tls } = options;
  return {
    ...(parts.user ? anonymous : options),
    tls: parts.certificate && tls?.cert ? withoutCertificate(tls) : tls,
  } as Options;
}

/**
 * Returns the parts that belong to the cluster of the global flags. The others also go to a second
 * address, such as that of `--to`: no cluster was named along with them, as in `wal replay --to
 * HOST:PORT --user root`.
 * @param typed the flags of the command line
 * @param variables the flags that variables have set
 */
export function boundParts(typed: ReadonlySet<string>, variables: ReadonlySet<string>): LoginParts {
  const namesCluster = (flags: ReadonlySet<string>): boolean =>
    [...ADDRESS_FLAGS, 'context'].some((flag) => flags.has(flag));
  const isBound = (part: keyof LoginParts): boolean =>
    namesCluster(typed) ||
    (namesCluster(variables) && (partsAmong(variables)[part] || !partsAmong(typed)[part]));
  return { user: isBound('user'), certificate: isBound('certificate') };
}

/**
 * Unsets the login that variables have given, for a command that uses a context. Such variables
 * stay in a shell for whatever cluster it usually works with. They count only if a variable says
 * which cluster that is, and `named-twice.ts` then checks it. ETCDCTL_PASSWORD also counts for a
 * user whom the command line names.
 * @returns the variables that do not count
 */
export function dropVariableLogin(
  { values, given }: EnvironmentTarget,
  typed: ReadonlySet<string>,
): string[] {
  const isVariable = (flag: string): boolean => given.has(flag) && !typed.has(flag);
  if (ADDRESS_FLAGS.some(isVariable)) return [];
  const dropped = [...USER_FLAGS, ...CERTIFICATE_FLAGS].filter(
    (flag) => isVariable(flag) && !(flag === 'password' && typed.has('user')),
  );
  for (const flag of dropped) {
    values[flag] = defaultValues(GLOBAL_FLAGS)[flag];
    given.delete(flag);
  }
  return dropped.map(variableOf);
}

/*
 * The following texts are added to an error that a missing login may have caused.
 */

const LOGIN_FLAGS = '--user, or --cert and --key';
const STORED_LOGIN = '--user=USER:PASSWORD';

export function adviceForVariables(variables: readonly string[], context: string): string {
  const remedy = variables.every((name) => name === variableOf('password'))
    ? 'add --user, for whom that password then counts'
    : `give ${LOGIN_FLAGS}`;
  return `a context takes no login from ${variables.join(' or ')}; ${remedy}. Or store the login:\n  ${storingLine(context)}`;
}

export function adviceForContext(context: string): string {
  return `context:${context} gets only the login that it stores. If it needs ${LOGIN_FLAGS}:\n  ${storingLine(context)}`;
}

export function adviceForEndpoints(endpoints: readonly string[], cluster: string): string {
  return `${shown(endpoints)} is not known as a member of ${cluster}, so it does not get that login; give ${LOGIN_FLAGS}`;
}

export function adviceForSecond(endpoints: readonly string[]): string {
  return `${shown(endpoints)} does not get the login of another cluster. If it needs ${LOGIN_FLAGS}, store them, and write context:NAME in place of the address:\n  ${storingLine('NAME', `--endpoints=${shown(endpoints)}`)}`;
}

export function adviceForShell(endpoints: readonly string[], variables: readonly string[]): string {
  return `${shown(endpoints)} is not known as a member of the cluster that the shell's variables name, so ${listText(variables)} did not count; give flags in their place`;
}

function storingLine(context: string, ...flags: string[]): string {
  return etcdkitLine(['context', 'set', context, ...flags, STORED_LOGIN]);
}

function shown(endpoints: readonly string[]): string {
  return shownText(withoutUrlSecrets(endpoints.join()));
}
