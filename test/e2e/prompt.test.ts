import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { CHEAP_HASHES, PATIENT_COMMAND, PATIENT_DIAL } from '../support/patience.js';
import { startRelay } from '../support/tcp-relay.js';
import { tempDir } from '../support/temp-dir.js';
import { hasTmux, Tmux } from '../support/tmux.js';
import { server } from '../tools/cluster/mirror/scene.js';

/** An editor that shows the file, and replaces it with a line from the keyboard. */
const EDITOR = 'printf "editing %s: " "$(cat "$1")"; read -r line; echo "$line" > "$1"';

async function start(argv: string) {
  const directory = await tempDir();
  await writeFile(join(directory, 'editor'), EDITOR);
  const program = `${process.execPath} ${binaryPath('etcdkit')}`;
  const script = `stty -g > before; ${program} ${argv} ${PATIENT_COMMAND} ${PATIENT_DIAL}; status=$?; stty -g > after; echo "status $status"`;
  const environment = { HOME: directory, TMPDIR: directory, EDITOR: 'sh ./editor' };
  const tmux = await Tmux.start(script, { directory, columns: 120, rows: 60, environment });
  onTestFinished(() => tmux.stop());
  const expectEnd = async (status: number): Promise<void> => {
    await tmux.until(new RegExp(`status ${status}\n`));
    const [before, after] = ['before', 'after'].map((name) => readFile(join(directory, name)));
    expect(await after).toEqual(await before);
  };
  return { tmux, directory, expectEnd };
}

/** Matches a screen that ends with this text and an empty prompt. */
const thenPrompt = (text: string): RegExp => new RegExp(`${text}\\n\\S+>\\s*$`);

describe.skipIf(!hasTmux)('in a terminal', () => {
  it.each(['undelete /app/3', 'batch'])('%s offers the rest of an action', async (line) => {
    const etcd = await server();
    const keys = Array.from({ length: 10 }, (_, index) => `/app/${index}`);
    for (const key of keys) await etcd.client.put(key, 'value');
    for (const key of keys) await etcd.client.delete(key);
    const { tmux } = await start(`${line} --endpoints=${etcd.endpoint}`);
    if (line === 'batch') {
      await tmux.until(thenPrompt('Ctrl-D exits.'));
      await tmux.press('undelete /app/3', 'Enter');
    }
    await tmux.until(/Include that\? \[y\/N\]\s*$/);
    await tmux.press('y', 'Enter');
    await tmux.until(/10 keys were taken back/);
    expect(await etcd.client.list('/app/')).toHaveLength(keys.length);
  });

  it('batch completes, edits and recalls lines, and saves no password', async () => {
    const etcd = await server([CHEAP_HASHES]);
    await etcd.change('app/first key=one', 'app/second=two');
    const { tmux, directory, expectEnd } = await start(`batch --endpoints=${etcd.endpoint}`);
    await tmux.until(thenPrompt('Ctrl-D exits.'));
    await tmux.press('hist', 'Tab');
    await tmux.until(/> history\s*$/);
    await tmux.press('C-c', 'get app/f');
    // A completion gives up on a server that a busy machine holds up for a second.
    await expect
      .poll(
        async () => {
          if ((await tmux.lines()).join('\n').includes('first\\ key')) return true;
          await tmux.press('Tab');
          return false;
        },
        { interval: 2000 },
      )
      .toBe(true);
    await tmux.press('Enter');
    await tmux.until(thenPrompt('app/first key\\none'));
    await tmux.press('ser add alice:hunter2', 'C-a', 'u', 'Enter');
    await tmux.until(thenPrompt('User alice created'));
    await tmux.press('hunter3', 'Enter');
    await tmux.until(thenPrompt('commands:\\n  help --all'));
    await tmux.press('Up', 'Up', 'Enter');
    await tmux.until(thenPrompt('commands:\\n  help --all\\n.*\\napp/first key\\none'));
    await tmux.press('put a 1\rput\rput b 2\r');
    await tmux.until(thenPrompt('pasted lines that were not run: 1'));
    await tmux.press('edit app/second', 'Enter');
    await tmux.until(/editing two:/);
    await tmux.press('three', 'Enter');
    await tmux.until(thenPrompt('\\+three\\napp/second written at revision 5\\nto undo this: .*'));
    await tmux.press('C-d');
    await expectEnd(0);
    const history = join(directory, '.local/state/etcdkit/history');
    expect((await stat(history)).mode & 0o777).toBe(0o600);
    expect(await readFile(history, 'utf8')).toMatch(
      /^get app\/first\\ key \n(?!.*hunter).*edit app/s,
    );
    expect(await etcd.contents('')).toEqual(['a=1', 'app/first key=one', 'app/second=three']);
  });

  it('Ctrl-C ends a command that waits or asks, and the prompt goes on', async () => {
    const etcd = await server();
    await etcd.change('a=1');
    const stalled = await startRelay(etcd.endpoint, { fault: 'stall', afterBytes: 1 });
    onTestFinished(() => stalled.close());
    const { tmux, expectEnd } = await start(`batch --keep-going --endpoints=${etcd.endpoint}`);
    await tmux.until(thenPrompt('Ctrl-D exits.'));
    for (const [line, shown] of [
      ['wait b --timeout 5m\rdel a', /working, \d+ s\s*$/],
      [`ls --endpoints=${stalled.endpoint}`, /working, \d+ s\s*$/],
      ['revert --rev 2', /\[y\/N\]\s*$/],
      ['user add bob', /Password of bob:\s*$/],
    ] as const) {
      await tmux.press(`${line}\r`);
      await tmux.until(shown);
      await tmux.press('C-c');
      await tmux.until(thenPrompt('(leaves the prompt.|not run: 1)'));
    }
    await tmux.press('get a', 'Enter');
    await tmux.until(thenPrompt('a\\n1'));
    await tmux.press('C-d');
    await expectEnd(0);
  });

  it('edit opens invalid text again', async () => {
    const etcd = await server();
    await etcd.change('a/k={}');
    const { tmux, expectEnd } = await start(`edit a/k --endpoints=${etcd.endpoint}`);
    await tmux.until(/editing \{\}:/);
    await tmux.press('{"a":', 'Enter');
    await tmux.until(/Edit it again\? \[y\/N\]/);
    await tmux.press('y', 'Enter');
    await tmux.until(/editing \{"a"::/);
    await tmux.press('{"a":1}', 'Enter');
    await expectEnd(0);
    expect(await etcd.contents()).toEqual(['a/k={"a":1}']);
  });

  it('a command that waits shows the seconds', async () => {
    const relay = await startRelay((await server()).endpoint, { fault: 'stall', afterBytes: 1 });
    onTestFinished(() => relay.close());
    const { tmux } = await start(`get a --endpoints=${relay.endpoint}`);
    await tmux.until(/^working, \d+ s\n/);
  });
});
