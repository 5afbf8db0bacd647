import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { runCommandLine } from '../../../../src/cli/program/main.js';
import type { Terminal } from '../../../../src/cli/terminal/terminal.js';
import { Client } from '../../../../src/client/client.js';
import type { TestEtcd } from '../../../../src/testing.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';
import { sourceDispatcher } from '../../../support/run-command.js';
import { startEtcd } from '../../../support/start-etcd.js';

let etcd: TestEtcd;
let directory: string;
beforeAll(async () => {
  etcd = await startEtcd();
  directory = mkdtempSync(join(tmpdir(), 'batch-'));
});
afterAll(async () => {
  rmSync(directory, { recursive: true });
  await etcd.stop();
});

/**
 * Runs `etcdctl batch`.
 * @param lines the lines of stdin, or a function that yields them and can inspect the output so far
 */
async function batch(
  lines: readonly string[] | ((printed: () => string) => AsyncIterable<string>),
  ...argv: string[]
) {
  let stdout = '';
  let stderr = '';
  const terminal: Terminal = {
    environment: { ETCDCTL_ENDPOINTS: etcd.endpoint },
    stdin: Readable.from(
      typeof lines === 'function' ? lines(() => stdout) : [Buffer.from(lines.join('\n'))],
    ),
    errorIsTerminal: false,
    out: (content) => {
      stdout += Buffer.from(content as string);
    },
    error: (content) => {
      stderr += Buffer.from(content as string);
    },
  };
  const exitCode = await runCommandLine(sourceDispatcher('etcdctl'), ['batch', ...argv], terminal);
  return { stdout, stderr, exitCode };
}

