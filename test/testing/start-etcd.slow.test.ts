import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { tempDir } from '../support/temp-dir.js';

describe('startEtcd', () => {
  it.each(['memory', 'disk'] as const)(
    'stores its data in %s and removes them at the end',
    async (storage) => {
      const etcd = await startEtcd({ storage });
      const response = await fetch(`${etcd.url}/health`);
      expect(await response.json()).toEqual({ health: 'true', reason: '' });
      await etcd.stop();
      await etcd.stop();
      await expect(fetch(`${etcd.url}/health`)).rejects.toThrow();
      if (etcd.dataDirectory !== undefined) expect(existsSync(etcd.dataDirectory)).toBe(false);
    },
  );

  it('runs several servers side by side', async () => {
    const members = await Promise.all([startEtcd(), startEtcd(), startEtcd({ storage: 'disk' })]);
    expect(new Set(members.map(({ endpoint }) => endpoint)).size).toBe(3);
    await Promise.all(members.map((member) => member.stop()));
  });

  it('leaves no sockets behind, however often it starts', async () => {
    const sockets = () =>
      process.getActiveResourcesInfo().filter((name) => name.startsWith('TCP')).length;
    const before = sockets();
    for (let round = 0; round < 20; round++) await (await startEtcd()).stop();
    await expect.poll(sockets).toBeLessThanOrEqual(before);
  });

  it('reports an invalid flag', async () => {
    await expect(startEtcd({ flags: ['--no-such-flag'] })).rejects.toThrow(
      'flag provided but not defined: -no-such-flag',
    );
    await expect(startEtcd({ flags: ['--log-level=loud'] })).rejects.toThrow(
      'unrecognized level: "loud"',
    );
  });

  it('logs to a console-like object', async () => {
    const lines: unknown[][] = [];
    const line = (...words: unknown[]) => void lines.push(words);
    const logger = { debug: line, info: line, warn: line, error: line };
    const etcd = await startEtcd({ logger });
    await etcd.stop();
    expect(lines).toContainEqual(['ready to serve client requests']);
    expect(lines).toContainEqual([expect.stringMatching(/^raft: .* became leader at term 2$/)]);
    expect(lines).toContainEqual(['closed etcd server', { name: 'default' }]);
  });

  it.each(['SIGINT', 'SIGTERM'] as const)(
    'leaves no directory when %s ends a test',
    async (signal) => {
      const directory = await tempDir();
      const program = join(dirname(binaryPath('etcd')), '..', 'dist', 'testing.js');
      const script = `
      const { startEtcd } = await import(${JSON.stringify(program)});
      const etcd = await startEtcd({ storage: 'disk' });
      console.log(etcd.dataDirectory);`;
      const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
        env: { PATH: process.env.PATH, TMPDIR: directory },
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      const [printed] = await once(child.stdout, 'data');
      expect(existsSync(String(printed).trim())).toBe(true);
      child.kill(signal);
      expect(await once(child, 'exit')).toEqual([null, signal]);
      expect(await readdir(directory)).toEqual([]);
    },
  );
});
