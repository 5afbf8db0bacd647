import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { readdir, symlink } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import type { TestEtcd } from '../../src/testing.js';
import { binaryPath, type Program } from '../support/binary.js';
import { InteractiveShell } from '../support/interactive-shell.js';
import { listenOnLoopback } from '../support/loopback.js';
import { runBinary } from '../support/run-binary.js';
import { startEtcd } from '../support/start-etcd.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

/**
 * Keys that a shell would expand or execute unless they are quoted. Each has a different first
 * letter.
 */
const KEYS = [
  'a with  spaces ',
  "b'quotes'",
  'c"double"',
  'd$(touch executed)$HOME',
  'e`touch executed`',
  'f\nnew\nlines\n',
  'g\ttab\x01\x1b[31mred\x7f',
  'h;touch executed&',
  'i!!history!',
  'j\\back\\slash\\',
  'k:colon:x',
  'l=equals=x',
  'm*?[a-z]{x,y}',
  'n~#>executed',
  'oüñ\u202e☃',
  Buffer.from('p\xff\xfex\x80', 'latin1'),
].map((key) => Buffer.from(key));

let etcd: TestEtcd;
let client: Client;
/** A server that is empty between the tests. */
let second: TestEtcd;
let other: Client;
let directory: TempDir;

const environment = () => ({
  PATH: `${directory.path}:${process.env.PATH}`,
  HOME: directory.path,
  LANG: 'C.UTF-8',
  ETCDCTL_ENDPOINTS: etcd.endpoint,
});

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  second = await startEtcd();
  other = new Client({ endpoints: [second.endpoint] });
  const paths = ['/app/one', '/app/two', '/app/sub dir/x', '/app/sub dir/y'];
  for (const key of [...KEYS, ...paths.map((path) => Buffer.from(path))]) {
    await client.kv.put({ key });
  }
  directory = await makeTempDir();
  await symlink(binaryPath('etcdctl'), join(directory.path, 'etcdctl'));
});

afterAll(async () => {
  client.close();
  other.close();
  await Promise.all([etcd.stop(), second.stop()]);
  await directory.remove();
});

/** If a shell is not installed, its tests are skipped, except in CI. */
const SHELLS = (['bash', 'zsh'] as const).filter(
  (name) => process.env.ETCDKIT_REQUIRE_PROGRAMS || spawnSync(name, ['--version']).status === 0,
);

// Completion waits only a second for the server, so on a busy machine it may offer nothing.
// `expect.poll` tries again.

