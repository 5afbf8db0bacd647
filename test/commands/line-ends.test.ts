import { expect, it, onTestFinished } from 'vitest';
import Diff from '../../src/commands/diff.js';
import History from '../../src/commands/history.js';
import { runCommand } from '../support/run-command.js';
import { startRegistry } from './kubernetes/support.js';

/** Writes the values to one key, in the revisions from 2 on. */
async function written(...values: (string | Buffer)[]) {
  const { etcd, client, endpoints } = await startRegistry();
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  for (const value of values) await client.put('k', value);
  const run = async (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
    (await runCommand(command, [endpoints, '--command-timeout=60s', ...argv])).stdout;
  return { run, endpoint: etcd.endpoint };
}

it('history and diff show text with the line ends of Windows as escaped text', async () => {
  const { run, endpoint } = await written('one\r\ntwo\r\n', 'one\r\nthree\r\n');
  for (const output of [
    await run(History, 'k'),
    await run(Diff, `${endpoint}@2`, `${endpoint}@3`),
  ]) {
    expect(output).toMatch(/ one\\r\n *-two\\r\n *\+three\\r\n/);
    expect(output).not.toContain('\r');
  }
  expect(await run(History, 'k', '-w', 'jsonl')).toContain('"value":"one\\r\\nthree\\r\\n"');
});

it('history names the changed field of YAML with the line ends of Windows', async () => {
  const { run } = await written('a: 1\r\nb: 2\r\n', 'a: 1\r\nb: 3\r\n');
  expect(await run(History, 'k', '--prefix', '--since=1h')).toContain('b: 2 -> 3');
});

it('history still shows other control characters in base64', async () => {
  const { run } = await written('one\r\n\x1b[2J');
  expect(await run(History, 'k')).toContain(`+${btoa('one\r\n\x1b[2J')}`);
});
