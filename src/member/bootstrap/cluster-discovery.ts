import type { Secret } from '../../base/secret.js';

/** Settings for finding the members of the cluster through DNS SRV records. */
export interface DnsDiscovery {
  readonly kind: 'dns';
  readonly domain: string;
  /**
   * Suffix of the SRV service names. It distinguishes several clusters in one domain and may be
   * empty.
   */
  readonly serviceName: string;
}

/**
 * Settings for finding the members through keys in another etcd cluster. An empty string means that
 * the option was not given.
 */
export interface ServiceDiscovery {
  readonly kind: 'service';
  readonly token: string;
  readonly endpoints: readonly string[];
  readonly dialTimeoutMillis: number;
  readonly requestTimeoutMillis: number;
  readonly keepAliveMillis: number;
  readonly keepAliveTimeoutMillis: number;
  /** Whether to connect without TLS, unless another option requires TLS. */
  readonly isInsecure: boolean;
  readonly skipsVerification: boolean;
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
  readonly user: string;
  readonly password: Secret | string;
}

export type ClusterDiscovery = DnsDiscovery | ServiceDiscovery;
