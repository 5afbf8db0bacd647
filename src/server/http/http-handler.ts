import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Logger } from '../../base/logger.js';
import { allowOnlyGet, reply, replyError, replyNotFound } from '../../protocol/net/responses.js';
import { serveVersion, type VersionSource } from '../../protocol/net/version-endpoint.js';
import type { PprofEndpoints } from '../profiling/pprof-endpoints.js';
import { AccessControl } from './access-control.js';
import { HealthEndpoints, type HealthMetrics, type HealthSource } from './health.js';
import { type MetricsSource, type ScrapeMetrics, serveMetrics } from './metrics-endpoint.js';

export interface HttpHandlerOptions {
  readonly health: HealthSource;
  readonly versions: VersionSource;
  readonly metrics: MetricsSource;
  readonly healthMetrics: HealthMetrics;
  readonly scrapeMetrics: ScrapeMetrics;
  readonly logger: Logger;
  readonly cors: readonly string[];
  readonly hostWhitelist: readonly string[];
  readonly refusesCommonNames?: () => boolean;
  /** Serves the paths of the JSON gateway; absent if the gateway is disabled. */
  readonly gateway?: Endpoint | undefined;
  /** Values for `/debug/vars`, by name. They are encoded as JSON. */
  readonly debugVariables: () => Readonly<Record<string, unknown>>;
  /** Serves `/debug/pprof`; absent if profiles are disabled. */
  readonly profiles?: Pick<PprofEndpoints, 'serve'> | undefined;
}

/** Serves a request and returns true, or returns false if the endpoint does not handle the path. */
type Endpoint = (
  request: IncomingMessage,
  url: URL,
  response: ServerResponse,
) => Promise<boolean> | boolean;

/**
 * Serves HTTP on client listeners: health, version, metrics, `/debug/vars`, and, if enabled, the
 * JSON gateway and profiles.
 */
export function createClientHandler(options: HttpHandlerOptions): RequestListener {
  const access = new AccessControl(options);
  const endpoints: Endpoint[] = [
    (request, _url, response) => !access.admit(request, response),
    ...(options.gateway === undefined ? [] : [options.gateway]),
    ...observationEndpoints(options),
    versionEndpoint(options.versions),
    variablesEndpoint(options.debugVariables),
    (_request, url, response) => options.profiles?.serve(url, response) ?? false,
  ];
  return listener(endpoints, options.logger);
}

/** Serves HTTP on metrics listeners: health and metrics, without access control. */
export function createMetricsHandler(options: HttpHandlerOptions): RequestListener {
  return listener(observationEndpoints(options), options.logger);
}

function observationEndpoints(options: HttpHandlerOptions): Endpoint[] {
  const health = new HealthEndpoints({
    source: options.health,
    metrics: options.healthMetrics,
    logger: options.logger,
  });
  return [
    (request, url, response) => health.serve(request, url, response),
    async (request, url, response) => {
      if (url.pathname !== '/metrics') return false;
      await serveMetrics(options.metrics, options.scrapeMetrics, request, response);
      return true;
    },
  ];
}

function versionEndpoint(versions: VersionSource): Endpoint {
  return (request, url, response) => {
    if (url.pathname !== '/version') return false;
    serveVersion(versions, request, response);
    return true;
  };
}

function variablesEndpoint(read: () => Readonly<Record<string, unknown>>): Endpoint {
  return (request, url, response) => {
    if (url.pathname !== '/debug/vars') return false;
    if (!allowOnlyGet(request.method, response)) return true;
    const lines = Object.entries(read())
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value)}`);
    reply(response, 200, `{\n${lines.join(',\n')}\n}\n`, {
      'Content-Type': 'application/json; charset=utf-8',
    });
    return true;
  };
}

/** Creates a listener that tries the endpoints in order until one of them serves the request. */
function listener(endpoints: readonly Endpoint[], logger: Logger): RequestListener {
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const url = requestUrl(request);
    for (const endpoint of endpoints) {
      if (await endpoint(request, url, response)) return;
    }
    replyNotFound(response);
  };
  return (request, response) => {
    serve(request, response).catch((error: unknown) => {
      logger.error('failed to serve an HTTP request', { path: request.url, error });
      if (response.headersSent) response.destroy();
      else replyError(response, 500, 'Internal Server Error');
    });
  };
}

/**
 * Returns the URL of a request. For a target that is not a path, such as `*`, returns a URL that
 * matches no endpoint.
 */
function requestUrl(request: IncomingMessage): URL {
  const base = 'http://localhost';
  const target = request.url ?? '/';
  // `//x` would be parsed as the host x.
  return URL.canParse(target, base) && !target.startsWith('//')
    ? new URL(target, base)
    : new URL('/unknown', base);
}
