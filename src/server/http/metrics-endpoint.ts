import type { IncomingMessage, ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { MetricFamily } from '../../base/metrics/instruments.js';
import { metricsText } from '../../base/metrics/text-format.js';
import type { Counter, Gauge } from '../../base/metrics.js';
import { reply } from '../../protocol/net/responses.js';
import { metricsProtobuf } from '../metrics/protobuf-format.js';

/** Returns the current metrics, sorted by name. */
export type MetricsSource = () => Promise<readonly MetricFamily[]>;

export interface ScrapeMetrics {
  readonly inFlight: Gauge;
  /** Label: HTTP status code. */
  readonly requests: { with(code: string): Counter };
}

/**
 * Serves `/metrics` in the format that the client prefers, compressed if the client accepts gzip.
 */
export async function serveMetrics(
  source: MetricsSource,
  metrics: ScrapeMetrics,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  metrics.inFlight.inc();
  try {
    const { contentType, encode } = formatFor(request.headers.accept ?? '');
    const body = encode(await source());
    const headers = { 'Content-Type': contentType };
    if (/\bgzip\b/.test(String(request.headers['accept-encoding'] ?? ''))) {
      reply(response, 200, await promisify(gzip)(body), { ...headers, 'Content-Encoding': 'gzip' });
    } else {
      reply(response, 200, body, headers);
    }
    metrics.requests.with('200').inc();
  } catch (error) {
    metrics.requests.with('500').inc();
    throw error;
  } finally {
    metrics.inFlight.dec();
  }
}

interface Format {
  readonly contentType: string;
  readonly encode: (families: readonly MetricFamily[]) => string | Buffer;
}

const PROTOBUF = 'application/vnd.google.protobuf';
const MESSAGE = 'io.prometheus.client.MetricFamily';

/** Returns the format that the client prefers most among those that the server supports. */
function formatFor(accept: string): Format {
  let escaping = 'underscores';
  for (const { type, parameters } of preferences(accept)) {
    // None of the server's metric names needs escaping, so all escaping schemes give the same
    // output.
    if (parameters.get('escaping') === 'allow-utf-8') escaping = 'allow-utf-8';
    if (
      type === PROTOBUF &&
      parameters.get('proto') === MESSAGE &&
      parameters.get('encoding') === 'delimited'
    ) {
      return {
        contentType: `${PROTOBUF}; proto=${MESSAGE}; encoding=delimited; escaping=${escaping}`,
        encode: metricsProtobuf,
      };
    }
    if (type === 'text/plain') break;
  }
  return {
    contentType: `text/plain; version=0.0.4; charset=utf-8; escaping=${escaping}`,
    encode: metricsText,
  };
}

interface Preference {
  readonly type: string;
  readonly parameters: ReadonlyMap<string, string>;
}

/** Parses an Accept header. The most preferred type comes first. */
function preferences(accept: string): Preference[] {
  const weight = ({ parameters }: Preference): number => Number(parameters.get('q') ?? 1);
  return accept
    .split(',')
    .map((part) => {
      const [type = '', ...rest] = part.split(';').map((text) => text.trim());
      const parameters = rest.map((text): [string, string] => {
        const [name = '', value = ''] = text.split('=');
        return [name.trim().toLowerCase(), value.trim().replace(/^"(.*)"$/, '$1')];
      });
      return { type: type.toLowerCase(), parameters: new Map(parameters) };
    })
    .sort((a, b) => weight(b) - weight(a));
}
