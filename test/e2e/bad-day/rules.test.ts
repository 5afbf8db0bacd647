import { spawn, spawnSync } from 'node:child_process';
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { chown, cp, mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { EXIT_CODES } from '../../../scripts/docs/exit-codes.js';
import { binaryPath } from '../../support/binary.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import { startBinary } from '../../support/run-binary.js';
import { sourceDispatcher } from '../../support/run-command.js';
import { startRelay } from '../../support/tcp-relay.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { hasTmux, Tmux } from '../../support/tmux.js';
import { until } from '../../support/until.js';
import { type Cluster, OWN_COMMANDS, output, run, startSeeded, writeInputs } from './scene.js';
import { type Row, TABLE } from './table.js';

// The table has a row for each command of the manifest, so these rules hold for new ones too.

const { commands } = sourceDispatcher('etcdkit');
const flagsOf = (words: string) =>
  Object.entries(commands[words.replaceAll(' ', ':')]?.flags ?? {});
/** Without the commands that take over the process. */
const ROWS = TABLE.filter(
  ({ command, line }) =>
    OWN_COMMANDS.includes(command) && !/^(serve|exec)$/.test(command) && !line.includes('BUCKET'),
);
const OTHER_USER = 65_534;

let inputs: TempDir;
let cluster: Cluster;

beforeAll(async () => {
  inputs = await makeTempDir();
  await writeInputs(inputs.path, []);
  cluster = await startSeeded();
});

afterAll(() => Promise.all([cluster.stop(), inputs.remove()]));

async function runRow(
  { command, line }: Row,
  places: Record<string, string>,
  flags = PATIENT_FLAGS,
) {
  const all: Record<string, string> = {
    IN: inputs.path,
    OUT: await tempDir(),
    LINK: cluster.endpoint,
    ...places,
  };
  const words = `${command === 'doctor' ? '' : '--endpoints=LINK '}${line}`.split(' ');
  const placed = words.map((word) => word.replace(/\b(IN|OUT|LINK)\b/g, (name) => `${all[name]}`));
  return run(command, [...placed, ...flags]);
}

/** Returns the code that a command's own reference gives to a trouble, or else the common one. */
function documented({ command }: Row, trouble: RegExp, common: number): number {
  const own = Object.entries(EXIT_CODES[command] ?? {}).find(([, text]) => trouble.test(text));
  return Number(own?.[0] ?? common);
}

describe('a flag that is given twice', () => {
  it('is never halved silently', async () => {
    const endpoints = `--endpoints=${await refusingEndpoint()}`;
    const place = await tempDir();
    for (const words of OWN_COMMANDS) {
      const { default: command } = await import(
        /* @vite-ignore */ `../../../src/commands/${words.replaceAll(' ', '/')}.ts`
      );
      const execute = vi.spyOn(command.prototype, 'execute').mockResolvedValue(undefined);
      onTestFinished(() => execute.mockRestore());
      for (const [name, flag] of flagsOf(words)) {
        if (!/^(string)?$/.test(`${flag.helpValue}`) || flag.default) continue;
        const { stderr, exitCode } = await run(words, [
          endpoints,
          `--${name}=${place}/a`,
          `--${name}=${place}/b`,
        ]);
        expect(stderr, words).toContain(`--${name} is given more than once`);
        expect(exitCode, words).toBe(128);
        const same = await run(words, [endpoints, `--${name}=${place}/a`, `--${name}=${place}/a`]);
        expect(same).toMatchObject({ stderr: '', exitCode: 0 });
      }
    }
  });

  it("is told by the server too, while etcd's flags just take the last value", async () => {
    const place = await tempDir();
    const twice = ['name', 'limits-file'].flatMap((name) => [
      `--${name}=${place}/a`,
      `--${name}=${place}/b`,
    ]);
    const urls = ['listen-client', 'advertise-client', 'listen-peer'].map(
      (name) => `--${name}-urls=http://127.0.0.1:0`,
    );
    const { stderr } = await startBinary('etcdkit', [
      'serve',
      `--data-dir=${place}/data`,
      ...urls,
      ...twice,
    ]).done;
    expect(stderr.match(/--[\w-]+(?= is given more than once)/g)).toEqual(['--limits-file']);
    const argv = ['k', '--order=ASCEND', '--order=DESCEND', `--endpoints=${cluster.endpoint}`];
    expect(await run('get', [...argv, ...PATIENT_FLAGS])).toMatchObject({
      stderr: '',
      exitCode: 0,
    });
  });
});

describe('the exit code is the documented one', () => {
  it('for an unreachable cluster', async () => {
    const LINK = await refusingEndpoint();
    const impatient = ['--dial-timeout=200ms', '--command-timeout=200ms'];
    // A batch exits as its commands do.
    const rows = ROWS.filter(
      ({ peer, command }) => /cluster|tls/.test(peer) && command !== 'batch',
    );
    for (const row of rows) {
      const flags = row.command === 'wait' ? [...impatient, '--timeout=0'] : impatient;
      const { exitCode, stderr } = await runRow(row, { LINK }, flags);
      const wanted = documented(
        row,
        /cluster did not answer|answer did not arrive|got no answer/,
        2,
      );
      expect.soft(exitCode, `${row.command} ${row.line}: ${stderr}`).toBe(wanted);
    }
  });

  it('for a missing file', async () => {
    const IN = join(await tempDir(), 'missing');
    const creating = /^(context|link|cluster init)/;
    for (const row of ROWS.filter(
      ({ peer, command }) => peer === 'files' && !creating.test(command),
    )) {
      const { exitCode, stderr } = await runRow(row, { IN });
      const wanted = documented(row, /^an error$|directory is missing|cannot be read/, 6);
      expect.soft(exitCode, `${row.command} ${row.line}: ${stderr}`).toBe(wanted);
    }
  });
});

it('-w jsonl gives objects without rounded ids wherever -w json works', async () => {
  const rows = ROWS.filter(
    ({ command, line, isEndless, stopAt, follower, peer }) =>
      commands[command.replaceAll(' ', ':')]?.formats?.includes('json') &&
      !(isEndless || stopAt || follower || peer === 'tls' || /=-$|^OUT/.test(line)) &&
      !/^(ui|wal follow|fault)$/.test(command),
  );
  expect(rows.length).toBeGreaterThan(40);
  const isRounded = (value: unknown): boolean =>
    typeof value === 'object'
      ? Object.values(value ?? {}).some(isRounded)
      : typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
  for (const row of rows) {
    const own = await startSeeded();
    const IN = await tempDir();
    await cp(inputs.path, IN, { recursive: true });
    const flags = [...PATIENT_FLAGS, '-w=jsonl'];
    const ran = await runRow(row, { IN, LINK: own.endpoint }, flags).finally(() => own.stop());
    const title = `${row.command} ${row.line}: ${ran.stderr}`;
    expect.soft(ran.exitCode, title).not.toBe(4);
    for (const line of ran.stdout.split('\n').filter(Boolean)) {
      expect.soft(line, title).toMatch(/^\{.*\}$/);
      if (line.startsWith('{')) expect.soft(isRounded(JSON.parse(line)), title + line).toBe(false);
    }
  }
});

describe('a pipe', () => {
  /** Returns a pipe that delivers its content once. A second reader would wait for ever. */
  async function pipeOf(content: string): Promise<string> {
    const path = join(await tempDir(), 'pipe');
    spawnSync('mkfifo', [path]);
    const writer = spawn('sh', ['-c', 'printf %s "$1" > "$0"', path, content], { stdio: 'ignore' });
    onTestFinished(() => void writer.kill());
    return path;
  }

  it('can have the keys of backups, for every command that takes them', async () => {
    const identity = await generateX25519Identity();
    const backups = await tempDir();
    vi.stubEnv('HOME', await tempDir());
    onTestFinished(() => void vi.unstubAllEnvs());
    const recipients = await pipeOf(await identityToRecipient(identity));
    await output(
      'backup run',
      `--to=${backups}`,
      `--recipients-file=${recipients}`,
      `--endpoints=${cluster.endpoint}`,
      ...PATIENT_FLAGS,
    );
    const rows = ROWS.filter(
      ({ command, peer }) =>
        peer === 'files' &&
        !/^(ui|salvage|context set)$/.test(command) &&
        flagsOf(command).some(([name]) => name === 'identity'),
    );
    expect(rows.length).toBeGreaterThan(8);
    for (const row of rows) {
      const line = row.line.replace(/IN\/\S+/g, backups).replace('/gone/', '/app/');
      const keys = [
        `--identity=${await pipeOf(identity)}`,
        `--passphrase-file=${await pipeOf('a')}`,
      ];
      const { exitCode, stderr } = await runRow({ ...row, line }, {}, [...PATIENT_FLAGS, ...keys]);
      expect.soft(exitCode, `${row.command}: ${stderr}`).toBe(0);
    }
  });

  it('can have contexts that are looked up twice, and an authority', async () => {
    const file = await pipeOf(`contexts: {a: {endpoints: "${cluster.endpoint}"}}`);
    expect(
      await output('diff', 'context:a', '--context=a', `--contexts-file=${file}`, ...PATIENT_FLAGS),
    ).toBe('');
    const out = await tempDir();
    await output('cluster init', 'a=127.0.0.1', `--to=${out}/a`);
    const piped = async (name: string) =>
      pipeOf(await readFile(`${out}/a/authority/${name}`, 'utf8'));
    await output(
      'cluster init',
      'b=127.0.0.1',
      `--to=${out}/b`,
      `--authority-cert=${await piped('ca.crt')}`,
      `--authority-key=${await piped('ca.key')}`,
    );
  });
});

describe('SIGHUP', () => {
  it('is handled wherever a command handles SIGTERM', () => {
    const naming = ['commands', 'cli', 'tools'].flatMap((folder) => {
      const root = new URL(`../../../src/${folder}/`, import.meta.url);
      return readdirSync(root, { recursive: true, encoding: 'utf8' })
        .filter((name) => name.endsWith('.ts'))
        .map((name) => [name, readFileSync(new URL(name, root), 'utf8')] as const)
        .filter(([, text]) => /(?<!kill\()'SIGTERM'/.test(text));
    });
    expect(naming).not.toEqual([]);
    expect(naming.filter(([, text]) => !text.includes("'SIGHUP'")).map(([name]) => name)).toEqual(
      [],
    );
  });

  it('leaves no plain snapshot of an encrypted backup', async () => {
    const [TMPDIR, HOME] = [await tempDir(), await tempDir()];
    const relay = await startRelay(cluster.endpoint, { fault: 'stall', afterBytes: 40_000 });
    onTestFinished(() => relay.close());
    const recipient = await identityToRecipient(await generateX25519Identity());
    const argv = [
      `--to=${HOME}/backups`,
      `--recipient=${recipient}`,
      `--endpoints=${relay.endpoint}`,
      '--keepalive-timeout=60s',
    ];
    const { child, done } = startBinary('etcdkit', ['backup', 'run', ...argv, ...PATIENT_FLAGS], {
      environment: { TMPDIR, HOME },
    });
    await until('the download has begun', () => readdirSync(TMPDIR).length > 0);
    child.kill('SIGHUP');
    expect((await done).exitCode).toBe('SIGHUP');
    expect([...readdirSync(TMPDIR), ...readdirSync(`${HOME}/backups`)]).toEqual([]);
  });

  it.skipIf(!hasTmux)('lets a command end in order although its terminal is gone', async () => {
    const directory = await tempDir();
    const follow = `${process.execPath} ${binaryPath('etcdkit')} backup follow --to=backups --endpoints=${cluster.endpoint} ${PATIENT_FLAGS.join(' ')}`;
    const script = `${follow} & trap "kill -HUP $!" HUP; wait; wait $!; echo $? > status`;
    const tmux = await Tmux.start(script, { directory, environment: { HOME: directory } });
    await tmux.until(/revision/).finally(() => tmux.stop());
    await expect.poll(() => readFile(`${directory}/status`, 'utf8')).toBe('0\n');
  });

  it.each(['nohup "$@"', `nohup bash -c '"$@"; exit $?' - "$@"`, 'env nohup "$@" 0>/dev/null'])(
    'ends neither the command nor its program under %s',
    async (line) => {
      const cwd = await tempDir();
      const job = ['sh', '-c', 'kill -HUP $PPID $$; echo survived'];
      const argv = [
        binaryPath('etcdkit'),
        'lock',
        'a',
        `--endpoints=${cluster.endpoint}`,
        ...PATIENT_FLAGS,
        '--',
        ...job,
      ];
      const { stdout } = await execa(
        'bash',
        ['-c', `${line}; exit $?`, '-', process.execPath, ...argv],
        { cwd },
      );
      expect(stdout).toBe('survived');
    },
  );
});

describe.skipIf(process.getuid?.() !== 0)('what root writes', () => {
  const ofRoot = (directory: string): string[] =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(
      (name) => lstatSync(join(directory, name)).uid === 0,
    );

  it("into or below another user's data directory belongs to that user", async () => {
    const rows = ROWS.filter(({ writes }) => /^OUT\/(data|etcd)$/.test(writes?.path ?? ''));
    expect(rows.length).toBeGreaterThan(2);
    for (const row of rows) {
      for (const exists of [true, false]) {
        const top = await tempDir();
        const OUT = exists ? top : join(top, 'new');
        const directory = `${row.writes?.path.replace('OUT', OUT)}`;
        if (exists) await mkdir(directory);
        await chown(exists ? directory : top, OTHER_USER, OTHER_USER);
        const wal = row.command === 'backup restore' ? [`--wal-dir=${OUT}/logs/wal`] : [];
        const { exitCode, stderr } = await runRow(row, { OUT }, wal);
        expect.soft([exitCode, ofRoot(top)], `${row.command}: ${stderr}`).toEqual([0, []]);
      }
    }
  });

  it("stays root's in a new directory below that of the user of sudo", async () => {
    const home = await tempDir();
    await chown(home, OTHER_USER, OTHER_USER);
    vi.stubEnv('SUDO_UID', String(OTHER_USER));
    onTestFinished(() => void vi.unstubAllEnvs());
    await output('backup restore', `${inputs.path}/backups`, `--data-dir=${home}/data`);
    expect(ofRoot(home)).toContain('data/member');
  });

  it('while it reads a data directory is not left there', async () => {
    const IN = await tempDir();
    await cp(inputs.path, IN, { recursive: true });
    await execa('chown', ['-R', String(OTHER_USER), IN]);
    for (const row of ROWS.filter(
      ({ peer, line }) => peer === 'files' && line.includes('IN/data'),
    )) {
      if (!/^wal (follow|replay)/.test(row.command)) await runRow(row, { IN });
      expect(ofRoot(`${IN}/data`), row.command).toEqual([]);
    }
  });
});
