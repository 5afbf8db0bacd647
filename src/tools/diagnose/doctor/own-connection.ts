import { fileOf, isOn, urlsOf } from './settings.js';
import type { SettingsFacts } from './start-facts.js';
import { isWildcard, urlParts, urlText } from './urls.js';

/** The values of the connection flags; those that the settings do not tell are absent. */
interface OwnConnection {
  endpoints?: string[];
  cacert?: string;
  cert?: string;
  key?: string;
}

/** Returns how to reach members at their own machine, with those of their files that are usable. */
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

/** Prefers a URL that names a host, because the certificate may not be valid for 127.0.0.1. */
function endpointOf(settings: SettingsFacts): string | undefined {
  const listened = settings.isOfThisMachine ? urlsOf(settings, 'listen-client-urls') : [];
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
