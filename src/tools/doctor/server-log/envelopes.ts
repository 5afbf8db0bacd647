/**
 * The table of envelopes: what journals, container runtimes, log stores, support tools and tickets
 * put around the lines of a program. An envelope is a heading, a prefix, or an entry with fields.
 */

import { stripVTControlCharacters } from 'node:util';

/** What an envelope says about the lines in it. */
export interface Labels {
  /** The time at which the envelope got the line. */
  time?: string | undefined;
  /** The pod, container or host. */
  origin?: string | undefined;
  /** The program, or the container within a pod. */
  program?: string | undefined;
}

export interface OpenedLine extends Labels {
  text: string;
  /** Container runtimes split long lines. True for each part but the last. */
  isPartial?: boolean;
}

/** How nearly all of etcd's own lines begin. */
export const ZAP_START = '{"level":"';

const ZONED_TIME = String.raw`\d{4}-\d\d-\d\dT[\d:.]{8,18}(?:Z|[+-]\d\d:?\d\d)`;
const SYSLOG_TIME = String.raw`\S{3,5} [ \d]?\d [\d:.]{8,15}`;
/** Docker splits lines at this length. Log shippers use the same field, without the line end. */
const DOCKER_PART_BYTES = 16 * 1024;
/** Entries and their fields are sought this deep in a JSON value. */
const MAX_DEPTH = 8;

/** A heading applies to all lines up to the next one. */
const HEADINGS: readonly RegExp[] = [
  // kubectl cluster-info dump
  /^==== START logs for container (?<program>\S+) of pod [^/\s]+\/(?<origin>\S+) ====$/,
  /^==== END logs for container /,
  // minikube logs
  /^(?:\* )?==> (?<program>[\w-]+) \[.*\] <==$/,
  // Its other parts, and head and tail with several files.
  /^(?:\* )?==> .* <==$/,
];

