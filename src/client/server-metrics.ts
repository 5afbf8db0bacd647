import { nodeClock } from '../base/platform/time/node-clock.js';
import { type HttpAnswer, type HttpServer, httpRequest } from './http-request.js';

/** The server from which metrics are read. */
export interface MetricsSource extends HttpServer {
  readonly path: string;
}

/** The metrics did not arrive in time. */
export class MetricsTimeoutError extends Error {}

/**
 * Reads the metrics of a server.
 * @throws Error if they cannot be read within `timeoutMillis`
 */
export async function readMetrics(source: MetricsSource, timeoutMillis: number): Promise<string> {
  return (await readMetricsPage(source, timeoutMillis)).body;
}

/**
 * Like {@link readMetrics}, but also returns the time on the server's clock.
 * @throws Error if they cannot be read within `timeoutMillis`
 */
export async function readMetricsPage(
  source: MetricsSource,
  timeoutMillis: number,
): Promise<HttpAnswer> {
  const { endpoint: name, path } = source;
  const abort = new AbortController();
  const timer = nodeClock.setTimer(timeoutMillis, () => abort.abort());
  try {
    const answer = await httpRequest(source, { path }, abort.signal);
    if (answer.status !== 200) throw new Error(`${name}${path}: HTTP status ${answer.status}`);
    return answer;
  } catch (error) {
    if (abort.signal.aborted)
      throw new MetricsTimeoutError(`${name}: no answer in time`, { cause: error });
    throw error;
  } finally {
    timer.cancel();
  }
}
