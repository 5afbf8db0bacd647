/** Finds the Prometheus that the flags or the context name, and its credentials. */

import { readFile, stat } from 'node:fs/promises';
import { unescape as percentDecoded } from 'node:querystring';
import { isSystemError } from '../../base/platform/errno.js';
import { Secret } from '../../base/secret.js';
import { ToolError } from '../../base/tool-error.js';
import type { PrometheusAccess } from '../../tools/doctor/prometheus/api.js';
import type { PrometheusSource } from '../../tools/doctor/prometheus/history.js';
import { parseSelector } from '../../tools/doctor/prometheus/selector.js';
import type { TimeRange } from '../../tools/doctor/slowness-facts.js';
import { requireAtMostOne } from '../args/time-flags.js';
import type { Context } from '../connection/contexts-file.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import { parsePrometheusUrl } from './prometheus-flags.js';

/** A query over a week takes far longer than a request to etcd. */
const QUERY_TIMEOUT_MILLIS = 30_000;
const [TOKEN, LOGIN, CA] = [
  'prometheus-token-file',
  'prometheus-login-file',
  'prometheus-cacert',
] as const;

type Settings = Readonly<Record<string, unknown>>;
type Credential = PrometheusAccess['credential'];

/** @throws CommandFailure or ToolError if a flag is wrong */
export async function prometheusSource(
  { flags, given }: { readonly flags: Settings; readonly given: ReadonlySet<string> },
  context: Context | undefined,
  period: TimeRange,
  { environment }: Terminal,
): Promise<PrometheusSource | undefined> {
  const written = flags.prometheus || context?.prometheus;
  const typed = [...given].find((name) => name.startsWith('prometheus'));
  if (!written && typed) throw badArguments(`--${typed} needs --prometheus`);
  if (!written) return undefined;
  requireAtMostOne(given, [TOKEN, LOGIN]);
  const { url, login } = parsePrometheusUrl(String(written));
  // What a context stores is meant for its own Prometheus only.
  const stored =
    context?.prometheus && parsePrometheusUrl(String(context.prometheus)).url === url
      ? context
      : {};
  const files = new SettingFiles();
  const ofFiles = async (settings: Settings) =>
    credentialOf(await files.read(settings, TOKEN), await files.read(settings, LOGIN));
  const access = async (): Promise<PrometheusAccess> => {
    const ca = (await files.read(flags, CA)) ?? (await files.read(stored, CA));
    if (ca?.includes('-----BEGIN') === false) throw invalid(`the file of --${CA} is not PEM`);
    return {
      url,
      ca: ca === undefined ? undefined : [ca],
      credential:
        (await ofFiles(flags)) ??
        credentialOf(undefined, percentDecoded(login)) ??
        (await ofFiles(stored)) ??
        credentialOf(
          environment.ETCDKIT_PROMETHEUS_TOKEN?.trim(),
          environment.ETCDKIT_PROMETHEUS_LOGIN,
        ),
      environment,
      timeoutMillis: given.has('command-timeout')
        ? Number(flags['command-timeout'])
        : QUERY_TIMEOUT_MILLIS,
    };
  };
  // A wrong flag ends the command, but a context's missing file only makes it incomplete.
  if (typed) await access();
  const selector = String(flags['prometheus-selector'] || stored['prometheus-selector'] || '');
  return { url, selector: parseSelector(selector), period, access };
}

function credentialOf(token: string | undefined, login: string | undefined): Credential {
  if (token && login) throw invalid('Prometheus takes a token or a login, not both');
  if (token && !/^[!-~]+$/.test(token)) throw invalid('the token for Prometheus must be one word');
  if (login && !login.includes(':'))
    throw invalid('the login for Prometheus must be USER:PASSWORD');
  if (token) return { token: new Secret(token) };
  return login ? { login: new Secret(login) } : undefined;
}

/** Reads a file anew each time, since tokens are renewed while `ui` runs, but a pipe only once. */
class SettingFiles {
  readonly #piped = new Map<string, string>();

  /** Its errors do not quote the path, which may be the secret itself by mistake. */
  async read(settings: Settings, name: string): Promise<string | undefined> {
    if (!settings[name]) return undefined;
    const path = String(settings[name]);
    try {
      const text = this.#piped.get(path) ?? (await readFile(path, 'utf8')).trim();
      if (text === '') throw invalid(`the file of --${name} is empty`);
      if (!(await stat(path)).isFile()) this.#piped.set(path, text);
      return text;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      throw invalid(`the file of --${name} cannot be read (${error.code})`);
    }
  }
}

function invalid(message: string): ToolError {
  return new ToolError('invalid-input', message);
}
