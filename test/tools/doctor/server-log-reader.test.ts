import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { readLogText, readServerLogs } from '../../../src/tools/doctor/server-log/read-logs.js';
import type { LogRecord, MemberLog } from '../../../src/tools/doctor/server-log/record.js';
import { tempDir } from '../../support/temp-dir.js';

const TS = '2026-01-02T03:04:05.250Z';
const TIME = Date.parse(TS);
const zap = (msg: string, fields = {}, ts: string | number = TS) =>
  JSON.stringify({ level: 'warn', ts, caller: 'etcdserver/server.go:1', msg, ...fields });
const LINE = zap('slow fdatasync', { took: '1.5s' });

function recordsOf(text: string): LogRecord[] {
  const records: LogRecord[] = [];
  readLogText(text, (record) => records.push(record));
  return records;
}

describe('a line of a server log', () => {
  it.each([
    ['etcd', LINE],
    ['another zone', zap('slow fdatasync', { took: '1.5s' }, '2026-01-02T08:34:05.250+0530')],
    ['seconds since 1970', zap('slow fdatasync', { took: '1.5s' }, TIME / 1000)],
    ['the console format', `${TS}\twarn\twal/wal.go:1\tslow fdatasync\t{"took": "1.5s"}`],
    ['the same, pasted', `${TS}    warn    wal/wal.go:1    slow fdatasync  {"took": "1.5s"}`],
    ['journalctl', `Jan 02 11:04:05 node k3s[7]: ${LINE}`],
    ['journalctl -o json', JSON.stringify({ _PID: '7', MESSAGE: LINE })],
    ['containerd', `${TS} stderr P ${LINE.slice(0, 50)}\n${TS} stderr F ${LINE.slice(50)}`],
    ['Docker', JSON.stringify({ log: `${LINE}\n`, stream: 'stderr' })],
    ['Docker Compose', `\x1b[36metcd-1  |\x1b[0m ${LINE}\r`],
    ['kubectl', `[pod/etcd-0/etcd] ${TS} ${LINE}`],
    ['Talos', `10.5.0.2: ${LINE}`],
    ['a quotation', `> ${LINE.replace(/"([^"]*)"/g, '“$1”')}`],
    ['a terminal that wraps', `${LINE.slice(0, 60)}\n${LINE.slice(60)}`],
    ['a pager that cuts', LINE.slice(0, -2)],
    ['jq', JSON.stringify(JSON.parse(LINE), undefined, 2)],
  ])('is read from %s', (_, text) => {
    const read = recordsOf(text).map((r) => [r.time, r.level, r.message, r.field('took')]);
    expect(read).toEqual([[TIME, 'warn', 'slow fdatasync', '1.5s']]);
    expect(recordsOf(text)[0]?.fields.took).toBe('1.5s');
  });

  it("of etcd 3.4 gets the runtime's time, which has a zone", () => {
    expect(recordsOf(`${TS} stderr F 2026-01-02 11:04:05.25 C | etcdmain: no`)).toMatchObject([
      { time: TIME, level: 'fatal', message: 'etcdmain: no', format: 'capnslog' },
    ]);
  });

  it("of systemd gets its zone from etcd's lines", () => {
    const text = `Jan 02 11:04:05 n etcd[7]: ${LINE}\nJan 02 11:04:08 n systemd[1]: etcd.service: Failed with result 'oom-kill'.`;
    expect(recordsOf(text)[1]).toMatchObject({ time: TIME + 3000, program: 'systemd' });
  });

  it('is found after one that a crash has cut', () => {
    expect(recordsOf(LINE.slice(0, -9) + LINE).map(({ isCut }) => isCut)).toEqual([true, false]);
    expect(recordsOf(`${LINE.slice(0, -9)}\npanic: x`)[1]).toMatchObject({ level: 'fatal' });
  });

  it("has no fields from a client's key", () => {
    const records = recordsOf(zap('x', { request: LINE }));
    expect(records.map((r) => [r.field('took'), r.field('request')])).toEqual([[undefined, LINE]]);
  });
});