/** Prefixes, the outermost first. A line may have several. */
const PREFIXES: readonly RegExp[] = [
  // A quotation or a block of code in a ticket, and the bullets of minikube logs.
  /^(?:[ >`\ufeff]+|\* )/,
  // logcli query
  new RegExp(String.raw`^(?<time>${ZONED_TIME}) +\{(?<labels>(?:\w+="[^"]*"(?:, ?)?)*)\}(?: +|$)`),
  // kubectl logs --prefix
  /^\[pod\/(?<origin>[\w.-]{1,253})\/(?<program>[\w.-]{1,253})\] /,
  // docker compose logs, and goreman, which puts the time of day first
  /^(?:\d\d:\d\d:\d\d +)?(?<origin>[\w.@-]{2,253}) {1,80}\| /,
  // docker compose up, when a container ends
  /^(?<origin>[\w.-]{2,253}) (?=exited with code \d)/,
  // talosctl logs, which names the node by its address
  /^(?<origin>\d{1,3}(?:\.\d{1,3}){3}): /,
  // The same with a host name, grep with a file name, and stern with a pod and a container.
  /^(?<origin>[a-zA-Z./][\w./-]{0,252})(?::(?:\d{1,9}:)? ?| etcd )(?=\{"level":)/,
  // The files of containerd and CRI-O.
  new RegExp(`^(?<time>${ZONED_TIME}) std(?:out|err) (?<tag>[FP])(?: |$)`),
  // journalctl and syslog
  new RegExp(
    String.raw`^(?<time>${SYSLOG_TIME}|${ZONED_TIME}) (?!fatal )(?<origin>[\w.-]{1,253}) (?<program>[\w.@()/-]{1,80})(?:\[\d+\])?: `,
  ),
  // The --timestamps of kubectl and docker. In zap's console format, a level follows the time.
  new RegExp(
    String.raw`^(?<time>${ZONED_TIME}) (?! *(?:debug|info|warn|error|panic|fatal)\s(?!error:))`,
    'i',
  ),
  // The kernel's log on Talos.
  new RegExp(String.raw`^kern: +\w+: \[(?<time>${ZONED_TIME})\]: `),
  // Other formats of the journal.
  /^[^{"]{0,100}?(?<program>[\w.@()-]{1,40})\[\d+\]: /,
];

/**
 * The names of an entry's fields in JSON and CSV, the best first. They are those of Docker, the
 * journal, Loki, Elasticsearch, Splunk, Datadog and the three large clouds, in lower case and
 * without punctuation. A nested field matches by its last one or two names: `kubernetes.pod.name`.
 */
const FIELDS = {
  text: [
    'log',
    'line',
    'message',
    'textpayload',
    'logmessage',
    'logentry',
    'raw',
    'body',
    'content',
  ],
  time: ['realtimetimestamp', 'timestamp', 'time', 'timegenerated', 'date'],
  origin: [
    'pod',
    'podname',
    'k8spodname',
    'logstream',
    'logstreamname',
    'hostname',
    'host',
    'nodename',
    'node',
    'computer',
    'instance',
    'containername',
    'container',
    'filename',
  ],
  program: ['containername', 'container', 'syslogidentifier'],
} as const;

type Fields = Map<string, string>;

/** Returns the labels of the lines that follow, if a line is a heading. */
export function headingIn(line: string): Labels | undefined {
  if (line[0] !== '=' && line[0] !== '*') return undefined;
  const match = HEADINGS.map((heading) => heading.exec(line)).find(Boolean);
  return match ? { ...match.groups } : undefined;
}

/** @param outer the labels of the heading or entry around the line */
export function withoutPrefixes(written: string, outer: Labels): OpenedLine {
  const line: OpenedLine = {
    text: written,
    time: outer.time,
    origin: outer.origin,
    program: outer.program,
  };
  if (written.includes('\x1b')) line.text = stripVTControlCharacters(written);
  if (written.includes('\u00a0')) line.text = line.text.replaceAll('\u00a0', ' ');
  // Forums and word processors turn straight quotes into typographic ones.
  if (written.includes('{“')) line.text = line.text.replace(/[“”]/g, '"');
  for (const prefix of PREFIXES) {
    if (line.text[0] === '{') break;
    const match = prefix.exec(line.text);
    if (match === null) continue;
    const { groups = {} } = match;
    const labels: Labels = groups.labels ? lokiLabels(groups.labels) : groups;
    line.text = line.text.slice(match[0].length);
    line.time ??= groups.time;
    line.origin ??= labels.origin;
    line.program ??= labels.program;
    line.isPartial ||= groups.tag === 'P';
  }
  return line;
}

/** Whether a column of a table has the lines of a log. */
export function isTextField(name: string): boolean {
  const last = normalized(name.split('.').at(-1) ?? '');
  return FIELDS.text.some((each) => each === last);
}

/** Yields the entries in a JSON value or a row of CSV: the value itself, or those in its lists. */
export function* entriesIn(value: unknown, depth = 0): Generator<OpenedLine> {
  // The status of a Kubernetes object may quote a log, but is none.
  if (!isObject(value) || depth > MAX_DEPTH || 'apiVersion' in value) return;
  if (isObject(value.stream) && Array.isArray(value.values)) {
    // Loki's API has the labels once, and then pairs of a time and a line.
    const labels = labelsOf(flattened(value.stream));
    for (const [time, text] of value.values.filter(Array.isArray)) {
      if (typeof time === 'string' && typeof text === 'string') yield { ...labels, time, text };
    }
    return;
  }
  const entry = entryOf(Array.isArray(value) ? insightsRow(value) : value);
  if (entry !== undefined) yield entry;
  else for (const child of Object.values(value)) yield* entriesIn(child, depth + 1);
}

function entryOf(value: Record<string, unknown>): OpenedLine | undefined {
  const fields = flattened(value);
  const written = firstOf(fields, FIELDS.text);
  // A log shipper may have parsed etcd's JSON, and kept its fields in place of the line.
  const parsed = [value, ...Object.values(value)]
    .filter(isObject)
    .find((each) => 'caller' in each && ('msg' in each || 'level' in each));
  const text =
    parsed === undefined || written?.startsWith(ZAP_START)
      ? written
      : zapLine({ level: fields.get('severity')?.toLowerCase(), msg: written, ...parsed });
  if (text === undefined) return undefined;
  const isPartial =
    text === value.log && !/[\n}]$/.test(text) && Buffer.byteLength(text) >= DOCKER_PART_BYTES;
  return { ...labelsOf(fields), text, isPartial };
}

/** Writes parsed fields as etcd does. The nested objects are the log store's. */
function zapLine(fields: Record<string, unknown>): string {
  const { level, ts, logger, caller, msg } = fields;
  const ordered = Object.entries({ level, ts, logger, caller, msg, ...fields });
  const flat = ordered.filter(([, value]) => ![value].flat().some(isObject));
  return JSON.stringify(Object.fromEntries(flat));
}

/** CloudWatch Logs Insights writes an entry as a list of `{ field, value }`. */
function insightsRow(list: readonly unknown[]): Record<string, unknown> {
  const cells = list.filter(isObject).filter(({ field }) => typeof field === 'string');
  return Object.fromEntries(cells.map(({ field, value }) => [field, value]));
}

function lokiLabels(text: string): Labels {
  const pairs = [...text.matchAll(/\b(\w+)="([^"]*)"/g)];
  return labelsOf(new Map(pairs.map(([, name = '', value = '']) => [normalized(name), value])));
}

function labelsOf(fields: Fields): Labels {
  return {
    time: firstOf(fields, FIELDS.time),
    origin: firstOf(fields, FIELDS.origin),
    program: firstOf(fields, FIELDS.program),
  };
}

function firstOf(fields: Fields, names: readonly string[]): string | undefined {
  return fields.get(names.find((name) => fields.has(name)) ?? '?');
}

/** Collects the texts and numbers of an object and of the objects in it. Outer ones win. */
function flattened(
  object: Record<string, unknown>,
  fields: Fields = new Map(),
  parent = '',
  depth = 0,
): Fields {
  for (const [key, value] of Object.entries(object)) {
    const [name = '', before = parent] = key.includes('.')
      ? key.split('.').map(normalized).reverse()
      : [normalized(key)];
    if (isObject(value)) {
      if (!Array.isArray(value) && depth < MAX_DEPTH) flattened(value, fields, name, depth + 1);
    } else if (value && (depth === 0 || !fields.has(before + name))) {
      fields.set(before + name, String(value));
      if (!fields.has(name)) fields.set(name, String(value));
    }
  }
  return fields;
}

function normalized(name: string): string {
  return name.toLowerCase().replace(/[^a-z\d]/g, '');
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}
