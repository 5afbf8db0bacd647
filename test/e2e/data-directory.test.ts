import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { withClient } from '../support/etcd-contents.js';
import { startEtcdProcess } from '../support/etcd-process.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { tempDir } from '../support/temp-dir.js';

const ANY_PORT = 'http://127.0.0.1:0';
const KEY = Buffer.from('key');

/** Returns a shell command that runs a server on free ports. */
function serverCommand(program: 'etcd' | 'etcdkit', directory: string): string {
  const urls = ['listen-client', 'advertise-client', 'listen-peer'].map(
    (name) => `--${name}-urls=${ANY_PORT}`,
  );
  const command = program === 'etcd' ? [] : ['serve'];
  const words = [process.execPath, binaryPath(program), ...command, `--data-dir=${directory}`];
  return `exec ${[...words, ...urls].map((word) => `'${word}'`).join(' ')}`;
}

/** Returns the line in which a server says that it is ready. */
async function readyLine(program: string, argv: readonly string[]): Promise<string> {
  const child = spawn(program, argv, { env: { PATH: process.env.PATH, SHELL: '/bin/sh' } });
  const closed = once(child, 'close');
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await closed;
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      output += chunk;
    });
  }
  const line = /^.*ready to serve client requests.*(?=\r?\n)/m;
  await vi.waitFor(() => expect(output).toMatch(line), { timeout: PATIENCE_MILLIS });
  return line.exec(output)?.[0] ?? '';
}

describe('a data directory', () => {
  it('holds only files and directories, so that a copy made after a crash starts', async () => {
    const root = await tempDir();
    const first = await startEtcdProcess(join(root, 'data'));
    onTestFinished(async () => void (await first.kill('SIGKILL')));
    await withClient(first.endpoint, ({ kv }) => kv.put({ key: KEY, value: KEY }));
    await first.kill('SIGKILL');
    const entries = await readdir(root, { recursive: true, withFileTypes: true });
    expect(entries.filter((entry) => !entry.isFile() && !entry.isDirectory())).toEqual([]);
    await cp(join(root, 'data'), join(root, 'copy'), { recursive: true });
    const second = await startEtcdProcess(join(root, 'copy'));
    onTestFinished(async () => void (await second.kill('SIGKILL')));
    const { kvs } = await withClient(second.endpoint, ({ kv }) => kv.range({ key: KEY }));
    expect(kvs).toHaveLength(1);
  });

  it.skipIf(process.platform !== 'linux')('opens under a limit on the address space', async () => {
    const command = `ulimit -v 8000000 && ${serverCommand('etcd', await tempDir())}`;
    expect(await readyLine('/bin/sh', ['-c', command])).toContain('"level":"info"');
  });
});

describe.skipIf(process.platform !== 'linux' || !existsSync('/usr/bin/script'))(
  'the log on a terminal',
  () => {
    const onTerminal = async (program: 'etcd' | 'etcdkit'): Promise<string> =>
      readyLine('script', ['-qec', serverCommand(program, await tempDir()), '/dev/null']);

    it('is JSON under the name etcd', async () => {
      expect(JSON.parse(await onTerminal('etcd'))).toMatchObject({ level: 'info' });
    });

    it('is text for etcdkit serve', async () => {
      expect(await onTerminal('etcdkit')).not.toContain('"level"');
    });
  },
);
