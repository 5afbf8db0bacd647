import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { totalWhere } from '../../../src/tools/doctor/series/metrics.js';
import { READINGS } from '../../../src/tools/doctor/series/readings.js';
import type { Scrape } from '../../../src/tools/doctor/series/series.js';
import { fixturePath } from '../../support/fixtures.js';

const DIRECTORY = fixturePath('slowness');
const RUNTIME_METRIC = /^(go|nodejs|promhttp)_(?!sched_gomaxprocs_threads)/;
const BUCKET = /^\w+_bucket\{/;
const TELLING_BUCKET =
  /_((wal_fsync|backend_commit|request|range)_duration|round_trip_time)_seconds_bucket\{/;
const INTERNAL_BUCKET = /^etcd_(debugging|snap)_\w+_bucket\{/;

/** The successful scrapes of one member. */
interface MemberHistory {
  readonly times: readonly number[];
  /** By the key on a page of `/metrics`: a value or null for each time, or one value for all. */
  readonly values: Readonly<Record<string, number | readonly (number | null)[]>>;
}

/** By the member's name. */
export type History = Readonly<Record<string, MemberHistory>>;

/** What the doctor could see at one moment. */
export interface Look {
  /** What the running members told it. */
  readonly facts: Facts;
  /** The members' server logs by name, as they were at `readAt`. */
  readonly logs: Readonly<Record<string, string>>;
  readonly readAt: number;
}

export interface Recording {
  readonly live: Look;
  readonly afterwards: Look;
  /** From the calm before the fault to the end of the second look. See {@link scrapesOf}. */
  readonly history: History;
  readonly faultStart: number;
  /** When the fault ended by itself, or was healed. Its effects may last longer. */
  readonly faultEnd: number;
}

/** Returns the successful scrapes of each member, by its name. */
export function scrapesOf({ history }: Recording): Record<string, Scrape[]> {
  const scrapes: Record<string, Scrape[]> = {};
  for (const [name, { times, values }] of Object.entries(history)) {
    const columns = Object.entries(values);
    scrapes[name] = times.map((time, at) => {
      const samples: Record<string, number> = {};
      for (const [key, column] of columns) {
        const value = typeof column === 'number' ? column : column[at];
        if (typeof value === 'number') samples[key] = value;
      }
      return { time, samples };
    });
  }
  return scrapes;
}

function isRead(key: string): boolean {
  const samples = { [key]: 0 };
  return Object.values(READINGS).some(
    ({ metric, labels }) => key.startsWith(metric) && totalWhere(samples, metric, labels) === 0,
  );
}

function isNeedless(key: string, value: unknown): boolean {
  // Most pairs of method and code never occur. For a reading, though, 0 differs from unknown.
  if (key.startsWith('grpc_')) return [value].flat().every((each) => !each) && !isRead(key);
  return RUNTIME_METRIC.test(key) || INTERNAL_BUCKET.test(key);
}

function withFewerBuckets(history: History): History {
  const members = Object.entries(history).map(([name, { times, values }]) => {
    const kept = Object.entries(values).filter(
      ([key]) => !BUCKET.test(key) || TELLING_BUCKET.test(key),
    );
    return [name, { times, values: Object.fromEntries(kept) }];
  });
  return Object.fromEntries(members);
}

/** Stores a recording, without the names of this machine and its directories. */
export function record(name: string, recording: Recording, root: string): void {
  const smaller = { ...recording, history: withFewerBuckets(recording.history) };
  const text = JSON.stringify(smaller, (key, value) => (isNeedless(key, value) ? undefined : value))
    .replaceAll(root, '/srv')
    .replaceAll(process.cwd(), '/opt/etcdkit')
    .replaceAll(`${homedir()}/`, '/opt/')
    .replaceAll(`"${hostname()}"`, '"host"');
  mkdirSync(DIRECTORY, { recursive: true });
  // Unlike gzip, Brotli looks far enough back to see that the second look repeats the first.
  const packed = brotliCompressSync(text, {
    params: { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 },
  });
  writeFileSync(join(DIRECTORY, `${name}.json.br`), packed);
}

export function recorded(name: string): Recording {
  const packed = readFileSync(join(DIRECTORY, `${name}.json.br`));
  return JSON.parse(brotliDecompressSync(packed).toString());
}
