import { errorMessage } from '../../base/errors.js';
import { joinHostPort, splitHostPort } from '../../protocol/net/address.js';
import { parseUrlList } from '../../protocol/net/urls.js';
import type { DeferredLog } from './deferred-log.js';
import type { FlagName, Settings } from './settings.js';

/** The flags for listening and advertised URLs, for peers and for clients. */
const URL_FLAGS = [
  ['listen-peer-urls', 'initial-advertise-peer-urls'],
  ['listen-client-urls', 'advertise-client-urls'],
] as const;

/**
 * Advertises the address of this machine instead of `localhost` if a server listens on 0.0.0.0 and
 * its advertised URL is still the default.
 * @param detectHost returns the address; throws if it finds none
 */
export function advertiseDefaultHost(
  settings: Settings,
  detectHost: () => string,
  logs: DeferredLog[],
): void {
  const wrong = URL_FLAGS.filter(([listen, advertise]) => {
    const [listened] = settings.urls(listen);
    return listened?.host.startsWith('0.0.0.0:') === true && hasDefaultUrls(settings, advertise);
  });
  if (wrong.length === 0) return;
  let host: string;
  try {
    host = detectHost();
  } catch (error) {
    const fields = { error: errorMessage(error) };
    logs.push({ level: 'info', message: 'failed to detect default host', fields });
    return;
  }
  // If the member does not have the default name, the initial cluster is derived from the
  // advertised URLs later, so it needs no update here.
  const isCluster =
    settings.get('name') === 'default' &&
    settings.get('initial-cluster') === settings.declared['initial-cluster'].defaultText;
  for (const [listen, advertise] of wrong) {
    const port = splitHostPort(settings.urls(listen)[0]?.host ?? '').port;
    const scheme = settings.urls(advertise)[0]?.scheme ?? 'http';
    const url = `${scheme}://${joinHostPort(host, port)}`;
    settings.values[advertise] = url;
    if (isCluster && advertise === 'initial-advertise-peer-urls') {
      settings.values['initial-cluster'] = `default=${url}`;
    }
  }
  logs.push({ level: 'info', message: 'detected default host for advertise', fields: { host } });
}

function hasDefaultUrls(settings: Settings, name: FlagName<'string'>): boolean {
  const defaults = parseUrlList(settings.declared[name].defaultText);
  return JSON.stringify(settings.urls(name)) === JSON.stringify(defaults);
}
