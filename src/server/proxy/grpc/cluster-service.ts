import type { RpcMethod } from '../../../protocol/grpc/transport.js';
import { Member, MemberListResponse } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import type { Upstream } from '../cluster/upstream.js';
import { forwardedMethods } from './forwarding.js';
import type { RegisteredProxy } from './registration.js';

export interface ClusterServiceOptions {
  readonly upstream: Upstream;
  /** `--advertise-client-url`; empty: clients see the members of the cluster. */
  readonly advertisedUrl: string;
  readonly hostName: string;
  readonly registeredProxies: () => readonly RegisteredProxy[];
}

/**
 * The proxy's etcdserverpb.Cluster service. If the proxy has an advertised URL, the member list
 * contains proxies instead of members, so that clients that sync their endpoints keep using the
 * proxies.
 */
export function clusterService(options: ClusterServiceOptions): RpcMethod[] {
  const { upstream, advertisedUrl, hostName, registeredProxies } = options;
  const { memberList, ...others } = SERVICES.cluster;
  const forwarded = Object.values(others);
  if (advertisedUrl === '') return forwardedMethods(upstream, [memberList, ...forwarded]);
  return [
    ...forwardedMethods(upstream, forwarded),
    {
      path: memberList.path,
      kind: 'unary',
      handle() {
        const registered = registeredProxies();
        const proxies =
          registered.length > 0 ? registered : [{ name: hostName, address: advertisedUrl }];
        const members = proxies.map(({ name, address }) =>
          Member.create({ name, clientURLs: [address] }),
        );
        return MemberListResponse.encode({ header: undefined, members }).finish();
      },
    },
  ];
}
