/** The flags that name a Prometheus, for `doctor`, `ui` and `context set`. */

import { valueFlag } from '../../base/flags/declaration.js';
import { badArguments } from '../exit.js';

/** @param mayBeEmpty true for a context, from which an empty value removes the setting */
export function prometheusFlags(mayBeEmpty = false) {
  const flag = (description: string) =>
    valueFlag('string', '', description, { mayBeEmpty, ifRepeated: 'refuse' });
  return {
    prometheus: flag('URL of a Prometheus that scrapes the cluster, with its path prefix'),
    'prometheus-selector': flag('labels of the cluster, if Prometheus has several: job="etcd"'),
    'prometheus-cacert': flag("file with the CA that signed the Prometheus server's certificate"),
    'prometheus-token-file': flag(
      'file with a bearer token for Prometheus (default: $ETCDKIT_PROMETHEUS_TOKEN)',
    ),
    'prometheus-login-file': flag(
      'file with USER:PASSWORD for Prometheus (default: $ETCDKIT_PROMETHEUS_LOGIN)',
    ),
  };
}

/**
 * Separates the address of a Prometheus from the login in it, which stays percent-encoded.
 * @throws CommandFailure, which does not quote the text: it may have a password
 */
export function parsePrometheusUrl(text: string): { readonly url: string; readonly login: string } {
  const url = /^https?:\/\/[^/?#]+[^?#@]*$/i.test(text) && URL.canParse(text) && new URL(text);
  if (!url || url.pathname.includes('@')) {
    throw badArguments('the URL of Prometheus must have the form http[s]://HOST[:PORT][/PREFIX]', {
      hint: 'it takes no query, and special characters in a password must be percent-encoded',
    });
  }
  return {
    url: url.origin + url.pathname.replace(/(\/graph|\/api\/v1(\/query(_range)?)?)?\/*$/, ''),
    login: url.username || url.password ? `${url.username}:${url.password}` : '',
  };
}
