import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import {
  type EtcdProcess,
  logLines,
  spawnEtcd,
  startEtcdProcess,
} from '../support/etcd-process.js';
import { mayRunInWorker } from '../support/fewer-processes.js';
import { fixturePath, RECORDED_RELEASES } from '../support/fixtures.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { type CommandOptions, runLine } from '../support/run-command.js';
import { outermost } from '../support/scale.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

/** A command line, and what an earlier release printed for it. */
interface Output {
  readonly argv: readonly string[];
  readonly stdin: string;
  /** Whether the command runs until it is stopped. Then only its first line was recorded. */
  readonly isStopped: boolean;
  readonly exitCode: number | null;
  readonly stdout: string;
}

/** All keys at a revision, as `get -w json` prints them. */
interface State {
  readonly revision: number;
  readonly kvs: readonly unknown[];
}

interface Answers {
  /** The state of the full backups, and the states after each of two rounds of changes. */
  readonly backups: readonly State[];
  readonly outputs: readonly Output[];
  /** The keys of the following cluster, and the commands that went on with the move. */
  readonly moved: State;
  readonly moves: readonly Output[];
  /** Since e78380e0: commands that only read stored files. */
  readonly reads: readonly Output[];
}

/** Returns the path and type of each value, such as `.kvs[].key string`. */
function fieldsOf(value: unknown, path = ''): string[] {
  if (value === null) return [];
  if (Array.isArray(value)) return value.flatMap((element) => fieldsOf(element, `${path}[]`));
  if (typeof value !== 'object') return [`${path} ${typeof value}`];
  return Object.entries(value).flatMap(([name, field]) => [
    `${path}.${name}`,
    ...fieldsOf(field, `${path}.${name}`),
  ]);
}

