import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Server } from 'node:net';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import Exec from '../../src/commands/exec.js';
import { binaryPath } from '../support/binary.js';
import { runBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

const exec = (...argv: string[]) => runBinary('etcdkit', ['exec', ...argv]);

describe('etcdkit exec', () => {
  it('runs a program with an etcd of its own and returns its exit code', async () => {
    const script = `
      const etcdctl = ['${binaryPath('etcdctl')}'];
      const run = (...argv) => require('node:child_process')
        .execFileSync(process.execPath, [...etcdctl, ...argv], { encoding: 'utf8' });
      process.stdout.write(run('put', 'a', 'b') + run('get', 'a'));
      process.exitCode = 7;`;
    const { stdout, stderr, exitCode } = await exec('--', process.execPath, '-e', script);
    expect({ stdout: stdout.toString(), stderr, exitCode }).toEqual({
      stdout: 'OK\na\nb\n',
      stderr: '',
      exitCode: 7,
    });
  });

  it('starts several members', async () => {
    const script = 'console.log(process.env.ETCDCTL_ENDPOINTS)';
    // Flags after the program's name are passed to the program, even without `--`.
    const { stdout } = await exec('--members=3', process.execPath, '-e', script);
    expect(stdout.toString()).toMatch(/^127\.0\.0\.1:\d+(,127\.0\.0\.1:\d+){2}\n$/);
  });

  it('passes flags to the server, which may serve TLS', async () => {
    const etcdctl = ['--', process.execPath, binaryPath('etcdctl')];
    const argv = ['--insecure-skip-tls-verify', 'endpoint', 'health'];
    const { stdout } = await exec('--server-flags=--auto-tls', ...etcdctl, ...argv);
    expect(stdout.toString()).toMatch(/^https:\/\/127\.0\.0\.1:\d+ is healthy/);
  });

  it('passes a value with commas to the server', async () => {
    const flags = '--server-flags=--cors=http://a.test:80,http://b.test:80,--name,solo';
    const program = `fetch('http://' + process.env.ETCDCTL_ENDPOINTS + '/version', { headers: { origin: 'http://b.test:80' } })
      .then(({ headers }) => console.log(headers.get('access-control-allow-origin')))`;
    const { stdout } = await exec(flags, '--', process.execPath, '-e', program);
    expect(stdout.toString()).toBe('http://b.test:80\n');
  });

  it('seeds the server from JSON lines or from a snapshot', async () => {
    const directory = await tempDir();
    const keys = join(directory, 'keys.jsonl');
    const snapshot = join(directory, 'snapshot.db');
    const lease = '"lease":"694d8f1b0c5a3b07"';
    writeFileSync(keys, `{"key":"a","value":"1",${lease}}\n\n{"key":"b","value":"2"}\n`);
    const etcdctl = ['--', process.execPath, binaryPath('etcdctl')];
    const saved = await exec(`--seed=${keys}`, ...etcdctl, 'snapshot', 'save', snapshot);
    expect(saved.exitCode).toBe(0);
    const get = ['get', '--prefix', ''];
    const { stdout, stderr } = await exec(`--seed=${snapshot}`, '--members=3', ...etcdctl, ...get);
    expect({ stdout: stdout.toString(), stderr }).toEqual({ stdout: 'a\n1\nb\n2\n', stderr: '' });
    writeFileSync(keys, '{"key":"a","value":"1"}\n{"key":1}\n');
    const wrong = await exec(`--seed=${keys}`, ...etcdctl, ...get);
    expect(wrong.stderr).toContain('keys.jsonl, line 2: it has no "key" that is a string');
    writeFileSync(snapshot, Buffer.alloc(8192, 1));
    const damaged = await exec(`--seed=${snapshot}`, ...etcdctl, ...get);
    expect(damaged).toMatchObject({ exitCode: 1, stdout: Buffer.alloc(0) });
    expect(damaged.stderr).toMatch(/^Error: .+\n$/);
  });

  it.each(['SIGHUP', 'SIGQUIT', 'SIGTERM'] as const)(
    'passes %s on to the program',
    async (name) => {
      // The program also ends with its input, so that it does not outlive a failed test.
      const script = `process.on('${name}', () => process.exit(9)); process.stdin.resume(); console.log()`;
      const argv = [binaryPath('etcdkit'), 'exec', '--', process.execPath, '-e', script];
      const child = execa(process.execPath, argv, { reject: false, forceKillAfterDelay: false });
      onTestFinished(() => void child.stdin?.end());
      if (child.stdout !== null) await once(child.stdout, 'data');
      child.kill(name);
      expect(await once(child.nodeChildProcess, 'exit')).toEqual([9, null]);
    },
  );

  it('passes on a signal that comes just as the program starts', async () => {
    const script = `trap 'exit 9' HUP; kill -HUP $PPID; for _ in $(seq 600); do sleep 0.05; done`;
    expect((await exec('--', 'sh', '-c', script)).exitCode).toBe(9);
  });

  it.each([
    [['--', 'no-such-program'], 127, /executable file not found/],
    [['--', process.execPath, '-e', 'process.kill(process.pid, "SIGKILL")'], 137, /^$/],
    [['--members=9', '--', 'true'], 128, /a cluster has 1 to 7 members, not 9/],
    [['--seed=/no/file', '--', 'true'], 6, /open \/no\/file: no such file or directory/],
    [
      ['--server-flags=--no-flag', '--', 'true'],
      1,
      /^Error: flag provided but not defined: -no-flag/,
    ],
    [[], 128, /exec requires a program/],
  ])('%j ends with %i', async (argv, code, message) => {
    const { stderr, exitCode } = await exec(...argv);
    expect(exitCode).toBe(code);
    expect(stderr).toMatch(message);
  });

  it('does not blame --members for another failure of the start', async () => {
    const listen = vi.spyOn(Server.prototype, 'listen').mockImplementation(() => {
      throw new RangeError('out of range');
    });
    onTestFinished(() => listen.mockRestore());
    expect(await runCommand(Exec, ['--', 'true'])).toMatchObject({
      stderr: 'Error: etcd cannot start: out of range\n',
      exitCode: 1,
    });
  });
});
