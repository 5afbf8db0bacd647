/** What a real Prometheus scrapes from a stage. */

import { type Prometheus, startPrometheus } from '../../support/prometheus.js';
import type { Site } from '../outages/site.js';
import type { History } from './recordings.js';

interface RawSeries {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly (readonly [seconds: number, value: string])[];
}

const METRICS = '(etcd|process|grpc_server)_.+|go_sched_gomaxprocs_threads|scrape_duration_seconds';

/** Starts a Prometheus that ends with the site, and waits until it has scraped each member. */
export async function startScraping(site: Site, intervalMillis: number): Promise<Prometheus> {
  const targets = site.machines.map(({ name, ports }) => ({
    targets: [`127.0.0.1:${ports.client}`],
    labels: { instance: name },
  }));
  const prometheus = await startPrometheus({
    scrapeConfigs: [
      { job_name: 'etcd', scrape_interval: `${intervalMillis}ms`, static_configs: targets },
    ],
  });
  site.onClose(() => prometheus.stop());
  await site.eventually(
    'each member is scraped',
    async () => (await rawSeries(prometheus, 'etcd_server_has_leader')).length === targets.length,
  );
  return prometheus;
}

export async function fetchHistory(prometheus: Prometheus): Promise<History> {
  const history: Record<string, History[string]> = {};
  for (const up of await rawSeries(prometheus, 'up')) {
    const { instance = '' } = up.metric;
    const seconds = up.values.filter(([, value]) => value === '1').map(([time]) => time);
    const all = await rawSeries(prometheus, `{instance="${instance}",__name__=~"${METRICS}"}`);
    history[instance] = {
      times: seconds.map((time) => Math.round(time * 1000)),
      values: Object.fromEntries(all.map((series) => [keyOf(series), valuesAt(seconds, series)])),
    };
  }
  return history;
}

/** A range selector yields the samples as they were scraped. A range query would fill the gaps. */
async function rawSeries({ url }: Prometheus, selector: string): Promise<RawSeries[]> {
  const query = new URLSearchParams({ query: `${selector}[1h]` });
  const response = await fetch(`${url}/api/v1/query?${query}`);
  const text = await response.text();
  if (!response.ok) throw new Error(`Prometheus refused ${selector}: ${text}`);
  return JSON.parse(text).data.result;
}

function keyOf({ metric }: RawSeries): string {
  const { __name__: name = '', job: _job, instance: _instance, le, ...others } = metric;
  // etcd sorts the labels as Prometheus does, but puts a bucket's limit last.
  const labels = Object.entries(le === undefined ? others : { ...others, le });
  const pairs = labels.map(([label, value]) => `${label}=${JSON.stringify(value)}`);
  return pairs.length === 0 ? name : `${name}{${pairs.join()}}`;
}

function valuesAt(seconds: readonly number[], series: RawSeries): number | (number | null)[] {
  const byTime = new Map(series.values.map(([time, value]) => [time, Number(value)]));
  const values = seconds.map((time) => byTime.get(time) ?? null);
  const [first = null] = values;
  return first !== null && values.every((value) => value === first) ? first : values;
}
