import type { Logger } from '../../../base/logger.js';
import type { Client } from '../../../client/client.js';
import type { RpcMethod } from '../../../protocol/grpc/transport.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import type { ServerMetrics } from '../../metrics/server-metrics.js';
import type { Namespace } from '../cluster/namespace.js';
import { Upstream } from '../cluster/upstream.js';
import { clusterService } from './cluster-service.js';
import { forwardedMethods } from './forwarding.js';
import { clearingCache } from './kv/cache-clearing.js';
import type { KvCall } from './kv/kv-call.js';
import { kvService } from './kv/kv-service.js';
import { Leasing } from './kv/leasing.js';
import { namespacedCalls } from './kv/namespaced-calls.js';
import { type NewestRevision, orderedReads } from './kv/ordering.js';
import { RangeCache } from './kv/range-cache.js';
import { leaseService } from './lease-service.js';
import type { RegisteredProxy } from './registration.js';
import { SharedWatches } from './watch/shared-watches.js';
import { watchService } from './watch/watch-service.js';

export interface ProxyServicesOptions {
  readonly client: Client;
  readonly namespace: Namespace;
  /**
   * No read may return an older revision than this one (`--experimental-serializable-ordering`).
   * Undefined: a read may return an older revision than an earlier read did.
   */
  readonly newestRevision: NewestRevision | undefined;
  /** `--experimental-leasing-prefix`; empty: no linearizable read is answered from a cache. */
  readonly leasingPrefix: string;
  /** `--cache-max-age`. */
  readonly cacheMaxAgeMillis: number;
  readonly advertisedUrl: string;
  readonly hostName: string;
  readonly registeredProxies: () => readonly RegisteredProxy[];
  readonly metrics: ServerMetrics['grpcProxy'];
  readonly logger: Logger;
  /** Aborted when the proxy stops. */
  readonly signal: AbortSignal;
}

/** Returns all methods that clients of the proxy may call. */
export function proxyServices(options: ProxyServicesOptions): RpcMethod[] {
  const { client, namespace, metrics } = options;
  const { clock } = client.caller;
  const upstream = new Upstream(client.caller);
  const direct: KvCall = (path, request, context) => upstream.call(path, request, context);
  const endpointCount = (): number => client.caller.transport.endpointCount;
  const { newestRevision } = options;
  const ordered =
    newestRevision === undefined ? direct : orderedReads(direct, endpointCount, newestRevision);
  const namespaced = namespacedCalls(ordered, namespace);
  const prefix = options.leasingPrefix;
  const kvCall = prefix === '' ? namespaced : new Leasing(namespaced, { ...options, prefix }).call;
  const cache = new RangeCache(options.cacheMaxAgeMillis, clock);
  const { auth, maintenance, lock, election } = SERVICES;
  const methods = [
    ...kvService(kvCall, cache, metrics),
    ...watchService(upstream, new SharedWatches(namespace, metrics, clock)),
    ...leaseService(upstream, namespace),
    ...clusterService({ ...options, upstream }),
    ...[auth, maintenance, lock, election].flatMap((service) =>
      forwardedMethods(upstream, Object.values(service)),
    ),
  ];
  return methods.map((method) => clearingCache(method, cache));
}
