import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { runBinary } from '../../support/run-binary.js';
import { type Installation, install } from './installation.js';

let etcd: TestEtcd;
let installed: Installation;
/** A plugin with hooks and a plain oclif command. */
let hooked: string;

const HOOKS = `
  const note = (event) => async ({ id, Command, argv }) => {
    console.error(event, id ?? Command.id, ...argv);
    if (event === process.env.FAILING) throw new Error('not today');
  };
  for (const event of ['init', 'prerun', 'postrun', 'command_not_found']) exports[event] = note(event);`;
const PLAIN = `
  const { Command, Flags } = require('@oclif/core');
  module.exports = class extends Command {
    static summary = 'Greets';
    static flags = { name: Flags.string({ description: 'whom to greet' }) };
    async run() {
      const { flags } = await this.parse();
      if (flags.name === undefined) this.error('nobody to greet', { exit: 7 });
      this.log('hello ' + flags.name);
    }
  };`;

beforeAll(async () => {
  etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (const key of ['/app/b', '/app/c', '/app/a', '/other']) {
    await client.kv.put({ key: Buffer.from(key), value: Buffer.from('1') });
  }
  client.close();
  installed = await install();
  const events = ['init', 'prerun', 'postrun', 'command_not_found'];
  const hooks = Object.fromEntries(
    events.map((identifier) => [identifier, { target: './hooks.js', identifier }]),
  );
  const manifest = { name: 'hooked', version: '1.0.0', oclif: { commands: './commands', hooks } };
  hooked = dirname(installed.write('hooked/package.json', JSON.stringify(manifest)));
  installed.write('hooked/hooks.js', HOOKS);
  installed.write('hooked/commands/say/hello.js', PLAIN);
  installed.write('hooked/commands/version.js', PLAIN);
});
afterAll(async () => {
  await etcd.stop();
  await installed.remove();
});

describe('the example plugin', () => {
  const run = (argv: readonly string[], input?: string) =>
    installed.run(
      argv,
      { ETCDKIT_PLUGINS: installed.example, ETCDCTL_ENDPOINTS: etcd.endpoint },
      input,
    );

  it('adds a command that has the endpoints and the output formats', async () => {
    expect(await run(['recent', '/app/', '--limit', '2'])).toEqual({
      stdout: '/app/a\n1\n/app/c\n1\n',
      stderr: '',
      exitCode: 0,
    });
    const { stdout } = await run(['batch', '-w', 'jsonl'], 'recent --limit 1\n');
    expect(JSON.parse(stdout)).toMatchObject({ key: '/other', value: '1' });
  });

  it('appears in help pages and completion', async () => {
    expect((await run(['--help'])).stdout).toMatch(/recent +Gets the keys that changed last\n/);
    expect((await run(['recent', '-h'])).stdout).toContain('\n  etcdkit recent /app/ --limit 3\n');
    expect((await run(['__complete', 'recent', '--li'])).stdout).toMatch(/^--limit\t/);
  });

  it('works if it imports another installation of etcdkit', async () => {
    const environment = { ETCDKIT_PLUGINS: join(installed.modules, installed.example) };
    const other = (...argv: string[]) => runBinary('etcdctl', ['recent', ...argv], { environment });
    expect((await other('--help')).stdout.toString()).toContain('etcdctl recent [options]');
    expect((await other('--bogus')).stderr).toMatch(/^Error: unknown flag: --bogus\nUsage:/);
    expect((await other('-w', 'csv', '--endpoints', etcd.endpoint)).exitCode).toBe(4);
  });

  it('is the one in the documentation', () => {
    const read = (path: string): string => readFileSync(join(import.meta.dirname, path), 'utf8');
    const page = read('../../../docs/reference/plugins.md');
    expect(page).toContain(read('example-plugin/commands/recent.js'));
    expect(page).toContain(read('example-plugin/package.json'));
  });
});

describe('a plugin', () => {
  it('is not loaded from the current directory or from the directories of oclif', async () => {
    const oclif = { plugins: [{ name: 'hooked', type: 'link', root: hooked }] };
    const project = dirname(installed.write('package.json', JSON.stringify({ name: 'p', oclif })));
    const environment = { ETCDKIT_DATA_DIR: project, NODE_ENV: 'development' };
    const { stderr, exitCode } = await installed.run(['recent'], environment);
    expect([stderr.split('\n')[0], exitCode]).toEqual([
      'Error: unknown command "recent" for "etcdkit"',
      128,
    ]);
  });

  it.each([
    ['./hooked', 'give a package name or an absolute path'],
    ['hooked', 'no such package is installed beside etcdkit'],
    ['/no/such/plugin', 'this is not a directory with a package.json'],
  ])('named %s stops the command', async (name, reason) => {
    const { stdout, stderr, exitCode } = await installed.run(['version'], {
      ETCDKIT_PLUGINS: name,
    });
    expect([stdout, exitCode]).toEqual(['', 1]);
    expect(stderr).toContain(`Error: cannot load the plugin "${name}": ${reason}\n`);
  });

  it('has its hooks called, also for commands that have a shortcut', async () => {
    const environment = { ETCDKIT_PLUGINS: hooked, ETCDCTL_ENDPOINTS: etcd.endpoint };
    expect(await installed.run(['get', '/other'], environment)).toEqual({
      stdout: '/other\n1\n',
      stderr: 'init get /other\nprerun get /other\npostrun get /other\n',
      exitCode: 0,
    });
    expect(await installed.run(['lease', 'bogus', 'x'], environment)).toEqual({
      stdout: '',
      stderr: 'init lease:bogus x\ncommand_not_found lease:bogus x\n',
      exitCode: 0,
    });
    expect(await installed.run(['get', '/other'], { ...environment, FAILING: 'prerun' })).toEqual({
      stdout: '',
      stderr: 'init get /other\nprerun get /other\nError: not today\n',
      exitCode: 1,
    });
  });

  it('can add plain oclif commands, but cannot replace ours', async () => {
    const run = (...argv: string[]) => installed.run(argv, { ETCDKIT_PLUGINS: hooked });
    expect((await run('say', 'hello', '--name=you')).stdout).toBe('hello you\n');
    expect((await run('say', 'hello', '--help')).stdout).toMatch(/--name string +whom to greet/);
    const failed = await run('say', 'hello');
    expect(failed.stderr).toContain('Error: nobody to greet\n');
    expect(failed.exitCode).toBe(7);
    expect((await run('version')).stdout).toContain('etcdkit version: ');
  });
});
