import {
  chmodSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readManifest } from '../../../../src/cli/frame/catalog/manifest.js';
import { startEtcd, type TestEtcd } from '../../../../src/testing.js';
import { type Installation, install } from './installation.js';

let etcd: TestEtcd;
let installed: Installation;

beforeAll(async () => {
  etcd = await startEtcd();
  installed = await install();
});
afterAll(async () => {
  await etcd.stop();
  await installed.remove();
});

describe('the shortcut', () => {
  const LINES: readonly (readonly string[])[] = [
    ['put', 'a', 'grün'],
    ['put', '--ignore-value'],
    ['get', 'a', '-w', 'jsonl'],
    ['-w', 'table', 'get', 'a'],
    ['--key', 'get', 'version'],
    ['get', '--help'],
    ['get', '--bogus'],
    ['txn'],
    ['del', 'a', '--prev-kv'],
    ['endpoint', 'health', '--command-timeout=1x'],
    ['endpoint', 'health'],
  ];

  it('is tested here for every command that has it', () => {
    const commands = Object.values(
      readManifest(new URL('../../../../oclif.manifest.json', import.meta.url)),
    );
    const ids = commands.filter(({ hasShortcut }) => hasShortcut).map(({ id }) => id);
    expect(ids).toContain('get');
    const tested = LINES.map((line) => `${line.join(':')}:`);
    expect(ids.filter((id) => !tested.some((line) => line.startsWith(`${id}:`)))).toEqual([]);
  });

  it('gives the same results as oclif', async () => {
    const results = async (ETCDKIT_PLUGINS: string) => {
      const server = await startEtcd();
      const environment = { ETCDKIT_PLUGINS, ETCDCTL_ENDPOINTS: server.endpoint };
      try {
        const all = [];
        for (const line of LINES) {
          const result = await installed.run(line, environment, '\nput b 1\nget a\n\n\n');
          const stdout = result.stdout.replace(server.endpoint, '').replace(/took = .*/, '');
          all.push({ line, ...result, stdout });
        }
        return all;
      } finally {
        await server.stop();
      }
    };
    const [short, long] = await Promise.all([results(''), results(installed.example)]);
    expect(short.map(({ exitCode }) => exitCode)).toEqual([0, 128, 0, 4, 0, 0, 1, 0, 0, 1, 0]);
    expect(long).toEqual(short);
  });

  it('loads only the Node.js modules that a plain connection needs', async () => {
    const hook = "process.on('exit', () => console.error(process.moduleLoadList.join()))";
    const NODE_OPTIONS = `--require=${installed.write('list-modules.cjs', hook)}`;
    const { stderr } = await installed.run(['get', 'a', '--endpoints', etcd.endpoint], {
      NODE_OPTIONS,
    });
    const loaded = stderr.trim().split(',');
    expect(loaded).toContain('NativeModule net');
    for (const name of ['http', 'http2', 'tls', 'crypto', 'zlib', 'child_process']) {
      expect(loaded).not.toContain(`NativeModule ${name}`);
    }
  });
});

it('the server saves its compiled code once, and again if the disk has damaged it', async () => {
  const directory = join(installed.modules, 'etcdkit/dist/cli');
  const cachesAfterRun = async () => {
    expect((await installed.run(['serve', '--version'])).stdout).toContain('etcd Version');
    return readdirSync(directory)
      .filter((name) => /^server\.cjs\..*\.cache$/.test(name))
      .map((name) => join(directory, name))
      .map((path) => ({ path, inode: statSync(path).ino }));
  };
  const first = await cachesAfterRun();
  expect(first).toHaveLength(1);
  expect(await cachesAfterRun()).toEqual(first);
  const path = first[0]?.path ?? '';
  for (const share of [0, 0.3, 0.9]) {
    const { size, mtime, ino } = statSync(path);
    const at = Math.floor(share * size);
    writeFileSync(path, readFileSync(path).fill(0, at, at + 4096));
    utimesSync(path, mtime, mtime);
    expect((await cachesAfterRun()).map(({ inode }) => inode === ino)).toEqual([false]);
  }
});

it('a server leaves the compiled code of the commands usable', async () => {
  const name = `oclif-program.cjs.${process.version}-${process.arch}.cache`;
  const path = join(installed.modules, 'etcdkit/dist/cli', name);
  rmSync(path, { force: true });
  await installed.run(['version']);
  await installed.run(['serve', '--version']);
  const { ino } = statSync(path);
  await installed.run(['version']);
  expect(statSync(path).ino).toBe(ino);
});

it('a stack trace under --debug names source files', async () => {
  const { stderr } = await installed.run(['wal', 'verify', 'missing.etcd', '--debug']);
  expect(stderr).toMatch(/src.commands.wal.verify\.ts:\d+/);
});

it('a user who is not in /etc/passwd can run commands', async () => {
  const hook =
    "const os = require('node:os'); os.userInfo = os.homedir = () => { throw new Error('ENOENT') }";
  const NODE_OPTIONS = `--require=${installed.write('no-user.cjs', hook)}`;
  expect(await installed.run(['version'], { NODE_OPTIONS })).toMatchObject({
    exitCode: 0,
    stderr: '',
  });
});

it('the program starts if its directory cannot be written', async () => {
  const directory = join(installed.modules, 'etcdkit/dist/cli');
  for (const name of readdirSync(directory)) {
    if (name.endsWith('.cache')) rmSync(join(directory, name));
  }
  chmodSync(directory, 0o555);
  try {
    expect((await installed.run(['version'])).stdout).toContain('etcdkit version: ');
  } finally {
    chmodSync(directory, 0o755);
  }
});

it('the program does not run without oclif, not even from its compiled code', async () => {
  expect((await installed.run(['version'])).exitCode).toBe(0);
  rmSync(join(installed.modules, '@oclif'), { recursive: true });
  const { exitCode, stderr } = await installed.run(['version']);
  expect(exitCode).toBe(1);
  expect(stderr).toContain("Cannot find module '@oclif/core");
});
