import type { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { printed, Shell } from '../../bench/harness/shell.js';
import { tempDir } from '../support/temp-dir.js';

const ROOMY = { cpuSeconds: 600, mebibytes: 4000 };

async function shell(): Promise<Shell> {
  const directory = await tempDir();
  const tool = () => ({ command: process.execPath, args: ['-e'] });
  return new Shell({ directory, tool }, directory);
}

describe.runIf(process.platform === 'linux')("the bench's shell", () => {
  test('reports the failure of any part of a pipeline', async () => {
    const command = `etcdkit 'console.error("no"); process.exitCode = 3' | wc -c`;
    const run = await (await shell()).run(command, { limits: ROOMY });
    expect(run).toMatchObject({ code: 3, output: '0', errors: 'no', cutOff: undefined });
    expect(run.cpuSeconds).toBeGreaterThan(0);
  });

  test('cuts off a command that takes too much memory', async () => {
    const command = `etcdkit 'const held = Buffer.alloc(2e8, 1); setInterval(() => held, 1000)' | cat`;
    const run = await (await shell()).run(command, { limits: { ...ROOMY, mebibytes: 150 } });
    expect(run.cutOff).toBe('memory');
    expect(run.peak).toBeGreaterThan(150 * 2 ** 20);
  });

  test('cuts off a command that never ends', async () => {
    const limits = { ...ROOMY, cpuSeconds: 0.2 };
    const run = await (await shell()).run(`etcdkit 'for (;;);' | cat`, { limits });
    // On a busy machine, the limit of the wall time comes first.
    expect(['CPU', 'wall time']).toContain(run.cutOff);
  });

  test('stops a command once it has printed a text, and rejects if it ends before', async () => {
    const options = { until: async (output: Readable) => void (await printed(output, 'ready')) };
    // Like a command with temporary files, it has a child that waits for its end.
    const lasting = `etcdkit 'child_process.spawn("cat"); console.log("ready"); setInterval(() => {}, 1000)'`;
    expect((await (await shell()).run(lasting, options)).output).toBe('ready');
    await expect((await shell()).run('echo other', options)).rejects.toThrow('ended before');
  });
});
