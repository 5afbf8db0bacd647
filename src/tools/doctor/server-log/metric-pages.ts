/** Picks the pages of etcd's `/metrics` out of the lines of a file, however they were pasted. */

import { stripVTControlCharacters } from 'node:util';
import { total } from '../series/metrics.js';
import { READINGS } from '../series/readings.js';
import { type MemberSeries, seriesOf } from '../series/series.js';
import type { Account } from './account.js';
import { detached } from './record.js';

/** A page has no time of its own. Go collects garbage at least every two minutes. */
const LAST_COLLECTION = 'go_memstats_last_gc_time_seconds';
const KEPT = new Set([
  ...Object.values(READINGS).map(({ metric }) => metric),
  'etcd_server_id',
  LAST_COLLECTION,
]);
/** Kubernetes' API server has others, such as `etcd_request_duration_seconds`. */
const OF_SERVER = /^etcd_(server|disk|mvcc|network|debugging)_/;

const ALARM = /^etcd_debugging_server_alarms\{.*\balarm_type="(NOSPACE|CORRUPT)"/;

/** Indentation, quoting and fences; or curl's progress, which ends no line. */
const MARGIN = String.raw`^(?:[\s>\x60]*|[\d\s.:kM-]*:[\d-]{2} +[\d.]+[kM]?)`;
/** The file and the line's number. */
const GREP_PREFIX = String.raw`(?:(?!\d+:)([^\s{]+?):)?(?:\d+:)?`;
const SAMPLE = new RegExp(
  String.raw`${MARGIN}${GREP_PREFIX}([a-z]+_\w+)(\{.*\})?\s+([-+]?(?:\d[\d.e+-]*|Inf|NaN))(?:\s+[\d.]+)?[\s\x60]*$`,
);
const COMMENT = new RegExp(`${MARGIN}# (?:HELP|TYPE) `);
/** A command that fetches a page. */
const ADDRESS = /(?:^|[\s/'"])([\w.:[\]-]+)\/metrics(?![\w./])/;

const MAX_LINE_CHARACTERS = 600;
/** A page of etcd has about 1,200 samples of the metrics that are kept. */
const MAX_OPEN_SAMPLES = 50_000;
const MAX_PAGES = 5000;
/** Lines that were chosen by hand may lack the last line end. A longer text was cut off. */
const MAX_CHOSEN_SAMPLES = 100;

export interface PageStore {
  /** Each has one time, and is named after its file or instance. */
  readonly pages: MemberSeries[];
  readonly account: Account;
}

export class MetricPages {
  hasEtcd = false;
  readonly #source: string;
  readonly #fileTime: number;
  readonly #store: PageStore;
  /** By instance or file: a federation, or grep, mixes the lines of several members. */
  readonly #open = new Map<string, Map<string, number>>();
  #openSamples = 0;
  #samples = 0;
  #address: string | undefined;
  #undoLastLine: (() => void) | undefined;

  constructor(source: string, fileTime: number, store: PageStore) {
    this.#source = source;
    this.#fileTime = fileTime;
    this.#store = store;
  }

  /** Returns whether the line belongs to a page of any program. */
  take(written: string): boolean {
    this.#undoLastLine = undefined;
    // This spares the patterns nearly all lines of a large log.
    if (written.length > MAX_LINE_CHARACTERS || written.endsWith('}')) return false;
    const line = written.includes('\x1b') ? stripVTControlCharacters(written) : written;
    const [, file, metric, labels = '', value] = SAMPLE.exec(line) ?? [];
    if (metric === undefined) {
      const address = line.includes('/metrics') ? ADDRESS.exec(line)?.[1] : undefined;
      if (address !== undefined && address !== this.#address) this.end(true);
      this.#address = address ?? this.#address;
      return COMMENT.test(line);
    }
    this.#samples++;
    if (KEPT.has(metric) || OF_SERVER.test(metric)) {
      const origin = /\binstance="([^"]+)"/.exec(labels)?.[1] ?? file ?? this.#source;
      this.#add(origin, detached(metric + labels), Number(value));
    }
    return true;
  }

  end(hasLineEnd: boolean): void {
    if (!hasLineEnd && this.#samples > MAX_CHOSEN_SAMPLES) this.#undoLastLine?.();
    for (const origin of this.#open.keys()) this.#close(origin);
  }

  #add(origin: string, key: string, value: number): void {
    if (beginsNextPage(this.#open.get(origin), key)) this.#close(origin);
    if (this.#openSamples >= MAX_OPEN_SAMPLES) {
      if (OF_SERVER.test(key))
        this.#store.account.addUnread(this.#source, 'it has too many metrics');
      return;
    }
    const page = this.#open.get(origin) ?? new Map<string, number>();
    this.#open.set(detached(origin), page.set(key, value));
    this.#openSamples++;
    this.#undoLastLine = () => page.delete(key);
  }

  #close(origin: string): void {
    const entries = [...(this.#open.get(origin) ?? [])];
    this.#open.delete(origin);
    this.#openSamples -= entries.length;
    const samples = Object.fromEntries(entries);
    // The whole page of a program that only contains etcd's code has its metrics, all at zero.
    const isWhole = total(samples, 'process_start_time_seconds') !== undefined;
    if (!entries.some(([key, value]) => OF_SERVER.test(key) && (value > 0 || !isWhole))) return;
    this.hasEtcd = true;
    const { pages, account } = this.#store;
    const time =
      new Date(1000 * (total(samples, LAST_COLLECTION) ?? 0)).getTime() || this.#fileTime;
    const alarms = entries.flatMap(([key, value]) => (value > 0 && ALARM.exec(key)?.[1]) || []);
    const page = seriesOf(detached(origin), [{ time, samples }]);
    if (pages.length < MAX_PAGES) pages.push({ ...page, ...(alarms.length > 0 && { alarms }) });
    else account.addUnread(this.#source, `there are more than ${MAX_PAGES} pages of metrics`);
  }
}

/** A page has each sample once, and one id. */
function beginsNextPage(page: ReadonlyMap<string, number> | undefined, key: string): boolean {
  const isId = (each: string) => each.startsWith('etcd_server_id{');
  return page !== undefined && (page.has(key) || (isId(key) && [...page.keys()].some(isId)));
}