describe.each(SHELLS)('in %s', (name) => {
  let shell: InteractiveShell;

  beforeAll(async () => {
    shell = await InteractiveShell.start(name, directory.path, environment());
    await shell.run(`source <(etcdctl completion ${name})`);
  });
  afterAll(() => shell.stop());

  const completed = async (line: string) => (await shell.completed(line)).toString();

  it('Tab completes commands, flags and their values', async () => {
    const complete = completed;
    expect(await complete('etcdctl comple')).toBe('completion');
    expect(await complete('etcdctl endpoint hea')).toBe('health');
    expect(await complete('etcdctl get --print')).toBe('--print-value-only');
    expect(await complete('etcdctl get k --write-out=pro')).toBe('--write-out=protobuf');
    expect(await complete('etcdctl get k --order D')).toBe('DESCEND');
    expect(await complete('etcdctl completion pow')).toBe('powershell');
  });

  it.each(KEYS.map((key) => [key]))('Tab completes the key %j', async (key) => {
    const first = key.toString('latin1', 0, 1);
    await expect.poll(() => shell.completed(`etcdctl get ${first}`)).toEqual(key);
  });

  it.each(["'", '"', "$'"])('Tab completes keys after %s', async (quote) => {
    for (const key of KEYS.filter((each) => /^[bcfgij]/.test(each.toString('latin1')))) {
      const first = key.toString('latin1', 0, 1);
      await expect.poll(() => shell.completed(`etcdctl get ${quote}${first}`)).toEqual(key);
    }
  });

  it('Tab completes a key up to the next slash', async () => {
    await expect.poll(() => completed('etcdctl get /ap')).toBe('/app/');
    await expect.poll(() => completed('etcdctl get /app/o')).toBe('/app/one');
    await expect.poll(() => completed('etcdctl get /app/s')).toBe('/app/sub dir/');
  });

  it('Tab completes the id of a member', async () => {
    const { members } = await client.cluster.memberList();
    const id = members[0]?.ID.toString(16) ?? '';
    await expect.poll(() => completed('etcdctl member remove ')).toBe(id);
  });

  it('Tab completes file names', async () => {
    expect((await shell.completed('etcdctl snapshot status etc')).toString()).toBe('etcdctl');
    expect((await shell.completed('etcdctl get --cacert=etc')).toString()).toBe('--cacert=etcdctl');
  });

  it('Tab executes nothing on the command line', async () => {
    // None of these lines has a closed `$(...)` or backtick pair directly before the cursor,
    // because zsh itself would execute that command on Tab.
    await shell.pressTab("etcdctl get '$(touch executed)' \"`touch executed");
    await shell.pressTab('etcdctl get \\$(touch executed');
    await shell.pressTab('etcdctl get `touch executed` "$(touch executed)" ');
    expect(await readdir(directory.path)).not.toContain('executed');
  });

  describe('with another server', () => {
    const use = (endpoint: string) => shell.run(`export ETCDCTL_ENDPOINTS=${endpoint}`);
    afterEach(() => other.kv.deleteRange({ key: Buffer.of(0), rangeEnd: Buffer.of(0) }));

    it('Tab completes a key that starts with a special character of the shell', async () => {
      await use(second.endpoint);
      for (const text of ['=ls', '~root', '#x', '!!', '$(touch executed)', '*', '\n', "'", '{']) {
        const key = Buffer.from(text);
        await other.kv.put({ key });
        await expect.poll(() => shell.completed('etcdctl get ')).toEqual(key);
        await other.kv.deleteRange({ key });
      }
    });

    it('Tab offers a key that looks like a flag only after --', async () => {
      await use(second.endpoint);
      const key = Buffer.from('--endpoints=elsewhere');
      await other.kv.put({ key });
      expect((await shell.completed('etcdctl get ')).toString()).toBe('get');
      await expect.poll(() => shell.completed('etcdctl get -- ')).toEqual(key);
    });

    it('Tab completes only the common prefix of all keys, even if there are many keys', async () => {
      await use(second.endpoint);
      const names = Array.from({ length: 250 }, (_, at) => `many-a${at + 100}`);
      for (const name of [...names, 'many-b']) await other.kv.put({ key: Buffer.from(name) });
      await expect.poll(() => completed('etcdctl get m')).toBe('many-');
    });

    it.each([
      ['refuses', (socket: Socket) => socket.destroy()],
      ['does not answer', (socket: Socket) => socket.resume()],
    ])('Tab does nothing if the server %s', async (_title, onConnection) => {
      let connections = 0;
      const server = createServer((socket) => {
        connections++;
        socket.on('error', () => undefined);
        onConnection(socket);
      });
      await use(`127.0.0.1:${await listenOnLoopback(server)}`);
      onTestFinished(() => void server.close());
      expect(await shell.pressTab('etcdctl get a')).not.toMatch(/error|warn/i);
      expect((await shell.completed('etcdctl get a')).toString()).toBe('a');
      expect(connections).toBeGreaterThan(1);
    });
  });
});

