import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { type EtcdProcess, logLines, spawnEtcd } from '../support/etcd-process.js';
import { fixturePath } from '../support/fixtures.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

/** A command line, and what release 49d086c7 printed for it. */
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

const ARCHIVE = fixturePath('etcdkit-49d086c7.tar.gz');
const { routes } = JSON.parse(readFileSync(fixturePath('etcdkit-49d086c7.json'), 'utf8'));
/** `backups` has the state of the full backups, and the states after each of two rounds of changes. */
const answers: { backups: State[]; outputs: Output[] } = JSON.parse(
  execFileSync('tar', ['-xzOf', ARCHIVE, './answers.json'], { encoding: 'utf8' }),
);

let directory: TempDir;
beforeAll(async () => {
  directory = await makeTempDir();
  execFileSync('tar', ['-xzf', ARCHIVE, '-C', directory.path]);
});
afterAll(() => directory.remove());

/** Starts the program in the directory with the recorded files. */
function etcdkit(argv: readonly string[], endpoint?: string, input = '') {
  return execa(process.execPath, [binaryPath('etcdkit'), ...argv], {
    cwd: directory.path,
    env: {
      PATH: process.env.PATH,
      XDG_STATE_HOME: directory.path,
      ETCDCTL_ENDPOINTS: endpoint,
      // Busy machines are slow.
      ETCDCTL_DIAL_TIMEOUT: '30s',
      ETCDCTL_COMMAND_TIMEOUT: '30s',
    },
    extendEnv: false,
    reject: false,
    input,
  });
}

async function succeeds(argv: readonly string[], endpoint?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await etcdkit(argv, endpoint);
  expect(exitCode, stderr).toBe(0);
  return stdout;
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

/** Returns the fields in the output of a command: one indented document, or one on each line. */
function printedFields(text: string): Set<string> {
  const documents = text.trim().split(/\n(?=[[{])/);
  return new Set(documents.flatMap((document) => fieldsOf(JSON.parse(document))));
}

describe.each([
  { store: 'plain', key: [] },
  { store: 'recipient', key: ['--identity=identity.txt'] },
  { store: 'passphrase', key: ['--passphrase-file=passphrase.txt'] },
])('the backup $store of release 49d086c7', ({ store, key }) => {
  const [full, middle, last] = answers.backups as [State, State, State];

  it('is listed, and passes the checks with its stored changes', async () => {
    const [manifest = ''] = (await succeeds(['backup', 'list', store, '-w', 'json'])).split('\n');
    expect(JSON.parse(manifest)).toMatchObject({ revision: full.revision, keys: full.kvs.length });
    const checks = await succeeds(['backup', 'verify', store, ...key, '-w', 'json']);
    expect(checks.split('\n')).toHaveLength(2);
  });

  it.each([
    { state: middle, flags: [`--to-revision=${middle.revision}`] },
    { state: last, flags: [] },
  ])('restores revision $state.revision', async ({ state, flags }) => {
    const restored = join(directory.path, `${store}-${state.revision}`);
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
describe('with a server on the data directory of release 49d086c7', () => {
  let server: EtcdProcess;
  let log = '';
  beforeAll(async () => {
    const served = join(directory.path, 'served');
    cpSync(join(directory.path, 'data'), served, { recursive: true });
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
    for (const path of Object.keys(routes[port])) {
      const response = await fetch(`http://${address}${path}`);
      await response.arrayBuffer();
      statuses[path] = response.status;
    }
    expect(statuses).toEqual(routes[port]);
  });

  const lines = answers.outputs.map((output): [string, Output] => [output.argv.join(' '), output]);
  it.each(lines)('%s prints the same fields', async (_line, recorded) => {
    const argv = recorded.argv.map((word) => word.replace('ENDPOINT', server.endpoint));
    const running = etcdkit(argv, server.endpoint, recorded.stdin);
    onTestFinished(() => void running.kill('SIGKILL'));
    if (recorded.isStopped) {
      running.stdout?.on('data', (chunk) => chunk.includes('\n') && running.kill('SIGKILL'));
    }
    const { stdout, stderr, exitCode } = await running;
    expect(exitCode ?? null, stderr).toBe(recorded.exitCode);
    const fields = printedFields(recorded.isStopped ? (stdout.split('\n')[0] ?? '') : stdout);
    const missing = [...printedFields(recorded.stdout)].filter((field) => !fields.has(field));
    expect(missing, stdout).toEqual([]);
  });
});
