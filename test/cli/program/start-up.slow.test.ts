import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { readManifest } from '../../../src/cli/catalog/manifest.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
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
      readManifest(new URL('../../../oclif.manifest.json', import.meta.url)),
    );
    const ids = commands.filter(({ hasShortcut }) => hasShortcut).map(({ id }) => id);
    expect(ids).toContain('get');
    const tested = LINES.map((line) => `${line.join(':')}:`);
    expect(ids.filter((id) => !tested.some((line) => line.startsWith(`${id}:`)))).toEqual([]);
  });

  it('gives the same results as oclif', async () => {
    const results = async (ETCDKIT_PLUGINS: string) => {
      const server = await startEtcd();
      const environment = {
        ETCDKIT_PLUGINS,
        ETCDCTL_ENDPOINTS: server.endpoint,
        ETCDCTL_DIAL_TIMEOUT: '60s',
      };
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
    expect(short.map(({ exitCode }) => exitCode)).toEqual([0, 128, 0, 4, 0, 0, 128, 0, 0, 128, 0]);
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
    for (const name of ['http', 'http2', 'tls', 'crypto', 'child_process']) {
      expect(loaded).not.toContain(`NativeModule ${name}`);
    }
  });
});

const TUNED = 77;

/** Ends a command with the exit code {@link TUNED} as soon as it sizes V8's heap. */
async function runUntilTuned(line: string) {
  const hook = `
    const v8 = require('node:v8'), set = v8.setFlagsFromString;
    v8.setFlagsFromString = (flag) => {
      set(flag);
      if (flag.startsWith('--semi-space')) process.exit(${TUNED});
    };`;
  const argv = line.replaceAll('ETCD', etcd.endpoint).replace('DIR', await tempDir());
  return installed.run(argv.split(' '), {
    NODE_OPTIONS: `--require=${installed.write('until-tuned.cjs', hook)}`,
  });
}

describe('the heap', () => {
  const ACCESS = ['--endpoints=ETCD', ...PATIENT_FLAGS].join(' ');

  it.each([
    'gateway start --endpoints=ETCD --listen-addr=127.0.0.1:0',
    'grpc-proxy start --endpoints=ETCD --listen-addr=127.0.0.1:0',
    `backup follow --to=DIR ${ACCESS}`,
    `backup run --to=DIR ${ACCESS}`,
    `backup run --to=DIR --schedule=@daily ${ACCESS}`,
    `make-mirror ETCD --prefix=from/ --dest-prefix=to/ ${ACCESS}`,
    `ui ${ACCESS}`,
  ])('is tuned for %s', async (line) => {
    expect(await runUntilTuned(line)).toMatchObject({ exitCode: TUNED });
  });

  it.each([`make-mirror ETCD --prefix=from/ --dest-prefix=to/ --once ${ACCESS}`])(
    'is left alone by %s',
    async (line) => {
      expect(await runUntilTuned(line)).toMatchObject({ exitCode: 0 });
    },
  );

  it('of another program is left alone by a command that runs in it', async () => {
    const observe = vi.spyOn(PerformanceObserver.prototype, 'observe');
    onTestFinished(() => observe.mockRestore());
    const addresses = ['--endpoints=127.0.0.1:1', `--listen-addr=${etcd.endpoint}`];
    const { stderr } = await runLine('etcdkit', ['gateway', 'start', ...addresses]);
    expect(String(stderr)).toContain('address already in use');
    expect(observe).not.toHaveBeenCalled();
  });
});

describe('the compile cache', () => {
  function entries() {
    const directory = join(installed.modules, 'etcdkit/dist/compile-cache');
    return readdirSync(directory)
      .map((name) => join(directory, name))
      .map((path) => ({ path, savedMillis: statSync(path).mtimeMs }));
  }

  async function runEachPart(): Promise<void> {
    for (const argv of [
      ['get', 'a', '--endpoints', etcd.endpoint, ...PATIENT_FLAGS],
      ['version'],
      ['serve', '--version'],
    ]) {
      expect(await installed.run(argv)).toMatchObject({ exitCode: 0, stderr: '' });
    }
    const line = 'gateway start --endpoints=ETCD --listen-addr=127.0.0.1:0';
    expect(await runUntilTuned(line)).toMatchObject({ exitCode: TUNED });
  }

  it('is written once, although servers and long commands change the flags of V8', async () => {
    await runEachPart();
    const first = entries();
    expect(first).not.toEqual([]);
    await runEachPart();
    expect(entries()).toEqual(first);
  });

  it('only costs time if a block of each entry is zeroed', async () => {
    await runEachPart();
    for (const { path } of entries()) {
      const bytes = readFileSync(path);
      bytes
        .subarray(bytes.length >> 1)
        .subarray(0, 4096)
        .fill(0);
      writeFileSync(path, bytes);
    }
    await runEachPart();
  });
});

it('a command loads more code after an update has removed its files', async () => {
  const home = join(installed.modules, 'etcdkit');
  // Timers fire in order, so the program has read its files when this one does.
  const hook = "setImmediate(() => setTimeout(() => console.log('running'), 2500).unref())";
  const argv = [`--require=${installed.write('running.cjs', hook)}`, join(home, 'bin/etcdkit.js')];
  const batch = execa(process.execPath, [
    ...argv,
    'batch',
    '--endpoints',
    etcd.endpoint,
    ...PATIENT_FLAGS,
  ]);
  await Promise.race([batch, new Promise((resolve) => batch.stdout?.once('data', resolve))]);
  renameSync(join(home, 'dist'), join(home, 'replaced'));
  onTestFinished(() => renameSync(join(home, 'replaced'), join(home, 'dist')));
  batch.stdin?.end('member list -w table\n');
  expect((await batch).stdout).toContain('PEER ADDRS');
});

it('a stack trace under --debug names source files', async () => {
  const { stderr } = await installed.run(['wal', 'verify', 'missing.etcd', '--debug']);
  expect(stderr).toMatch(/src.commands.wal.verify\.ts:\d+/);
});

describe('a user who is not in /etc/passwd', () => {
  function withoutUser() {
    const hook =
      "const os = require('node:os'); os.userInfo = () => { throw new Error('no such user') }; os.homedir = () => process.env.HOME ?? os.userInfo()";
    return { NODE_OPTIONS: `--require=${installed.write('no-user.cjs', hook)}` };
  }

  it('can run commands, with and without plugins', async () => {
    for (const ETCDKIT_PLUGINS of ['', installed.example]) {
      const result = await installed.run(['version'], { ...withoutUser(), ETCDKIT_PLUGINS });
      expect(result).toMatchObject({ exitCode: 0, stderr: '' });
    }
  });

  // If this fails after an update of oclif, remove the variable from `withShellAndHome`.
  it.each(['SHELL', 'HOME'])('still cannot load oclif without %s', async (name) => {
    const env = { ...withoutUser(), SHELL: 'sh', HOME: await tempDir(), [name]: undefined };
    const code = "require('@oclif/core/config').Config.load(process.cwd())";
    const options = { cwd: join(installed.modules, 'etcdkit'), env, extendEnv: false };
    await expect(execa(process.execPath, ['-e', code], options)).rejects.toThrow('no such user');
  });
});
