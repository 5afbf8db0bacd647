import { stripVTControlCharacters } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import Diff from '../../src/commands/diff.js';
import Doctor from '../../src/commands/doctor.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { type CommandOptions, runCommand } from '../support/run-command.js';

/** Sets the title of the window, and makes the following text blink. */
const ESCAPES = '\x1b]0;title\x07\x1b[5m\u009b5m';

/** Each run of doctor measures the latency anew, and gets other times. */
const withoutTimes = (text: string) => text.replaceAll(/<?[\d.]+ ms\b/g, 'N ms');

let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  await client.put('key', 'same\nold\n');
  await client.put('key', 'same\nnew\n');
  await client.put(`odd${ESCAPES}`, ESCAPES);
  client.close();
});
afterAll(() => etcd.stop());

describe.each([
  [
    'diff',
    Diff,
    ['2'],
    '\x1b[36m@@ -1,2 +1,2 @@\x1b[39m\n same\n\x1b[31m-old\x1b[39m\n\x1b[32m+new\x1b[39m\n',
  ],
  ['diff --summary', Diff, ['2', '--summary'], '\x1b[33m~ key ('],
  ['doctor', Doctor, [], '\x1b[32mNo problem found'],
])('%s', (_name, command, argv, coloured) => {
  const output = async (options: CommandOptions, ...more: string[]): Promise<string> =>
    (await runCommand(command, [`--endpoints=${etcd.endpoint}`, ...argv, ...more], options)).stdout;

  it('adds colours on a terminal, and no other escape sequences', async () => {
    const shown = await output({ outIsTerminal: true });
    expect(shown).toContain(coloured);
    expect(withoutTimes(stripVTControlCharacters(shown))).toBe(withoutTimes(await output({})));
    const others = shown
      .split('\x1b')
      .slice(1)
      .filter((rest) => !/^\[(1|22|3\d)m/.test(rest));
    expect(others).toEqual([]);
    expect(shown).not.toContain('\u009b');
  });

  it('has no colours in a pipe, in JSON, with NO_COLOR or on a dumb terminal', async () => {
    for (const text of [
      await output({ environment: { FORCE_COLOR: '1' } }),
      await output({ outIsTerminal: true }, command === Diff ? '-w=jsonl' : '-w=json'),
      await output({ outIsTerminal: true, environment: { NO_COLOR: '1' } }),
      await output({ outIsTerminal: true, environment: { TERM: 'dumb' } }),
    ]) {
      expect(text).not.toBe('');
      expect(text).not.toContain('\x1b');
    }
  });
});
