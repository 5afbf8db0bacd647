import type { ClusterDiscovery } from '../../member/bootstrap/cluster-discovery.js';
import type { Settings } from './settings.js';

/** Returns the discovery settings; undefined if no discovery is configured. */
export function discovery(settings: Settings): ClusterDiscovery | undefined {
  const domain = settings.get('discovery-srv');
  if (domain !== '') {
    return { kind: 'dns', domain, serviceName: settings.get('discovery-srv-name') };
  }
  const endpoints = settings.get('discovery-endpoints');
  if (endpoints.length === 0) return undefined;
  return {
    kind: 'service',
    token: settings.get('discovery-token'),
    endpoints,
    dialTimeoutMillis: settings.get('discovery-dial-timeout'),
    requestTimeoutMillis: settings.get('discovery-request-timeout'),
    keepAliveMillis: settings.get('discovery-keepalive-time'),
    keepAliveTimeoutMillis: settings.get('discovery-keepalive-timeout'),
    isInsecure: settings.get('discovery-insecure-transport'),
    skipsVerification: settings.get('discovery-insecure-skip-tls-verify'),
    certFile: settings.get('discovery-cert'),
    keyFile: settings.get('discovery-key'),
    caFile: settings.get('discovery-cacert'),
    user: settings.get('discovery-user'),
    password: settings.get('discovery-password'),
  };
}
