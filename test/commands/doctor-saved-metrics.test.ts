/** `doctor` on pages of `/metrics` that somebody has saved or pasted. */

import { execFileSync } from 'node:child_process';
import { readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import Doctor from '../../src/commands/doctor.js';
import { startEtcd } from '../../src/testing.js';
import type { Facts } from '../../src/tools/doctor/facts.js';
import { parseMetrics } from '../../src/tools/doctor/series/metrics.js';
import { seriesOf } from '../../src/tools/doctor/series/series.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { uiForTest } from '../support/ui.js';
import { servingRun } from '../tools/doctor/server-logs.js';

const SECONDS = 1_700_000_000;
const API_SERVER =
  'etcd_request_duration_seconds_count{type="pods"} 7\nprocess_cpu_seconds_total 9\n';
const PROXY =
  'etcd_server_has_leader 0\netcd_server_slow_apply_total 0\nprocess_start_time_seconds 9\n';

function page(id = 'a1', later = 0): string {
  return `etcd_disk_wal_fsync_duration_seconds_sum 1.5
etcd_disk_wal_fsync_duration_seconds_count ${1000 + later}
# HELP etcd_server_has_leader Whether or not a leader exists. 1 is existence, 0 is not.
# TYPE etcd_server_has_leader gauge
etcd_server_has_leader 1
etcd_server_id{server_id="${id}"} 1
etcd_server_slow_apply_total 0
go_memstats_last_gc_time_seconds ${(SECONDS + later).toExponential()}
grpc_server_started_total{grpc_method="Put",grpc_type="unary"} 600
grpc_server_started_total{grpc_method="Txn",grpc_type="unary"} 400
process_cpu_seconds_total 12.5
`;
}

function expected(name: string, id = 'a1', laters = [0]) {
  const scrape = (later: number) => ({
    time: 1000 * (SECONDS + later),
    samples: parseMetrics(page(id, later)),
  });
  return seriesOf(name, laters.map(scrape));
}

async function doctor(argv: readonly string[], stdin: string | Buffer = '') {
  const bundle = join(await directoryWith({ bundle: '{"doctor":1}' }), 'bundle');
  const result = await runCommand(Doctor, [...argv, `--bundle=${bundle}`], { stdin });
  const facts: Partial<Facts> = JSON.parse(readFileSync(bundle, 'utf8')).facts ?? {};
  return { ...result, ...facts };
}

async function directoryWith(files: Record<string, string>): Promise<string> {
  const directory = await tempDir();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  return directory;
}

const PROGRESS =
  '  % Total    % Received % Xferd\n\r  0     0    0 --:--:-- --:--:-- --:--:--     0';

it.each<[string, string | Buffer]>([
  ['as it is', page()],
  ['without the last line end', page().trim()],
  ['from PowerShell', Buffer.from(`\ufeff${page().replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['in a ticket', `It is slow:\n\`\`\`\n${page().replace(/^/gm, '> \u00a0 ')}\`\`\`\nThanks 2`],
  ['from a terminal', `root@a:~# curl localhost:2381/metrics\n${PROGRESS}${page()}root@a:~# `],
  ['with timestamps', page().replaceAll('\n', ' 1700000000000\n')],
  ['from grep -n --color', page().replace(/^etcd/gm, '12:\x1b[01;31m\x1b[Ketcd\x1b[m\x1b[K')],
  ['twice', page() + page()],
  [
    'after that of an API server',
    `$ curl a:6443/metrics\n${API_SERVER}$ curl a:2381/metrics\n${page()}`,
  ],
])('reads a page %s', async (_, text) => {
  const { savedMetrics, omissions, exitCode, servers } = await doctor(['-'], text);
  expect(savedMetrics).toEqual([expected('a1')]);
  expect([omissions, servers, exitCode]).toEqual([[], [], 0]);
});

it("joins a bundle's pages by member, beside its logs and without other programs", async () => {
  const directory = await directoryWith({
    'after.txt': page('a1', 60),
    'before.txt': page(),
    'others.txt': page('b2') + page('c3'),
    api: API_SERVER,
    proxy: PROXY,
    'etcd.log': servingRun().join('\n'),
  });
  const archive = join(await tempDir(), 'bundle.tgz');
  execFileSync('tar', ['-czf', archive, '-C', directory, '.']);
  for (const argv of [[directory], ['--log', archive]]) {
    const { savedMetrics, logs, logIntake } = await doctor(argv);
    expect(savedMetrics).toEqual([
      expected('after.txt', 'a1', [0, 60]),
      expected('b2', 'b2'),
      expected('c3', 'c3'),
    ]);
    expect([logs?.length, logIntake?.skippedFiles]).toEqual([1, 2]);
  }
  expect((await doctor([join(directory, 'api')])).stderr).toContain('no etcd server log');
});

it('does not add up the members in a page of a federation', async () => {
  const lines = ['a', 'b'].map((name) => `etcd_server_slow_apply_total{instance="${name}"} 3\n`);
  const { savedMetrics = [] } = await doctor(['-'], lines.join(''));
  expect(savedMetrics.map(({ name, readings }) => `${name} ${readings.slowRequests}`)).toEqual([
    'a 3',
    'b 3',
  ]);
});

it('a page without slow requests is incomplete if it is all, and has the time of its file', async () => {
  const file = join(await directoryWith({ grepped: page().replace(/#.*/s, '') }), 'grepped');
  utimesSync(file, SECONDS, SECONDS);
  const { stdout, exitCode, savedMetrics } = await doctor([file]);
  expect(stdout).toContain('lack etcd_server_slow_apply_total');
  expect([exitCode, savedMetrics?.[0]?.times]).toEqual([1, [1000 * SECONDS]]);
  expect((await doctor([file, '-'], servingRun().join('\n'))).exitCode).toBe(0);
  const ui = await uiForTest('--log', file);
  expect(JSON.stringify(await ui.ask('health'))).toContain('lack etcd_server_slow_apply_total');
});

it("reads a server's whole page, but not the number in which it is cut off", async () => {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  const text = await (await fetch(`http://${etcd.endpoint.replace('http://', '')}/metrics`)).text();
  const whole = await doctor(['-'], text);
  const { readings } = seriesOf('', [{ time: 0, samples: parseMetrics(text) }]);
  expect([whole.savedMetrics?.[0]?.readings, whole.omissions]).toEqual([readings, []]);
  const cut = await doctor(['-'], text.replace(/(\netcd_server_quota_backend_bytes \d).*/s, '$1'));
  expect(cut.savedMetrics?.[0]?.readings).not.toHaveProperty('quotaBytes');
});

const STATUS = (errors: string) => `[{"Endpoint":"a:2379","Status":{"errors":[${errors}]}}]`;

it.each<[string, string, string | undefined]>([
  ['alarm_list.json', '{"header":{},"alarms":[{"memberID":1,"alarm":1}]}', 'quota-full'],
  ['alarmlist', 'memberID:123 alarm:CORRUPT\n', 'keys-differ'],
  ['endpoint_status.json', STATUS('"memberID:123  alarm:NOSPACE"'), 'quota-full'],
  ['endpointstatus', '| a:2379 |  memberID:123 |\n|        | alarm:NOSPACE |\n', 'quota-full'],
  ['endpointhealth', 'a:2379 is unhealthy: Active Alarm(s): NOSPACE \n', 'quota-full'],
  ['metrics', `${page()}etcd_debugging_server_alarms{alarm_type="NOSPACE"} 1\n`, 'quota-full'],
  ['metrics', `${page()}etcd_debugging_server_alarms{alarm_type="NOSPACE"} 0\n`, undefined],
  ['alarm_list.json', '{"header":{}}', undefined],
  ['endpoint_status.json', STATUS(''), undefined],
  ['operator.log', 'last year: memberID:123 alarm:NOSPACE\n', undefined],
])('beside a healthy log, %s with %j gives %s', async (name, text, id) => {
  const bundle = await directoryWith({ 'etcd.log': servingRun().join('\n'), [name]: text });
  const { stdout, exitCode } = await doctor([bundle, '-w=json']);
  expect(JSON.parse(stdout).verdicts).toMatchObject(id ? [{ id }] : []);
  expect(exitCode).toBe(id ? 1 : 0);
});
