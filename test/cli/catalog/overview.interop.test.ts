import { readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ProgramName } from '../../../src/cli/catalog/programs.js';
import { Client } from '../../../src/client/client.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const SCREEN_ROWS = 24;
/** The line that was typed, and the next prompt. */
const PROMPT_ROWS = 2;

async function printed(
  program: ProgramName,
  argv: readonly string[],
  outIsTerminal: boolean,
): Promise<string> {
  const { stdout, stderr, exitCode } = await runLine(program, argv, { outIsTerminal });
  expect([exitCode, `${stderr}`]).toEqual([0, '']);
  return `${stdout}`;
}

describe('etcdkit without arguments', () => {
  it('fits its four uses on one screen', async () => {
    const screen = await printed('etcdkit', [], true);
    const lines = screen.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(SCREEN_ROWS - PROMPT_ROWS);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(screen).toMatch(/^Back up .*^Debug .*^Inspect .*^Test .*etcdkit --help/ms);
  });

  it('keeps its commands whole on a narrow terminal', async () => {
    const options = { outIsTerminal: true, environment: { COLUMNS: '50' } };
    const screen = `${(await runLine('etcdkit', [], options)).stdout}`;
    expect(screen.split('\n').filter((line) => line.length > 50)).toEqual([]);
    expect(commandsOf(screen)).toEqual(commandsOf(await printed('etcdkit', [], true)));
  });

  it('prints its help into a pipe', async () => {
    expect(await printed('etcdkit', [], false)).toBe(await printed('etcdkit', ['--help'], false));
  });

  it.each<[ProgramName, string[]]>([
    ['etcdkit', ['--help']],
    ['etcdkit', ['-h']],
    ['etcdkit', ['help']],
    ['etcdkit', ['lease']],
    ['etcdctl', []],
    ['etcdutl', []],
  ])('does not replace the page of %s %j', async (program, argv) => {
    expect(await printed(program, argv, true)).toBe(await printed(program, argv, false));
  });
});

describe('etcdkit --help', () => {
  it('says in 50 rows how to connect to an existing etcd, and where the other commands are', async () => {
    const page = await printed('etcdkit', ['--help'], false);
    const lines = page.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(50);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(page).toMatch(/you already run.*--endpoints.*--kubeadm.*etcdkit help --all/s);
    const ofFirstScreen = commandsOf(await printed('etcdkit', [], true));
    expect(commandsOf(page)).toEqual(expect.arrayContaining(ofFirstScreen));
  });

  it('points to commands that exist', async () => {
    const page = await printed('etcdkit', ['--help'], false);
    const named = page.match(/(?<=(: |")etcdkit )[a-z][a-z -]+/g) ?? [];
    expect(named).toHaveLength(3);
    for (const line of named) await printed('etcdkit', [...line.split(' '), '--help'], false);
  });

  it.skipIf(!hasRealEtcd)('has commands that work on etcd, and write what it says', async () => {
    const cwd = await tempDir();
    await writeFile(join(cwd, 'test.sh'), '#!/bin/sh\ntest -n "$ETCDCTL_ENDPOINTS"\n', {
      mode: 0o755,
    });
    const stopped = await startRealEtcd({ dataDir: join(cwd, 'DATA_DIR') });
    await printed('etcdkit', ['put', 'KEY', 'old', `--endpoints=${stopped.endpoint}`], false);
    await stopped.terminate();
    const etcd = await startRealEtcd();
    onTestFinished(() => etcd.stop());
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(() => client.close());
    await client.put('KEY', 'first');
    const state = async () => ({
      revision: (await client.kv.range({ key: Buffer.from('KEY') })).header?.revision,
      files: await filesIn(cwd),
    });

    const environment = { ETCDCTL_ENDPOINTS: etcd.endpoint };
    for (const row of commandsOf(await printed('etcdkit', ['--help'], false))) {
      const words = row.slice('* etcdkit '.length).split(' ');
      // A person would answer the question of `revert` on the terminal.
      const argv = words[0] === 'revert' ? [...words, '--yes'] : words;
      const before = await state();
      const { exitCode, stdout, stderr } = await runBinary('etcdkit', argv, { cwd, environment });
      expect(exitCode, `${row}: ${stdout}${stderr}`).toBe(0);
      const after = await state();
      expect([after.revision !== before.revision, after.files !== before.files], row).toEqual([
        row.startsWith('*'),
        row.startsWith('+'),
      ]);
    }
  });
});

/** Returns each command of a page, with the mark before it. */
function commandsOf(page: string): string[] {
  return page.match(/^[ *+] etcdkit \S+( \S+)*/gm) ?? [];
}

/** Returns a text that changes whenever a file is made, removed or written. */
async function filesIn(directory: string): Promise<string> {
  const names = (await readdir(directory, { recursive: true })).sort();
  const stats = await Promise.all(names.map((name) => stat(join(directory, name))));
  return names.map((name, at) => `${name} ${stats[at]?.mtimeMs}`).join();
}
