/** Writes members' server logs in the forms in which they reach the doctor, and examines them. */

import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { Header } from 'tar';
import { examineLogs, type LogInputs } from '../../../src/tools/doctor/collect/examine-logs.js';
import { Omissions } from '../../../src/tools/doctor/collect/omissions.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { tempDir } from '../../support/temp-dir.js';
import { cluster } from './facts.js';

export type Files = Record<string, string | Buffer>;

export interface Entry {
  readonly host: string;
  readonly program: string;
  readonly time: string;
  readonly text: string;
}

export interface Envelope {
  /** Whether it names the member of each line. */
  readonly hasOrigin: boolean;
  write(entries: readonly Entry[]): string;
}

const DAY_MILLIS = 86_400_000;
const json = JSON.stringify;
const pod = ({ program, host }: Entry): string => `${program}-${host}`;
const millis = ({ time }: Entry): number => Date.parse(time);
const cell = (text: string): string => `"${text.replaceAll('"', '""')}"`;

function syslogTime({ time }: Entry): string {
  const [, day, month, , clock] = new Date(time).toUTCString().split(' ');
  return `${month} ${day} ${clock}`;
}

function lines(hasOrigin: boolean, line: (entry: Entry) => string, header = ''): Envelope {
  return {
    hasOrigin,
    write: (entries) => header + entries.map((each) => `${line(each)}\n`).join(''),
  };
}

function document(value: (entries: readonly Entry[]) => unknown, indentation: number): Envelope {
  return { hasOrigin: true, write: (entries) => json(value(entries), undefined, indentation) };
}

export const ENVELOPES = {
  bare: lines(false, ({ text }) => text),
  containerd: lines(false, ({ time, text }) => `${time} stderr F ${text}`),
  docker: lines(false, ({ time, text }) => json({ log: `${text}\n`, stream: 'stderr', time })),
  compose: lines(true, (e) => `${pod(e)}  | ${e.text}`),
  kubectl: lines(true, (e) => `[pod/${pod(e)}/${e.program}] ${e.time} ${e.text}`),
  journal: lines(true, (e) => `${syslogTime(e)} ${e.host} ${e.program}[7]: ${e.text}`),
  journalJson: lines(true, (e) =>
    json({
      __REALTIME_TIMESTAMP: `${millis(e)}000`,
      _HOSTNAME: e.host,
      SYSLOG_IDENTIFIER: e.program,
      MESSAGE: e.text,
    }),
  ),
  logcli: lines(true, (e) => `${e.time.slice(0, 19)}Z {job="pods", pod="${pod(e)}"} ${e.text}`),
  lokiLines: lines(true, (e) => json({ labels: { pod: pod(e) }, line: e.text, timestamp: e.time })),
  lokiApi: document(
    (all) => ({
      data: {
        result: all.map((e) => ({
          stream: { pod: pod(e) },
          values: [[`${millis(e)}000000`, e.text]],
        })),
      },
    }),
    0,
  ),
  elasticsearch: document(
    (all) => ({
      hits: {
        hits: all.map((e) => ({
          _source: {
            '@timestamp': e.time,
            log: { offset: 1 },
            kubernetes: { pod: { name: pod(e) } },
            message: e.text,
          },
        })),
      },
    }),
    0,
  ),
  cloudWatch: document(
    (all) => ({
      events: all.map((e) => ({ logStreamName: pod(e), timestamp: millis(e), message: e.text })),
    }),
    2,
  ),
  google: document(
    (all) =>
      all.map((e) => ({
        ...(/^\{"level".*\}$/.test(e.text)
          ? { jsonPayload: JSON.parse(e.text) }
          : { textPayload: e.text }),
        resource: { labels: { pod_name: pod(e), container_name: e.program } },
        timestamp: e.time,
      })),
    2,
  ),
  csv: lines(
    true,
    (e) => [e.time, pod(e), e.text].map(cell).join(),
    '\ufeff"@timestamp",kubernetes.pod_name,message\n',
  ),
} satisfies Record<string, Envelope>;

/** Gives each line the time at which a container runtime would have got it. */
export function entriesOf(host: string, log: string, program = 'etcd'): Entry[] {
  const timeIn = (text: string): number => {
    const [, zap, capnslog] = /"ts":"([^"]+)"|^(\d{4}-\d\d-\d\d [\d:.]+) /m.exec(text) ?? [];
    return Date.parse(zap ?? capnslog ?? '') || 0;
  };
  let latest = timeIn(log) || Date.parse('2026-01-01T00:00:00Z');
  return log
    .split('\n')
    .filter(Boolean)
    .map((text) => {
      latest = Math.max(latest, timeIn(text));
      return { host, program, time: new Date(latest).toISOString(), text };
    });
}

/** Lines of other programs, with words that would mean trouble in etcd's log. */
export const OTHER_LINES: readonly string[] = [
  '"OOMKilled": false,',
  'entrypoint: info: cannot change /etc/web/site.conf (read-only file system?)',
  '{"level":"fatal","msg":"no space left on device","time":"2020-01-01T00:00:00Z"}',
  'E0101 00:00:05.0 7 x.go:1] open /a: no such file or directory',
  '{"level":"warn","ts":"2020-01-01T00:00:00Z","logger":"etcd-client","caller":"v3@v3.5.9/retry_interceptor.go:62","msg":"retrying of unary invoker failed","error":"database space exceeded"}',
];
/** Only a label or a file of their own tells these from etcd's. */
export const OTHER_CRASHES: readonly string[] = [
  '{"level":"fatal","ts":"2020-01-01T00:00:00Z","caller":"web/main.go:1","msg":"address already in use"}',
  'flag provided but not defined: -port',
  'panic: page 7 already freed',
];

export function tarOf(files: Files): Buffer {
  const blocks = Object.entries(files).flatMap(([path, content]) => {
    const bytes = Buffer.from(content);
    const header = Buffer.alloc(512);
    new Header({ path, size: bytes.length, type: 'File', mode: 0o600 }).encode(header);
    return [header, bytes, Buffer.alloc(-bytes.length & 511)];
  });
  return Buffer.concat([...blocks, Buffer.alloc(1024)]);
}

export async function directoryWith(files: Files): Promise<string> {
  const directory = await tempDir();
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), content);
  }
  return directory;
}

/** The facts of somebody who gives the doctor a directory with these files a day later. */
export async function factsOfFiles(files: Files, options: Partial<LogInputs> = {}): Promise<Facts> {
  const omissions = new Omissions();
  const inputs = { paths: [await directoryWith(files)], stdin: Readable.from([]), ...options };
  const { slowness, ...examined } = await examineLogs(inputs, [], omissions);
  const atMillis = (slowness?.end ?? 0) + DAY_MILLIS;
  return cluster([], {
    ...examined,
    slowness: slowness && { ...slowness, readAt: atMillis },
    atMillis,
    omissions: omissions.all,
    failures: omissions.failures,
  });
}
