import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { errorMessage } from '../../../base/errors.js';
import type { Logger } from '../../../base/logger.js';
import { replyError, replyNotFound } from '../../../protocol/net/responses.js';
import { type HealthCheck, serveHealth } from '../../http/health.js';
import { serveMetrics } from '../../http/metrics-endpoint.js';
import { refreshProcessMetrics } from '../../metrics/process-metrics.js';
import type { ServerMetrics } from '../../metrics/server-metrics.js';
import type { PprofEndpoints } from '../../profiling/pprof-endpoints.js';
import type { ClusterMetrics } from './cluster-metrics.js';

export interface ProxyHandlerOptions {
  readonly clusterMetrics: ClusterMetrics;
  readonly clusterCheck: HealthCheck;
  readonly proxyCheck: HealthCheck;
  readonly metrics: ServerMetrics;
  /** Serves profiles of the process; undefined without `--enable-pprof`. */
  readonly profiles: PprofEndpoints | undefined;
  readonly logger: Logger;
}

type Endpoint = (request: IncomingMessage, response: ServerResponse) => Promise<void> | void;

/** Serves HTTP on the listeners of the proxy. */
export function createProxyHandler(options: ProxyHandlerOptions): RequestListener {
  const { clusterMetrics, clusterCheck, proxyCheck, metrics, profiles, logger } = options;
  const health = { logger, metrics: metrics.health };
  const source = async () => {
    await refreshProcessMetrics(metrics.process);
    return metrics.registry.families();
  };
  const endpoints: ReadonlyMap<string, Endpoint> = new Map<string, Endpoint>([
    ['/metrics', (request, response) => clusterMetrics.serve(request, response)],
    ['/health', (request, response) => serveHealth(clusterCheck, health, request, response)],
    [
      '/proxy/metrics',
      (request, response) => serveMetrics(source, metrics.scrape, request, response),
    ],
    ['/proxy/health', (request, response) => serveHealth(proxyCheck, health, request, response)],
  ]);
  const others: Endpoint = async ({ url = '' }, response) => {
    const base = 'http://localhost';
    const isProfile = url.startsWith('/debug/pprof') && URL.canParse(url, base);
    if (isProfile && (await profiles?.serve(new URL(url, base), response)) === true) return;
    replyNotFound(response);
  };
  return (request, response) => {
    const [path = ''] = (request.url ?? '').split('?', 1);
    const endpoint = endpoints.get(path) ?? others;
    Promise.resolve(endpoint(request, response)).catch((error: unknown) => {
      logger.error('failed to serve an HTTP request', { path, error: errorMessage(error) });
      if (response.headersSent) response.destroy();
      else replyError(response, 500, 'Internal Server Error');
    });
  };
}
