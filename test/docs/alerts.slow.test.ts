import { spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import BackupFollow from '../../src/commands/backup/follow.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd } from '../../src/testing.js';
import { startBackedUp } from '../commands/sources/support.js';
import { refusingAddress } from '../support/loopback.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { startBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { readDocument } from './markdown.js';
import {
  changeBy,
  DAY,
  HOUR,
  inputSeries,
  type Machine,
  type MetricsChange,
  MINUTE,
  type Runs,
  readMetricsFile,
  STEP,
} from './metrics-timeline.js';

const RULES = readDocument('docs/examples/backup-alerts.yaml');
const hasPromtool = !spawnSync('promtool', ['--version']).error;

/** An idle follower records this often that nothing has changed. */
const IDLE_MARK_MILLIS = 60_000;

let directory: TempDir;
let did: Awaited<ReturnType<typeof recordRuns>>;

/** Runs the real commands, and returns what each outcome writes to a metrics file. */
async function recordRuns(root: string) {
  const [etcd, refusing] = [await startEtcd(), await refusingAddress()];
  const up = [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS];
  const down = [`--endpoints=${refusing.text}`, '--dial-timeout=100ms', '--command-timeout=100ms'];
  const store = join(root, 'store');
  const run = (command: Parameters<typeof runCommand>[0], file: string, ...argv: string[]) =>
    changeBy(join(root, file), () =>
      runCommand(command, [...argv, `--metrics-file=${root}/${file}`]),
    );
  try {
    const file = join(root, 'follow.prom');
    const follower = startBinary('etcdkit', [
      ...['backup', 'follow', `--to=${store}`, '--interval=200ms', `--metrics-file=${file}`],
      ...up,
    ]);
    const value = async (name: string) =>
      (await readMetricsFile(file)).get(`etcdkit_backup_${name}_timestamp_seconds`) ?? 0;
    const untilAbove = (name: string, least: number) =>
      until(`${name} moves on`, async () => (await value(name)) > least, 2 * IDLE_MARK_MILLIS);
    const following = async () => {
      const followerStart = await changeBy(file, async () => {
        await untilAbove('last_success', 0);
        await untilAbove('restorable_until', 0);
        await untilAbove('follow_last_success', 0);
      });
      const idle = await changeBy(file, async () =>
        untilAbove('restorable_until', await value('restorable_until')),
      );
      return { followerStart, followerIdle: idle };
    };
    const followed = await following().finally(() => follower.child.kill('SIGKILL'));
    await follower.done;
    const recipient = await identityToRecipient(await generateX25519Identity());
    const lacking = [
      `--to=${root}/lacking`,
      `--recipient=${recipient}`,
      `--include=${root}/none`,
      ...up,
    ];
    return {
      ...followed,
      lackingFiles: await followFailing(join(root, 'lacking-follow.prom'), lacking),
      backupLackingFiles: await run(BackupRun, 'lacking-cron.prom', ...lacking),
      followerFailure: await run(BackupFollow, 'follow.prom', `--to=${store}`, ...down),
      followerFirstFailure: await run(BackupFollow, 'new-follow.prom', `--to=${store}`, ...down),
      backup: await run(BackupRun, 'cron.prom', `--to=${store}`, ...up),
      backupFailure: await run(BackupRun, 'cron.prom', `--to=${store}`, ...down),
      backupFirstFailure: await run(BackupRun, 'new-cron.prom', `--to=${store}`, ...down),
      drill: onlyDrill(await run(BackupVerify, 'cron.prom', store, '--drill')),
      drillFailure: await run(BackupVerify, 'cron.prom', join(root, 'none'), '--drill'),
      drilledBackup: await run(BackupRun, 'nightly.prom', `--to=${store}`, '--drill', ...up),
      emptied: await backUpEmptied((...argv) =>
        run(BackupRun, 'emptied.prom', `--to=${root}/emptied`, ...argv),
      ),
    };
  } finally {
    refusing.release();
    await etcd.stop();
  }
}

/** Runs a follower that keeps failing. Returns what it writes at its start, and at an interval. */
async function followFailing(file: string, flags: readonly string[]) {
  const follower = startBinary('etcdkit', [
    'backup',
    'follow',
    '--interval=200ms',
    `--metrics-file=${file}`,
    ...flags,
  ]);
  const value = async (name: string) =>
    (await readMetricsFile(file)).get(`etcdkit_backup_follow_last_${name}`);
  try {
    const start = await changeBy(file, () =>
      until('the follower fails', async () => (await value('succeeded')) === 0),
    );
    const interval = await changeBy(file, async () => {
      const last = await value('timestamp_seconds');
      await until('it reports again', async () => (await value('timestamp_seconds')) !== last);
    });
    return { start, interval };
  } finally {
    follower.child.kill('SIGKILL');
    await follower.done;
  }
}

/** Backs up a cluster with a key, and then the same cluster without its data. */
async function backUpEmptied(backUp: (...argv: string[]) => Promise<MetricsChange>) {
  const life = async (keys: readonly string[]): Promise<MetricsChange> => {
    const member = await startBackedUp();
    try {
      for (const key of keys) await member.put(key, 'value');
      return await backUp(member.endpoints, ...PATIENT_FLAGS);
    } finally {
      await member.stop();
    }
  };
  await life(['/precious']);
  return life([]);
}

/** A drill also writes the ends of the window, which depend on the store and not on its own time. */
function onlyDrill({ values, endedAt }: MetricsChange): MetricsChange {
  return {
    values: new Map([...values].filter(([name]) => /_(drill|verify)_/.test(name))),
    endedAt,
  };
}

const hourly = (until?: number): Runs => ({ change: did.backup, every: HOUR, until });
const drills = (until?: number): Runs => ({ change: did.drill, every: DAY, until });
const follower = (until?: number, from = 0): Runs[] => [
  { change: did.followerStart, from },
  { change: did.followerIdle, from, every: STEP, until },
];
const dailyBackups = (until?: number): Runs => ({ change: did.backup, every: DAY, until });

/** A set-up, and the alerts that fire at some times, without their common prefix. */
type Story = [title: string, machines: () => Machine[], firing: [seconds: number, ...string[]][]];

const STORIES: Story[] = [
  [
    'a sound cron job',
    () => [{ runs: [hourly(), drills()] }],
    [[4 * HOUR], [2 * DAY + 55 * MINUTE]],
  ],
  [
    'a cluster that comes back empty, until a drill passes again',
    () => [
      {
        runs: [
          hourly(HOUR),
          drills(),
          { change: did.emptied, from: HOUR },
          { change: did.drill, from: 2 * HOUR },
        ],
      },
    ],
    [[HOUR - STEP], [HOUR + STEP, 'ClusterEmptied'], [2 * HOUR + STEP]],
  ],
  [
    'a cron job that fails twice',
    () => [{ runs: [hourly(2 * HOUR), { ...hourly(), from: 4 * HOUR }, drills()] }],
    [[4 * HOUR - STEP], [4 * HOUR + 20 * MINUTE]],
  ],
  [
    'a cron job that fails for good',
    () => [
      { runs: [hourly(HOUR), { change: did.backupFailure, from: HOUR, every: HOUR }, drills()] },
    ],
    [
      [2 * HOUR],
      [4 * HOUR, 'Missing', 'NodeFailing'],
      [2 * DAY, 'Missing', 'NodeFailing'],
      [9 * DAY, 'Missing', 'NodeFailing'],
    ],
  ],
  [
    'a cron job that has never succeeded',
    () => [{ runs: [{ change: did.backupFirstFailure, every: HOUR }] }],
    [
      [HOUR, 'Missing', 'NodeFailing'],
      [2 * DAY, 'Missing', 'NodeFailing', 'DrillMissing'],
    ],
  ],
  [
    'a cron job that never starts',
    () => [],
    [[2 * HOUR], [4 * HOUR, 'MetricsMissing'], [2 * DAY, 'MetricsMissing', 'DrillMissing']],
  ],
  [
    'a cron job whose machine vanishes',
    () => [{ runs: [hourly()], goneAt: 2 * HOUR }, { runs: [drills()] }],
    [[3 * HOUR], [6 * HOUR, 'Missing', 'MetricsMissing'], [8 * DAY, 'MetricsMissing']],
  ],
  [
    'a sound follower',
    () => [{ runs: [...follower(), dailyBackups(), drills()] }],
    [[23 * HOUR, 'WindowShort'], [14 * DAY + 23 * HOUR]],
  ],
  [
    'a follower beside a cron job on another machine',
    () => [{ runs: follower() }, { runs: [hourly(), drills()] }],
    [[2 * DAY, 'WindowShort']],
  ],
  [
    'a follower that moves to another machine',
    () => [
      { runs: follower(HOUR), goneAt: HOUR },
      { runs: [...follower(undefined, HOUR), drills()] },
    ],
    [[5 * HOUR, 'WindowShort']],
  ],
  [
    'a follower whose full backups fail',
    () => [
      { runs: [...follower(), { change: did.backupFailure, from: DAY, every: HOUR }, drills()] },
    ],
    [
      [26 * HOUR, 'WindowShort'],
      [28 * HOUR, 'WindowShort', 'Missing'],
    ],
  ],
  [
    'a follower that fails for good',
    () => [
      {
        runs: [
          ...follower(HOUR),
          { change: did.followerFailure, from: HOUR, every: STEP },
          drills(),
        ],
      },
    ],
    [
      [90 * MINUTE, 'StateOld', 'WindowShort'],
      [2 * DAY, 'StateOld', 'Missing', 'NodeFailing', 'WindowShort'],
    ],
  ],
  [
    'a follower that has never reached its cluster',
    () => [{ runs: [{ change: did.followerFirstFailure, every: STEP }, drills()] }],
    [
      [HOUR, 'StateOld', 'NodeFailing'],
      [2 * DAY, 'StateOld', 'NodeFailing'],
    ],
  ],
  [
    'a follower that vanishes beside a cron job',
    () => [{ runs: follower(), goneAt: HOUR }, { runs: [hourly(), drills()] }],
    [
      [90 * MINUTE, 'StateOld'],
      [2 * DAY, 'StateOld'],
    ],
  ],
  [
    'one of two followers that stops',
    () => [{ runs: follower() }, { runs: follower(HOUR) }],
    [
      [90 * MINUTE, 'WindowShort'],
      [2 * HOUR, 'WindowShort', 'NodeFailing'],
    ],
  ],
  [
    'one of two followers that cannot read its files for a while',
    () => [
      { runs: follower() },
      {
        runs: [
          { change: did.lackingFiles.start },
          { change: did.lackingFiles.interval, every: STEP, until: 2 * HOUR },
          { change: did.followerIdle, from: 2 * HOUR, every: STEP },
        ],
      },
    ],
    [
      [HOUR, 'WindowShort', 'NodeFailing'],
      [5 * HOUR, 'WindowShort'],
    ],
  ],
  [
    'one of two cron jobs that cannot read its files',
    () => [
      { runs: [hourly()] },
      { runs: [hourly(HOUR), { change: did.backupLackingFiles, from: HOUR, every: HOUR }] },
    ],
    [[30 * MINUTE], [4 * HOUR, 'NodeFailing']],
  ],
  ['a drill that never ran', () => [{ runs: [hourly()] }], [[DAY], [2 * DAY, 'DrillMissing']]],
  [
    'drills that stop',
    () => [{ runs: [hourly(), drills(DAY)] }],
    [[7 * DAY], [9 * DAY, 'NotProven']],
  ],
  [
    'a drill that fails once',
    () => [{ runs: [hourly(), drills(), { change: did.drillFailure, from: 12 * HOUR }] }],
    [[13 * HOUR, 'DrillFailed'], [25 * HOUR]],
  ],
  [
    'backups that pass their own drills, while those with the key fail and then stop',
    () => [
      { runs: [{ change: did.drilledBackup, every: HOUR }] },
      { runs: [drills(DAY), { change: did.drillFailure, from: 12 * HOUR }] },
    ],
    [[11 * HOUR], [14 * HOUR, 'DrillFailed'], [9 * DAY, 'DrillFailed', 'NotProven']],
  ],
];

function expectPromtool(argv: readonly string[], input?: string): void {
  // With its small heap, promtool would spend much of its time collecting garbage.
  const env = { PATH: process.env.PATH, GOGC: '800' };
  const options = { cwd: directory.path, env, encoding: 'utf8', input } as const;
  const { status, stdout, stderr } = spawnSync('promtool', argv, options);
  expect(status, stdout + stderr).toBe(0);
}

async function expectQueries(machines: Machine[], queries: readonly { eval_time: string }[]) {
  const end = Math.max(...queries.map(({ eval_time }) => Number.parseInt(eval_time, 10)));
  const interval = `${STEP}s`;
  const tests = [{ interval, input_series: inputSeries(machines, end), promql_expr_test: queries }];
  const file = { rule_files: ['rules.yaml'], evaluation_interval: interval, tests };
  await writeFile(join(directory.path, 'test.yaml'), JSON.stringify(file));
  expectPromtool(['test', 'rules', 'test.yaml']);
}

describe.skipIf(!hasPromtool)('Prometheus', () => {
  beforeAll(async () => {
    directory = await makeTempDir();
    await writeFile(join(directory.path, 'rules.yaml'), RULES);
    did = await recordRuns(directory.path);
  });
  afterAll(() => directory.remove());

  it('accepts the rules and the metrics files', async () => {
    expectPromtool(['check', 'rules', '--lint-fatal', 'rules.yaml']);
    for (const file of ['follow.prom', 'cron.prom']) {
      expectPromtool(['check', 'metrics'], await readFile(join(directory.path, file), 'utf8'));
    }
  });

  it.each(STORIES)('raises the right alerts for %s', async (_title, machines, firing) => {
    const queries = firing.map(([seconds, ...alerts]) => ({
      expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
      eval_time: `${seconds}s`,
      exp_samples: alerts.map((name) => ({ labels: `{alertname="EtcdBackup${name}"}`, value: 1 })),
    }));
    await expectQueries(machines(), queries);
  });

  it('is seen to fire every rule', () => {
    const fired = STORIES.flatMap(([, , firing]) => firing.flatMap(([, ...alerts]) => alerts));
    const rules: { alert: string }[] = parse(RULES).groups[0].rules;
    expect(new Set(fired.map((name) => `EtcdBackup${name}`))).toEqual(
      new Set(rules.map(({ alert }) => alert)),
    );
  });

  it("answers the panel's queries", async () => {
    const { targets } = JSON.parse(readDocument('docs/examples/backup-panel.json'));
    const queries = [HOUR + STEP, 6 * HOUR].map((age, at) => ({
      expr: targets[at].expr,
      eval_time: `${6 * HOUR}s`,
      exp_samples: [{ labels: '{}', value: age }],
    }));
    await expectQueries([{ runs: [...follower(5 * HOUR), drills()] }], queries);
  });
});
