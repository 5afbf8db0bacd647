import { spawnSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { findCommand } from '../../../src/cli/args/command-tree.js';
import { parseArguments } from '../../../src/cli/args/flag-set.js';
import { parseGoArguments } from '../../../src/cli/args/go-flag-set.js';
import { commandExamples } from '../../../src/cli/catalog/help.js';
import { declaredFlags, readManifest } from '../../../src/cli/catalog/manifest.js';
import { programTree } from '../../../src/cli/catalog/program-tree.js';
import { PROGRAMS, type ProgramName } from '../../../src/cli/catalog/programs.js';
import { serverFlags } from '../../../src/cli/program/completion/server-flags.js';
import { Client } from '../../../src/client/client.js';
import type { TestEtcd } from '../../../src/testing.js';
import { readDocument } from '../../docs/markdown.js';
import { runBinary } from '../../support/run-binary.js';
import { runCommand, runLine } from '../../support/run-command.js';
import { startEtcd } from '../../support/start-etcd.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';

const manifest = readManifest(new URL('../../../oclif.manifest.json', import.meta.url));
const commands = Object.values(manifest);

interface Example {
  readonly id: string;
  readonly program: ProgramName;
  readonly line: string;
}

const EXAMPLES: readonly Example[] = commands.flatMap((command) =>
  command.programs.flatMap((program) =>
    commandExamples(program, command).map((line) => ({ id: command.id, program, line })),
  ),
);

/** Commands whose examples succeed when they run in this order with the server and files below. */
const RUN = [
  ...['put', 'get', 'txn', 'compaction', 'del', 'lease:grant', 'lease:list', 'lease:timetolive'],
  ...['lease:revoke', 'role:add', 'role:grant-permission', 'role:get', 'role:list', 'user:list'],
  ...['user:get', 'user:grant-role', 'auth:can-i', 'user:revoke-role', 'user:delete'],
  ...['role:revoke-permission', 'role:delete', 'auth:status', 'alarm:list', 'alarm:disarm'],
  ...['member:list', 'endpoint:health', 'endpoint:status', 'endpoint:hashkv', 'snapshot:save'],
  ...['snapshot:status', 'snapshot:restore', 'hashkv', 'db:verify', 'data:du', 'dump-logs'],
  ...['dump-db:hash', 'dump-db:list-bucket', 'dump-db:iterate-bucket', 'dump-db:scan-keys'],
  ...['wal:verify', 'verify', 'export', 'migrate', 'options', 'version'],
];

let directory: TempDir;

beforeAll(async () => {
  directory = await makeTempDir();
  await mkdir(join(directory.path, '.config/fish/completions'), { recursive: true });
  await writeFile(join(directory.path, 'settings.json'), '{}');
});
afterAll(() => directory.remove());

/** Runs an example in bash, and returns the arguments and stdin of each call of the program. */
function calls({ program, line }: Example): { argv: string[]; stdin: string }[] {
  // Zero bytes separate stdin and the arguments, because no argument contains a zero byte.
  const record = `${program}() { local input; [[ -t 0 ]] || IFS= read -r -d '' -t 1 input; printf '%s\\0' "$input" "$#" "$@" >&3; }`;
  const { output } = spawnSync('bash', ['--norc', '-c', `${record}\n${line}`], {
    cwd: directory.path,
    env: { PATH: process.env.PATH, HOME: directory.path },
    stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
  });
  const words = String(output[3]).split('\0');
  const found: { argv: string[]; stdin: string }[] = [];
  while (words.length > 1) {
    const [stdin = '', count = ''] = words.splice(0, 2);
    found.push({ stdin, argv: words.splice(0, Number(count)) });
  }
  return found;
}

/** Returns the command that a command line names. Throws if its flags are wrong. */
async function parse(program: ProgramName, argv: readonly string[]): Promise<string | undefined> {
  const { node, argv: rest } = findCommand(programTree(program, manifest), argv);
  const { globalFlags, hasGoFlags } = PROGRAMS[program];
  const own = declaredFlags(manifest[node.id ?? '']?.flags ?? {});
  if (node.id === 'serve') parseGoArguments(await serverFlags(), rest);
  else if (hasGoFlags) parseGoArguments({ ...globalFlags, ...own }, rest);
  else parseArguments({ ...globalFlags, ...own }, rest);
  return node.id;
}

describe('the examples on the help pages', () => {
  it('exist for every command', () => {
    const without = commands.filter((command) => commandExamples('etcdkit', command).length === 0);
    expect(without.map(({ id }) => id)).toEqual([]);
  });

  it('are shown below the usage line', async () => {
    const { stdout } = await runBinary('etcdctl', ['put', '--help']);
    expect(stdout.toString()).toContain(
      '[flags]\n\nExamples:\n  etcdctl put greeting hello\n  etcdctl put greeting hello --lease ',
    );
    const dump = await runBinary('etcd-dump-db', ['hash', '--help']);
    expect(dump.stdout.toString()).toContain('\nExamples:\n  etcd-dump-db hash default.etcd\n');
    const failed = await runBinary('etcdctl', ['put', '--bogus']);
    expect(failed.stderr).not.toContain('Examples');
  });

  it.each(EXAMPLES)('can be parsed: $line', async (example) => {
    let last: string | undefined;
    for (const { argv } of calls(example)) last = await parse(example.program, argv);
    expect(last).toBe(example.id);
  });
});

/** Returns the words of each command line that a text quotes. */
function quotedCommands(text: string): string[][] {
  const lines = text.match(/(?<=`)etcdkit [^`]+/g) ?? [];
  const found = calls({ id: '', program: 'etcdkit', line: lines.join('\n') });
  // After a syntax error, the shell would leave out the remaining lines.
  expect(found).toHaveLength(lines.length);
  return found.map(({ argv }) => argv);
}

it.each(['faq', 'errors'])('the commands in reference/%s.md can be parsed', async (page) => {
  const quoted = quotedCommands(readDocument(`docs/reference/${page}.md`));
  expect(quoted).not.toEqual([]);
  for (const argv of quoted) expect(await parse('etcdkit', argv), argv.join(' ')).toBeDefined();
});

describe('with a server and its files', () => {
  let etcd: TestEtcd;
  let client: Client;
  const home = process.cwd();
  const key = Buffer.from('greeting');

  beforeAll(async () => {
    process.chdir(directory.path);
    const stopped = await startEtcd({ storage: { directory: 'default.etcd' } });
    const writer = new Client({ endpoints: [stopped.endpoint] });
    await writer.kv.put({ key });
    writer.close();
    await stopped.stop();
    etcd = await startEtcd();
    client = new Client({ endpoints: [etcd.endpoint] });
    await client.lease.grant({ TTL: 600, ID: 0x694d71ddacfda227n });
    await client.auth.userAdd({ name: 'alice', password: 'secret' });
    for (let revision = 0; revision < 1000; revision++) await client.kv.put({ key });
  });
  afterAll(async () => {
    process.chdir(home);
    client.close();
    await etcd.stop();
  });

  it("the FAQ's commands for keys and files succeed, and so does its merge", async () => {
    const other = await startEtcd();
    onTestFinished(() => other.stop());
    const environment = { ETCDCTL_ENDPOINTS: etcd.endpoint, ETCDCTL_COMMAND_TIMEOUT: '60s' };
    const succeeds = async (...argv: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await runLine('etcdkit', argv, { environment });
      expect(exitCode, `${argv.join(' ')}: ${stderr}`).toBe(0);
      return `${stdout}`;
    };
    await succeeds('put', '/app/color', 'green');
    for (const file of ['before.db', 'backup.db']) await succeeds('snapshot', 'save', file);
    const faq = readDocument('docs/reference/faq.md').replaceAll('DESTINATION', other.endpoint);
    for (const part of [/^## Keys.*^## Operation/ms, /merge two snapshots.*/]) {
      const quoted = quotedCommands(part.exec(faq)?.[0] ?? '');
      expect(quoted).not.toEqual([]);
      for (const argv of quoted) await succeeds(...argv);
    }
    expect(await succeeds('get', '/app/color', `--from=${other.endpoint}`)).toContain('green');
  });

  it.each(RUN)('the examples of %s succeed', async (id) => {
    const file = new URL(`../../../src/commands/${id.replace(':', '/')}.ts`, import.meta.url);
    const { default: command } = await import(/* @vite-ignore */ file.href);
    const own = EXAMPLES.filter((example) => example.id === id && example.program === 'etcdkit');
    expect(own).not.toEqual([]);
    for (const example of own) {
      for (const { argv, stdin } of calls(example)) {
        const { argv: rest } = findCommand(programTree('etcdkit', manifest), argv);
        const hasServer = !rest.some((word) => word.includes('default.etcd'));
        const endpoints = hasServer ? [`--endpoints=${etcd.endpoint}`] : [];
        const { exitCode, stderr } = await runCommand(command, [...endpoints, ...rest], {
          stdin,
          program: 'etcdkit',
        });
        expect(exitCode, `${example.line}: ${stderr}`).toBe(0);
      }
    }
  });
});
