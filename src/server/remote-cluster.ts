import { Client, type ClientOptions } from '../client/client.js';
import { tlsOfFlags } from '../client/tls-files.js';
import type { RemoteClusterSettings } from './config/remote-cluster-settings.js';

/**
 * Creates a client of another cluster. It connects and logs in at its first call.
 * @param options further options; `endpoints` replaces those of the settings
 * @throws Error if a TLS file cannot be read or is invalid
 */
export function openRemoteCluster(
  { endpoints, caFile, certFile, keyFile, user, password }: RemoteClusterSettings,
  options: Partial<ClientOptions> = {},
): Client {
  const tls = tlsOfFlags({ ca: caFile, cert: certFile, key: keyFile });
  return new Client({ endpoints, tls, user, password, ...options });
}
