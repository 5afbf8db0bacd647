import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { buildChildProgram, type ChildProgram } from '../../support/child-program.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';
import { KEPT_ROWS, rowKey } from './lmdb-child-rows.js';

/**
 * Opens the database that the child process left, checks that it contains exactly the rows that
 * belong to its `consistent_index`, and returns that index.
 */
async function checkRows(directory: string, valueBytes: number): Promise<number> {
  const options = { directory, clock: new ManualClock(), checkWholeFile: true };
  const backend = await LmdbBackend.open(options);
  const index = Number(backend.get('meta', Buffer.from('consistent_index'))?.toString() ?? 0);
  const expected: string[] = [];
  for (let n = Math.max(1, index - KEPT_ROWS + 1); n <= index; n++) {
    expected.push(rowKey(n).toString('hex'));
  }
  for (const bucket of ['key', 'lease'] as const) {
    const rows = [...backend.range(bucket, Buffer.alloc(0))];
    expect(rows.map(([key]) => key.toString('hex'))).toEqual(expected);
    for (const [key, value] of rows) {
      expect(value.equals(Buffer.alloc(valueBytes, key.readInt32BE(4) % 251))).toBe(true);
    }
  }
  await backend.close();
  return index;
}

describe('LmdbBackend in a killed process', () => {
  let program: ChildProgram;
  const children: ChildProcess[] = [];

  beforeAll(async () => {
    program = await buildChildProgram(join(import.meta.dirname, 'lmdb-child.ts'));
  });

  afterEach(() => {
    for (const child of children.splice(0)) {
      child.kill('SIGKILL');
    }
  });

  afterAll(() => program.remove());

  const run = (
    command: string,
    args: string[],
  ): { child: ChildProcess; lines: AsyncIterable<string> } => {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'ignore'] });
    children.push(child);
    if (child.stdout === null) {
      throw new Error('the child has no output');
    }
    return { child, lines: createInterface({ input: child.stdout }) };
  };

  /**
   * Kills the child process several times, each time a little later. Returns how often the child
   * defragmented the database.
   */
  async function killRepeatedly(rounds: number, ...mode: string[]): Promise<number> {
    const directory = await tempDir();
    let before = 0;
    let defragmentations = 0;
    for (let round = 0; round < rounds; round++) {
      const { child, lines } = run(process.execPath, [program.path, directory, '300', ...mode]);
      let durable = before;
      for await (const line of lines) {
        const [word, number] = line.split(' ');
        if (word === 'started') {
          expect(Number(number)).toBe(before);
        } else if (word === 'committed') {
          durable = Number(number);
        } else {
          defragmentations++;
        }
        if (durable >= before + 700 + round * 350) {
          child.kill('SIGKILL');
        }
      }
      const index = await checkRows(directory, 300);
      expect(index).toBeGreaterThanOrEqual(durable);
      expect(durable).toBeGreaterThan(before);
      before = index;
    }
    return defragmentations;
  }

  it('never leaves a partly written batch', async () => {
    await killRepeatedly(6);
  });

  it('never leaves a partly written batch, even if it was defragmenting', async () => {
    expect(await killRepeatedly(8, 'defragment')).toBeGreaterThan(0);
  });

  it.skipIf(process.platform === 'win32')(
    'reports a full disk, stops committing, and keeps the last batch',
    async () => {
      const directory = await tempDir();
      // A limit on the file size makes a write fail as on a full disk, but with a different error
      // code.
      const limited = `trap '' XFSZ; ulimit -f 8000; exec "$0" "$@"`;
      const { child, lines } = run('/bin/sh', [
        '-c',
        limited,
        process.execPath,
        program.path,
        directory,
        '5000',
      ]);
      const exit = once(child, 'exit');
      let fatal: Record<string, unknown> | undefined;
      let durable = 0;
      for await (const line of lines) {
        if (line.startsWith('fatal ')) {
          fatal = JSON.parse(line.slice('fatal '.length)) as Record<string, unknown>;
        } else if (line.startsWith('committed ')) {
          durable = Number(line.slice('committed '.length));
        }
      }
      expect(await exit).toEqual([0, null]);
      expect(fatal?.message).toMatch(/^commit failed: /);
      expect(fatal).toEqual({
        message: fatal?.message,
        later: fatal?.message,
        readable: true,
        closed: 'rejected',
      });
      expect(durable).toBeGreaterThan(0);
      expect(await checkRows(directory, 5000)).toBeGreaterThanOrEqual(durable);
    },
  );
});