/** Parses the output of a command: one indented document, or one on each line. */
function documentsOf(text: string): unknown[] {
  return text
    .trim()
    .split(/\n(?=[[{])/)
    .map((document) => JSON.parse(document));
}

function printedFields(text: string): Set<string> {
  return new Set(documentsOf(text).flatMap((document) => fieldsOf(document)));
}

const titled = (outputs: readonly Output[]) =>
  outputs.map((output): [string, Output] => [output.argv.join(' '), output]);

/** Runs a command line inside the worker. Like execa, it drops the last line break of the output. */
async function runInDirectory(directory: string, argv: readonly string[], options: CommandOptions) {
  const previous = process.cwd();
  process.chdir(directory);
  try {
    const { stdout, stderr, exitCode } = await runLine('etcdkit', argv, options);
    return { stdout: `${stdout}`.replace(/\n$/, ''), stderr: `${stderr}`, exitCode };
  } finally {
    process.chdir(previous);
  }
}

/** Returns a recorded command line after the upgrade steps that the changelog has for it. */
function upgraded(recorded: readonly string[]): readonly string[] {
  const argv = recorded.map((word) =>
    word.replace(/^--at=/, '--rev=').replace(/^--into=/, '--to='),
  );
  const line = argv.join(' ');
  // These plans have keys in conflict.
  if (/^(undelete|backup restore) .*--dry-run/.test(line)) return [...argv, '--keep-existing'];
  // The copy is then replayed into the original, so it must be another cluster.
  if (line.startsWith('backup restore plain --data-dir=restored'))
    return [...argv, '--initial-cluster=default=http://localhost:2380'];
  // The last write of the recorded member is only in its WAL.
  if (line.startsWith('data du data ')) return argv.with(2, 'data/member/snap/db.lmdb');
  return argv;
}

/** Unpacks the files of a release for the tests of the current suite. */
function useRelease(name: string) {
  const archive = fixturePath(`etcdkit-${name}.tar.gz`);
  const answers: Answers = JSON.parse(
    execFileSync('tar', ['-xzOf', archive, './answers.json'], { encoding: 'utf8' }),
  );
  let directory: TempDir;
  beforeAll(async () => {
    directory = await makeTempDir();
    execFileSync('tar', ['-xzf', archive, '-C', directory.path]);
  });
  afterAll(() => directory.remove());
  const kills: (() => void)[] = [];
  afterEach(() => {
    for (const kill of kills.splice(0)) kill();
  });

  /**
   * Runs a command line in the directory with the recorded files.
   * @param isStopped kills the command after its first line
   */
  function etcdkit(argv: readonly string[], endpoint?: string, stdin = '', isStopped = false) {
    const environment = {
      PATH: process.env.PATH ?? '',
      XDG_STATE_HOME: directory.path,
      XDG_CONFIG_HOME: join(directory.path, 'config'),
      ...(endpoint && { ETCDCTL_ENDPOINTS: endpoint }),
      ETCDCTL_DIAL_TIMEOUT: `${PATIENCE_MILLIS}ms`,
      ETCDCTL_COMMAND_TIMEOUT: `${PATIENCE_MILLIS}ms`,
    };
    if (!isStopped && mayRunInWorker(`${expect.getState().currentTestName}`)) {
      return runInDirectory(directory.path, argv, { environment, stdin });
    }
    const running = execa(process.execPath, [binaryPath('etcdkit'), ...argv], {
      cwd: directory.path,
      env: environment,
      extendEnv: false,
      reject: false,
      input: stdin,
    });
    kills.push(() => running.kill('SIGKILL'));
    if (isStopped) {
      running.stdout?.on('data', (chunk) => chunk.includes('\n') && running.kill('SIGKILL'));
    }
    return running;
  }

  async function succeeds(argv: readonly string[], endpoint?: string): Promise<string> {
    const { exitCode, stdout, stderr } = await etcdkit(argv, endpoint);
    expect(exitCode, stderr).toBe(0);
    return stdout;
  }

  /** Returns the output. */
  async function expectSameFields(recorded: Output, endpoint?: string): Promise<string> {
    const { stdin, isStopped } = recorded;
    const argv = upgraded(recorded.argv);
    const { stdout, stderr, exitCode } = await etcdkit(argv, endpoint, stdin, isStopped);
    // A command that prints one line may end by itself before the kill, here or when it was recorded.
    expect(recorded.isStopped ? [null, 0] : [recorded.exitCode], stderr).toContain(
      exitCode ?? null,
    );
    const fields = printedFields(recorded.isStopped ? (stdout.split('\n')[0] ?? '') : stdout);
    const missing = [...printedFields(recorded.stdout)].filter((field) => !fields.has(field));
    expect(missing, stdout).toEqual([]);
    return stdout;
  }

  const path = (file: string): string => join(directory.path, file);
  return { answers, path, succeeds, expectSameFields };
}

describe.each(outermost(RECORDED_RELEASES))('release %s:', (name) => {
  const { answers, path, succeeds, expectSameFields } = useRelease(name);
  const { routes } = JSON.parse(readFileSync(fixturePath(`etcdkit-${name}.json`), 'utf8'));

  describe.each([
    { store: 'plain', key: [] },
    { store: 'recipient', key: ['--identity=identity.txt'] },
    { store: 'passphrase', key: ['--passphrase-file=passphrase.txt'] },
  ])('the backup $store', ({ store, key }) => {
    const [full, middle, last] = answers.backups as [State, State, State];

    it('is listed, and passes the checks with its stored changes', async () => {
      const [manifest = ''] = (await succeeds(['backup', 'list', store, '-w', 'json'])).split('\n');
      expect(JSON.parse(manifest)).toMatchObject({
        revision: full.revision,
        keys: full.kvs.length,
      });
      const checks = await succeeds(['backup', 'verify', store, ...key, '-w', 'json']);
      expect(checks.split('\n')).toHaveLength(2);
    });

    it.each([
      { state: middle, flags: [`--rev=${middle.revision}`] },
      { state: last, flags: [] },
    ])('restores revision $state.revision', async ({ state, flags }) => {
      const restored = path(`${store}-${state.revision}`);
      await succeeds(['backup', 'restore', store, ...key, ...flags, `--data-dir=${restored}`]);
      const etcd = await startEtcd({ storage: { directory: restored } });
      onTestFinished(() => etcd.stop());
      const keysAt = async (revision: number): Promise<State> => {
        const argv = ['get', '', '--from-key', `--rev=${revision}`, '-w', 'json'];
        const { header, kvs } = JSON.parse(await succeeds(argv, etcd.endpoint));
        return { revision: header.revision, kvs };
      };
      expect(await keysAt(0)).toEqual(state);
      expect((await keysAt(full.revision)).kvs).toEqual(full.kvs);
    });
  });

  // The commands change the server's data, so these tests depend on their order.
  describe('with a server on the data directory', () => {
    let server: EtcdProcess;
    let log = '';
    beforeAll(async () => {
      const served = path('served');
      cpSync(path('data'), served, { recursive: true });
      server = spawnEtcd(served, ['--name=m', '--enable-pprof']);
      server.child.stderr.on('data', (chunk) => {
        log += chunk;
      });
      expect(await server.ready, log).toBe('serving');
      await succeeds(['auth', 'disable', '--user=root:rootpw'], server.endpoint);
    });
    afterAll(() => server.kill('SIGKILL'));

    it.each(['client', 'peer'])('the %s port has the same HTTP routes', async (port) => {
      const address = logLines(log.slice(0, log.lastIndexOf('\n'))).find(
        ({ msg }) => msg === `listening for ${port} traffic`,
      )?.address;
      const statuses: Record<string, number> = {};
      for (const route of Object.keys(routes[port])) {
        const response = await fetch(`http://${address}${route}`);
        await response.arrayBuffer();
        statuses[route] = response.status;
      }
      expect(statuses).toEqual(routes[port]);
    });

    it.each(titled(answers.outputs))('%s prints the same fields', async (_line, recorded) => {
      const argv = recorded.argv.map((word) => word.replace('ENDPOINT', server.endpoint));
      await expectSameFields({ ...recorded, argv }, server.endpoint);
    });
  });
});

describe.each(['4cc9200d', 'e78380e0'])('release %s:', (release) => {
  const { answers, path, succeeds, expectSameFields } = useRelease(release);

  async function serve(directory: string, ...flags: string[]): Promise<EtcdProcess> {
    const server = await startEtcdProcess(path(directory), ['--name=m', ...flags]);
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    return server;
  }

  it('its following cluster goes on and is promoted, and its mirror resumes', async () => {
    const SOURCE = await serve('source');
    const follow = [`--follow=${SOURCE.endpoint}`, '--follow-prefix=/moved/'];
    const FOLLOWING = await serve('following', ...follow);
    const servers = { SOURCE, FOLLOWING, MIRRORED: await serve('mirrored') };
    const keysOf = async ({ endpoint }: EtcdProcess, ...flags: string[]) =>
      JSON.parse(await succeeds(['get', '/moved/', '--prefix', '-w=json', ...flags], endpoint)).kvs;
    expect(await keysOf(FOLLOWING, '--consistency=s')).toEqual(answers.moved.kvs);

    let copied: unknown;
    for (const recorded of answers.moves) {
      const argv = recorded.argv.map((word) =>
        word.replace(/SOURCE|FOLLOWING|MIRRORED/, (name) => Reflect.get(servers, name).endpoint),
      );
      const stdout = await expectSameFields({ ...recorded, argv });
      if (argv[0] === 'get') copied = JSON.parse(recorded.stdout).kvs;
      if (argv[0] !== 'make-mirror') continue;
      // Only the two changes since the checkpoint are written.
      const [progress, summary] = stdout
        .split('\n')
        .slice(-2)
        .map((line) => JSON.parse(line));
      expect(progress).toMatchObject({ progress: { written: 1, deleted: 1 } });
      expect(summary).toMatchObject({ summary: { equal: 6, missing: 0, extra: 0 } });
    }
    expect(await keysOf(FOLLOWING)).toEqual(copied);
    expect(await keysOf(SOURCE)).toBeUndefined();
    const lease = await succeeds(['lease', 'timetolive', '4d', '--keys'], FOLLOWING.endpoint);
    expect(lease).toContain('/moved/leased');
    // A new copy would have replaced the stored one.
    expect(existsSync(path('following/member/earlier-copy.db'))).toBe(false);
  });

  it('its file of limits is enforced', async () => {
    const { endpoint } = await serve('limited', `--limits-file=${path('limits.yaml')}`);
    for (const key of ['/limited/1', '/limited/2']) await succeeds(['put', key, 'v'], endpoint);
    await expect(succeeds(['get', '/limited/', '--prefix'], endpoint)).rejects.toThrow(
      'small-reads',
    );
  });
});

describe('the contexts, tags, marks, timelines, times and exports of release e78380e0:', () => {
  const { answers, succeeds } = useRelease('e78380e0');

  it.each(titled(answers.reads))('%s prints the same values', async (_line, { argv, stdout }) => {
    expect(documentsOf(await succeeds(argv))).toMatchObject(documentsOf(stdout));
  });
});
