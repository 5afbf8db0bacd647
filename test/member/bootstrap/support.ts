import { isIP } from 'node:net';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import type { BootstrapOptions } from '../../../src/member/bootstrap/bootstrap-options.js';
import type { ServiceDiscovery } from '../../../src/member/bootstrap/cluster-discovery.js';
import type { HostResolver } from '../../../src/member/bootstrap/host-resolver.js';
import type { InitialCluster } from '../../../src/member/bootstrap/new-member.js';
import { HttpPeerCalls } from '../../../src/server/peers/http-peer-calls.js';
import { plainRequestOptions } from '../../support/peer-source.js';

export const noDns: HostResolver = {
  address: async (host) => {
    if (isIP(host) !== 0) return host;
    throw new Error(`lookup ${host}: no such host`);
  },
  services: async () => {
    throw new Error('no such host');
  },
};

export function bootstrap(changed: Partial<BootstrapOptions> = {}): BootstrapOptions {
  return {
    clock: nodeClock,
    logger: silentLogger,
    calls: new HttpPeerCalls({ clock: nodeClock, requestOptions: plainRequestOptions }),
    resolver: noDns,
    version: '3.7.1',
    maxLearners: 1,
    requestTimeoutMillis: 5000,
    ...changed,
  };
}

export function cluster(
  peerUrls: Readonly<Record<string, readonly string[]>>,
  changed: Partial<InitialCluster> = {},
): InitialCluster {
  return {
    name: 'one',
    peerUrls: new Map(Object.entries(peerUrls)),
    advertisedPeerUrls: peerUrls.one ?? [],
    token: 'etcd-cluster',
    state: 'new',
    ...changed,
  };
}

export const DISCOVERY_SETTINGS: ServiceDiscovery = {
  kind: 'service',
  token: 'token',
  endpoints: ['http://127.0.0.1:1'],
  dialTimeoutMillis: 2000,
  requestTimeoutMillis: 5000,
  keepAliveMillis: 2000,
  keepAliveTimeoutMillis: 6000,
  isInsecure: true,
  skipsVerification: false,
  certFile: '',
  keyFile: '',
  caFile: '',
  user: '',
  password: '',
};

export const DISCOVERY_SIZE_KEY = '/_etcd/registry/token/_config/size';
export const DISCOVERY_MEMBERS = '/_etcd/registry/token/members/';
