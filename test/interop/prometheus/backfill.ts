/** Stores made-up scrapes for a real Prometheus. */

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import Doctor from '../../../src/commands/doctor.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { READINGS } from '../../../src/tools/doctor/series/readings.js';
import type { Scrape } from '../../../src/tools/doctor/series/series.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

export const START = Date.parse('2025-01-01T00:00:00Z');
const MINUTES = 40;
export const PERIOD = ['--since=2025-01-01T00:05:00Z', '--until=2025-01-01T00:40:00Z'];

export interface Target {
  /** As in a selector. */
  readonly labels: string;
  readonly id: string;
  readonly peers?: readonly string[];
  readonly isScraped?: (minute: number) => boolean;
  readonly restartMinute?: number;
  /** The time of the first scrape, after {@link START}. */
  readonly offsetMillis?: number;
  /** Takes the place of a minute between the scrapes. */
  readonly intervalMillis?: number;
  readonly dropped?: RegExp;
  readonly more?: (minute: number) => Record<string, number>;
}

/** Returns the pages of an idle member, one for each minute. */
export function scrapesOf(target: Target): Scrape[] {
  const { id, peers = [], restartMinute = 0, offsetMillis = 7123 } = target;
  const minutes = [...Array(MINUTES).keys()].filter(target.isScraped ?? (() => true));
  return minutes.map((minute) => {
    const started = minute < restartMinute ? 0 : restartMinute;
    const page: Record<string, number> = {};
    for (const { metric, labels } of Object.values(READINGS)) {
      if (Object.keys(labels).length === 0 && !metric.includes('quota')) page[metric] = 0;
    }
    for (const method of ['Put', 'Txn', 'Range', 'Status'])
      page[`grpc_server_started_total{grpc_method="${method}"}`] =
        method.length * (minute - started);
    for (const peer of peers) page[`etcd_network_active_peers{Local="${id}",Remote="${peer}"}`] = 1;
    const samples = Object.entries({
      ...page,
      [`etcd_server_id{server_id="${id}"}`]: 1,
      etcd_server_has_leader: 1,
      process_start_time_seconds: START / 1000 + 60 * started,
      ...target.more?.(minute),
    }).filter(([key]) => !target.dropped?.test(key));
    return {
      time: START + (target.intervalMillis ?? 60_000) * minute + offsetMillis,
      samples: Object.fromEntries(samples),
    };
  });
}

/** Returns the samples in the text format. */
export function linesOf(targets: readonly Target[], timeText: (millis: number) => number = Number) {
  return targets.flatMap((target) =>
    scrapesOf(target).flatMap(({ time, samples }) =>
      Object.entries(samples).map(([key, value]) => {
        const head = key.endsWith('}') ? `${key.slice(0, -1)},` : `${key}{`;
        return `${head}${target.labels}} ${value} ${timeText(time)}\n`;
      }),
    ),
  );
}

/** Returns the directory of the blocks. */
export function backfill(directory: string, targets: readonly Target[]): string {
  // promtool cuts off what is less than a millisecond, including errors of rounding.
  const lines = linesOf(targets, (millis) => (millis + 0.5) / 1000);
  const [file, blocks] = [join(directory, 'samples'), join(directory, 'blocks')];
  writeFileSync(file, `${lines.join('')}# EOF\n`);
  execFileSync('promtool', ['tsdb', 'create-blocks-from', 'openmetrics', file, blocks]);
  return blocks;
}

/** Runs `doctor`. `all` is everything that it has printed or written. */
export async function doctor(argv: readonly string[], environment: Record<string, string> = {}) {
  const file = join(await tempDir(), 'bundle.json');
  writeFileSync(file, '{"doctor":1}');
  const options = { program: 'etcdkit', environment } as const;
  const result = await runCommand(Doctor, [...argv, `--bundle=${file}`], options);
  const bundle = readFileSync(file, 'utf8');
  const facts: Partial<Facts> = JSON.parse(bundle).facts ?? {};
  return { ...result, ...facts, all: result.stdout + result.stderr + bundle };
}
