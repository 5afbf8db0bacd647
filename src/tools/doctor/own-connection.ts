/**
 * Derives the values of `--endpoints`, `--cacert`, `--cert` and `--key` from members' settings, so
 * that `doctor --settings FILE` can connect without further flags.
 */

import { DEFAULT_LISTEN_URLS, fileOf, isOn, settingOf, urlsOf } from './settings.js';
import type { SettingsFacts } from './start-facts.js';
import { isWildcard, urlParts, urlText } from './urls.js';

export const DEFAULT_ENDPOINT = '127.0.0.1:2379';

export interface GuessedEndpoint {
  readonly endpoint: string;
  readonly settings: SettingsFacts;
}

/** The values of the connection flags; those that the settings do not tell are absent. */
interface OwnConnection {
  endpoints?: string[];
  cacert?: string;
  cert?: string;
  key?: string;
}

/**
 * Returns an endpoint for each member, and the TLS files of the first member that does not use
 * `--auto-tls`. The member's server certificate serves as the client certificate. Files that are
 * missing or invalid are left out.
 */
export function ownConnection(all: readonly SettingsFacts[]): OwnConnection {
  const endpoints = all.flatMap((settings) => endpointOf(settings) ?? []);
  const [first] = all.filter((settings) => !isOn(settings, 'auto-tls'));
  const [cacert, cert, key] = ['trusted-ca-file', 'cert-file', 'key-file'].map((name) => {
    const file = fileOf(first, name);
    return file?.fault === undefined ? file?.path : undefined;
  });
  return {
    ...(endpoints.length > 0 && { endpoints }),
    ...(cacert !== undefined && { cacert }),
    ...(cert !== undefined && key !== undefined && { cert, key }),
  };
}

/**
 * Returns the client URL at which to ask a member. It prefers a URL with a specific host to a
 * wildcard such as 0.0.0.0, which is dialled as 127.0.0.1: the member's certificate may not be
 * valid for that address.
 */
function endpointOf(settings: SettingsFacts): string | undefined {
  const listened = settings.isOfThisMachine
    ? urlsOf(settings, 'listen-client-urls')
    : publishedUrls(settings);
  const advertised = urlsOf(settings, 'advertise-client-urls');
  const urls = [...listened, ...advertised].flatMap((url) => urlParts(url) ?? []);
  const url = urls.find(({ host, scheme }) => scheme !== '' && !isWildcard(host)) ?? urls[0];
  if (url === undefined) return undefined;
  return urlText({
    ...url,
    scheme: url.scheme || 'http',
    host: isWildcard(url.host) ? '127.0.0.1' : url.host,
  });
}

/** Returns the URLs at which this machine passes connections on to a container's client ports. */
export function publishedUrls(settings: SettingsFacts): readonly string[] {
  const urls = ['listen-client-urls', 'advertise-client-urls']
    .map((name) => urlsOf(settings, name))
    .find(({ length }) => length > 0);
  const isDefault = !settings.gaps?.length && !settingOf(settings, 'listen-client-urls');
  return (urls ?? (isDefault ? [DEFAULT_LISTEN_URLS.client] : [])).flatMap((url) => {
    const { scheme, port = '' } = urlParts(url) ?? {};
    const address = settings.publishedPorts?.[port]?.replace('0.0.0.0', '127.0.0.1');
    return address === undefined ? [] : `${scheme}://${address}`;
  });
}

/** Whether a member is in a container's network, and no port of this machine is known to lead there. */
export function isOutOfReach(settings: SettingsFacts): boolean {
  const isInContainer = settings.volumes !== undefined && !settings.isOfThisMachine;
  return isInContainer && publishedUrls(settings).length === 0;
}

/**
 * Returns the endpoints that are only worth a try: those of Docker containers whose client port is
 * not known to be published. What they advertise may be an address in their own network.
 */
export function guessedEndpoints(all: readonly SettingsFacts[]): readonly GuessedEndpoint[] {
  return all
    .filter((settings) => settings.publishedPorts !== undefined && isOutOfReach(settings))
    .map((settings) => ({ endpoint: endpointOf(settings) ?? DEFAULT_ENDPOINT, settings }));
}