describe('several logs', () => {
  const numbers = (from: number, to: number) =>
    Array.from({ length: to - from }, (_, i) => from + i);
  /** Two lines share each time, and only the third line names the member. */
  const lines = (id: string, from: number, to: number) =>
    numbers(from, to)
      .map((n) => {
        const time = new Date(TIME + (n >> 1) * 5000).toISOString();
        return `${zap(`${id} ${n}`, n === 2 ? { 'local-member-id': id } : {}, time)}\n`;
      })
      .join('');
  const whole = (id: string) => numbers(0, 20).map((n) => `${id} ${n}`);

  async function read(files: Record<string, string | Buffer>) {
    const directory = await tempDir();
    for (const [name, content] of Object.entries(files)) {
      await mkdir(dirname(join(directory, name)), { recursive: true });
      await writeFile(join(directory, name), content);
    }
    const messages = new Map<MemberLog, string[]>();
    const add = ({ message }: LogRecord, log: MemberLog) =>
      messages.set(log, [...(messages.get(log) ?? []), message]);
    const { account } = await readServerLogs([directory, directory], () => ({ add }), {
      stdin: Readable.from([]),
    });
    return { members: [...messages.values()], omissions: account.unreadTexts };
  }

  it.each<[string, Record<string, string | Buffer>]>([
    ['rotated', { 'e.log': lines('aa', 9, 20), 'e.log.1.gz': gzipSync(lines('aa', 0, 9)) }],
    ["the kubelet's", { 'etcd/10.log': lines('aa', 9, 20), 'etcd/9.log': lines('aa', 0, 9) }],
    ['copied', { a: lines('aa', 0, 20), b: gzipSync(lines('aa', 0, 20)) }],
    ['overlapping', { late: lines('aa', 7, 20), early: lines('aa', 0, 13) }],
    ['repeated', { a: lines('aa', 0, 11) + lines('aa', 0, 20) }],
    ['UTF-16', { a: Buffer.from(`\ufeff${lines('aa', 0, 20)}`, 'utf16le') }],
    ['big-endian UTF-16', { a: Buffer.from(`\ufeff${lines('aa', 0, 20)}`, 'utf16le').swap16() }],
    ['damaged UTF-16', { a: Buffer.from(`\ufeff\udc00\n${lines('aa', 0, 20)}`, 'utf16le') }],
    ['damaged UTF-8', { a: Buffer.from(`\xfc\n${lines('aa', 0, 20)}`, 'latin1') }],
  ])('give each line once and in order, from %s files', async (_, files) => {
    expect(await read(files)).toEqual({ members: [whole('aa')], omissions: [] });
  });

  it.each<[string, Record<string, string>]>([
    ['numbered files', { '1.log': lines('aa', 0, 20), '2.log': lines('bb', 0, 20) }],
    ['one file', { all: lines('aa', 0, 20) + lines('bb', 0, 20) + lines('aa', 0, 20) }],
    [
      'alternating lines',
      {
        all: numbers(0, 20)
          .map((n) => `e-1 | ${lines('aa', n, n + 1)}e-2 | ${lines('bb', n, n + 1)}`)
          .join(''),
      },
    ],
  ])('keep members apart in %s', async (_, files) => {
    expect((await read(files)).members).toEqual([whole('aa'), whole('bb')]);
  });

  it('say that a file in UTF-16 lacks its byte order mark', async () => {
    const { omissions } = await read({ a: Buffer.from(lines('aa', 0, 20), 'utf16le') });
    expect(omissions).toEqual([expect.stringContaining('UTF-16 without a byte order mark')]);
  });

  it('say that a gzip file is cut off', async () => {
    const { members, omissions } = await read({ a: gzipSync(lines('aa', 0, 20)).subarray(0, -8) });
    expect(members).toEqual([whole('aa')]);
    expect(omissions).toEqual([expect.stringContaining('its end: unexpected end of file')]);
  });
});
