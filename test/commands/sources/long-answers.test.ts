import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterEach, expect, it, vi } from 'vitest';
import { runCommandLine } from '../../../src/cli/program/main.js';
import { BboltFile } from '../../../src/storage/bbolt/bbolt-file.js';
import { sourceDispatcher } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { bboltImage, keyRow } from '../../tools/files/support.js';
import { etcdkit } from '../stored-state/support.js';

const KEYS = 80;
const VALUE_BYTES = 300_000;

afterEach(() => vi.restoreAllMocks());

/** A file of 24 MB whose keys are not in order, and a count of the values that are read from it. */
async function largeValues() {
  const path = join(await tempDir(), 'db');
  const value = Buffer.alloc(VALUE_BYTES, 'v');
  const key = Array.from({ length: KEYS }, (_, at) =>
    keyRow({ main: at + 2, key: `/k/${(at * 37) % KEYS}`, value }),
  );
  await writeFile(path, bboltImage({ key, meta: [] }));
  const { mock } = vi.spyOn(BboltFile.prototype, 'bytesAt');
  return { from: `--from=${path}`, valuesRead: () => mock.calls.length };
}

it.each([
  ['get /k/ --prefix --count-only -w=fields', 0],
  ['get /k/ --prefix --keys-only', 0],
  ['get /k/ --prefix --keys-only --sort-by=MODIFY', 0],
  ['ls /k/', 0],
  ['get /k/ --prefix --limit=3', 4],
  ['get /k/ --prefix --limit=3 --sort-by=MODIFY --order=DESCEND', 3],
  ['get /k/ --prefix --limit=3 --order=DESCEND', 3],
  [`get /k/ --prefix --min-mod-rev=${KEYS}`, 2],
])('%s reads %i values of a file', async (line, values) => {
  const { from, valuesRead } = await largeValues();
  expect((await etcdkit(line, from)).exitCode).toBe(0);
  expect(valuesRead()).toBe(values);
});

it('get reads no further ahead of its output than a page', async () => {
  const { from, valuesRead } = await largeValues();
  let [printed, ahead] = [0, 0];
  const exitCode = await runCommandLine(
    sourceDispatcher('etcdkit'),
    ['get', '/', '--prefix', from],
    {
      environment: {},
      stdin: Readable.from([]),
      errorIsTerminal: false,
      outIsTerminal: false,
      out({ length }) {
        printed += length;
      },
      async outDrained() {
        await new Promise(setImmediate);
        ahead = Math.max(ahead, valuesRead() - printed / VALUE_BYTES);
      },
      error: (text) => expect.unreachable(String(text)),
    },
  );
  expect([exitCode, Math.floor(printed / VALUE_BYTES)]).toEqual([0, KEYS]);
  expect(ahead).toBeGreaterThan(0);
  expect(ahead).toBeLessThan(16);
});

it('get -w raw prints one large value, and nothing of several', async () => {
  const { from } = await largeValues();
  expect((await etcdkit('get /k/79 --prefix -w=raw', from)).stdout).toHaveLength(VALUE_BYTES);
  const { stdout, stderr, exitCode } = await etcdkit('get /k/7 --prefix -w=raw', from);
  expect([stdout, exitCode]).toEqual(['', 4]);
  expect(stderr).toContain('there are several keys');
});