describe('the hidden command __complete', () => {
  const complete = async (program: Program, ...words: string[]) => {
    const environment = { ETCDCTL_ENDPOINTS: etcd.endpoint };
    return (await runBinary(program, words, { environment })).stdout.toString();
  };

  it('prints only keys that the cobra completion scripts can insert without quotes', async () => {
    await expect
      .poll(() => complete('etcdctl', '__complete', 'get', ''))
      .toBe('/app/\nk:colon:x\nl=equals=x\n:6\n');
  });

  it('offers users, roles and leases', async () => {
    await client.auth.userAdd({ name: 'alice', password: 'secret' });
    await client.auth.roleAdd('app');
    await client.lease.grant({ TTL: 600, ID: 0x4d2n });
    await expect
      .poll(() => complete('etcdctl', '__complete', 'user', 'get', 'a'))
      .toBe('alice\n:4\n');
    await expect
      .poll(() => complete('etcdctl', '__complete', 'user', 'grant-role', 'alice', ''))
      .toBe('app\n:4\n');
    await expect
      .poll(() => complete('etcdctl', '__complete', 'lease', 'revoke', ''))
      .toBe('00000000000004d2\n:4\n');
  });

  it('offers nothing if a login needs a password that is not given', async () => {
    const guarded = await startEtcd();
    onTestFinished(() => guarded.stop());
    const root = new Client({ endpoints: [guarded.endpoint] });
    onTestFinished(() => root.close());
    await root.kv.put({ key: Buffer.from('key') });
    await root.auth.userAdd({ name: 'root', password: 'secret' });
    await root.auth.roleAdd('root');
    await root.auth.userGrantRole('root', 'root');
    await root.auth.enable();
    const keysFor = async (user: string) => {
      const words = ['__complete', 'get', `--user=${user}`, 'k'];
      const environment = { ETCDCTL_ENDPOINTS: guarded.endpoint };
      return (await runBinary('etcdctl', words, { environment })).stdout.toString();
    };
    await expect.poll(() => keysFor('root:secret')).toBe('key\n:4\n');
    expect(await keysFor('root')).toBe(':4\n');
  });

  it('prints descriptions, and __completeNoDesc prints none', async () => {
    expect(await complete('etcdctl', '__complete', 'lease', 'g')).toBe(
      'grant\tGrants a lease with a TTL in seconds\n:4\n',
    );
    expect(await complete('etcdctl', '__completeNoDesc', 'lease', 'g')).toBe('grant\n:4\n');
  });

  it('knows the commands and flags of all programs', async () => {
    expect(await complete('etcdkit', '__completeNoDesc', 'serve', '--data')).toBe(
      '--data-dir\n:4\n',
    );
    expect(await complete('etcdutl', '__completeNoDesc', 'snapshot', 's')).toBe('status\n:4\n');
    expect(await complete('etcd-dump-db', '__completeNoDesc', 'l')).toBe('list-bucket\n:4\n');
    expect(await complete('etcd-dump-logs', '__completeNoDesc', '-start-i')).toBe(
      '-start-index\n:4\n',
    );
  });

  it('leaves the completion of file names to the shell', async () => {
    expect(await complete('etcd-dump-logs', '__complete', '')).toBe(':0\n');
    expect(await complete('etcdutl', '__complete', 'hashkv', '')).toBe(':0\n');
  });

  it.each(['etcdkit', 'etcdctl', 'etcdutl', 'etcd-dump-db', 'etcd-dump-logs'] as const)(
    'is used by the script of %s',
    async (program) => {
      expect(await complete(program, 'completion', 'powershell')).toContain(
        '$program __complete @words',
      );
      expect(await complete(program, 'completion', '--no-descriptions', 'fish')).toContain(
        '__completeNoDesc',
      );
    },
  );
});

describe.skipIf(spawnSync('fish', ['--version']).status !== 0)('in fish', () => {
  it.each([
    ['etcdctl comple', 'completion\tPrints a script for tab completion in a shell\n'],
    ['etcdctl get /ap', '/app/one\n/app/two\n'],
    ['etcdctl get k --write-out=pro', '--write-out=protobuf\n'],
    ['etcdctl get "$(touch executed)" --print-v', expect.stringMatching(/^--print-value-only\t/)],
  ])('Tab completes %s', async (line, expected) => {
    const script = 'etcdctl completion fish | source; complete --do-complete $argv[1]';
    const options = { cwd: directory.path, env: environment(), stripFinalNewline: false };
    const offered = async () =>
      (await execa('fish', ['--no-config', '-c', script, line], options)).stdout;
    await expect.poll(offered).toEqual(expected);
    expect(readdirSync(directory.path)).not.toContain('executed');
  });
});