describe('batch', () => {
  it('runs the commands in order, and each prints what it would print on its own', async () => {
    const lines = ['# comment', '', "put a 'x y'", 'etcdctl get a', 'del a  # again', 'get a'];
    expect(await batch(lines)).toEqual({ stdout: 'OK\na\nx y\n1\n', stderr: '', exitCode: 0 });
  });

  it('stops at the first command that fails, and exits with its exit code', async () => {
    const { stdout, stderr, exitCode } = await batch(['put b 1', 'get', 'put b 2']);
    expect(stdout).toBe('OK\n');
    expect(stderr).toContain('get command needs one argument as key');
    expect(stderr).toContain('Error: the command in line 2 failed\n');
    expect(exitCode).toBe(128);
    expect((await batch(['get b'])).stdout).toBe('b\n1\n');
  });

  it.each([
    ['ptu kept new', 'unknown command "ptu"'],
    ['put kept new --lese=1', 'unknown flag: --lese'],
    ['get kept --limit=many', 'invalid argument "many"'],
    ['get kept --rev', 'flag needs an argument'],
    ['lease grnat 5', '"etcdctl lease" needs one of the commands grant'],
    ['watch kept', 'runs until it is interrupted'],
  ])('runs nothing if a later line is %s', async (line, message) => {
    await batch(['put kept old']);
    const { stdout, stderr, exitCode } = await batch(['del kept', line]);
    expect([stdout, exitCode]).toEqual(['', 128]);
    for (const text of ['line 2: ', message, 'no command was run']) expect(stderr).toContain(text);
    expect((await batch(['get kept'])).stdout).toBe('kept\nold\n');
  });

  it('continues with --keep-going, and exits with the code of the first failure', async () => {
    const lines = ['get', 'nonsense', 'put c 1'];
    const { stdout, stderr, exitCode } = await batch(lines, '--keep-going');
    expect(stdout).toBe('OK\n');
    expect(stderr).toContain('the command in line 1 failed, and 1 more failed');
    expect(exitCode).toBe(128);
  });

  it('applies its global flags to commands that do not set them', async () => {
    const lines = ['put d 1', 'get d', 'get d -w simple'];
    const { stdout } = await batch(lines, '-w', 'json');
    const [put = '', get = '', ...simple] = stdout.trim().split('\n');
    expect(JSON.parse(put).header.revision).toBeGreaterThan(0);
    expect(JSON.parse(get).count).toBe(1);
    expect(simple).toEqual(['d', '1']);
  });

  it('prints an object for each command with --results', async () => {
    const lines = ['put e 1', String.raw`put f $'\xff'`, 'get f --print-value-only', 'get'];
    const { stdout, exitCode } = await batch(lines, '--results');
    const results = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(results).toEqual([
      { line: 1, command: 'put e 1', exitCode: 0, stdout: 'OK\n', stderr: '' },
      { line: 2, command: lines[1], exitCode: 0, stdout: 'OK\n', stderr: '' },
      {
        line: 3,
        command: lines[2],
        exitCode: 0,
        stdout: Buffer.from([0xff, 0x0a]).toString('base64'),
        stdoutEncoding: 'base64',
        stderr: '',
      },
      { line: 4, command: 'get', exitCode: 128, stdout: '', stderr: expect.any(String) },
    ]);
    expect(exitCode).toBe(128);
  });

  it('runs several commands at the same time, and prints their outputs in order', async () => {
    const puts = Array.from({ length: 100 }, (_, index) => `put many/${index} ${index}`);
    expect((await batch(puts, '--jobs', '16')).stdout).toBe('OK\n'.repeat(100));
    const gets = Array.from({ length: 100 }, (_, index) => `get many/${index} --print-value-only`);
    const { stdout } = await batch(gets, '--jobs', '16');
    expect(stdout).toBe(gets.map((_, index) => `${index}\n`).join(''));
  });

  it('prints each output before it waits for the next line', async () => {
    async function* conversation(printed: () => string) {
      yield 'put talk 1\n';
      await vi.waitUntil(() => printed() === 'OK\n', PATIENCE_MILLIS);
      yield 'get talk\n';
    }
    expect((await batch(conversation, '--jobs', '4')).stdout).toBe('OK\ntalk\n1\n');
  });

  it.each([[[]], [['--keep-going']], [['--results', '--jobs=4']]])(
    'runs nothing from a file or a pipe that has shell syntax, with %j',
    async (flags) => {
      const lines = ['put never 1', ...Array(20_000).fill('# far'), 'del a >/dev/null'];
      const file = join(directory, 'script');
      writeFileSync(file, lines.join('\n'));
      async function* chunks() {
        yield `${lines.slice(0, -1).join('\n')}\n`;
        yield* lines.slice(-1);
      }
      for (const result of [await batch([], file, ...flags), await batch(chunks, ...flags)]) {
        expect(result).toMatchObject({ stdout: '', exitCode: 128 });
        expect(result.stderr).toMatch(/line 20002: ">" is shell syntax.*\n.*no command was run/);
      }
      expect((await batch(['get never'])).stdout).toBe('');
    },
  );

  it('ends at shell syntax that arrives after a pause, even with --keep-going', async () => {
    async function* slowly(printed: () => string) {
      yield 'put slow 1\n';
      await vi.waitUntil(() => printed() === 'OK\n', PATIENCE_MILLIS);
      yield 'if false\ndel slow\n';
    }
    const { stdout, stderr, exitCode } = await batch(slowly, '--keep-going');
    expect([stdout, exitCode]).toEqual(['OK\n', 128]);
    expect(stderr).toContain('no command after line 1 was run');
  });

  it('answers a refused line like any other to a program that waits for results', async () => {
    async function* conversation(printed: () => string) {
      yield 'del a >x\n';
      await vi.waitUntil(() => printed() !== '', PATIENCE_MILLIS);
      yield 'put answered 1\n';
    }
    const { stdout } = await batch(conversation, '--results', '--keep-going');
    expect(stdout.match(/"exitCode":\d+/g)).toEqual(['"exitCode":128', '"exitCode":0']);
  });

  it.each(['utf8', 'utf16le'] as const)('reads a file that Windows saved as %s', async (form) => {
    const file = join(directory, form);
    writeFileSync(file, '\ufeffput city Zürich\r\nget city\r\n', form);
    expect((await batch([], file)).stdout).toBe('OK\ncity\nZürich\n');
  });

  it('asks once for the password if the commands come from a file', async () => {
    const file = join(directory, 'as-root');
    writeFileSync(file, 'put i 1\nget i');
    const client = new Client({ endpoints: [etcd.endpoint] });
    try {
      await client.auth.userAdd({ name: 'root', password: 'secret' });
      await client.auth.roleAdd('root');
      await client.auth.userGrantRole('root', 'root');
      await client.auth.enable();
      const { stdout } = await batch(['secret'], '--user', 'root', file);
      expect(stdout).toBe('Password: \nOK\ni\n1\n');
    } finally {
      await etcd.reset();
      client.close();
    }
  });

  it.each([
    ['watch a', 'watch runs until it is interrupted'],
    ['lease keep-alive 1', 'lease keep-alive runs until it is interrupted'],
    ['batch', 'batch cannot be part of a batch'],
    ['put g', 'this command reads from standard input'],
    ['txn', 'this command reads from standard input'],
    ['put "a', 'a quote is not closed: "'],
  ])('refuses %s', async (line, message) => {
    const { stderr, exitCode } = await batch([line]);
    expect(stderr).toContain(message);
    expect(exitCode).toBe(128);
  });

  it('reads a file, and reports a missing one', async () => {
    const file = join(directory, 'commands');
    writeFileSync(file, 'put h 1\nget h');
    expect((await batch([], file)).stdout).toBe('OK\nh\n1\n');
    const missing = await batch([], join(directory, 'missing'));
    expect(missing.stderr).toContain('no such file or directory');
    expect(missing.exitCode).toBe(6);
  });
});
