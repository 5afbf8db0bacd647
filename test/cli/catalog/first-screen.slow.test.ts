import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ProgramName } from '../../../src/cli/catalog/programs.js';
import { runBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { startEtcd } from '../../support/start-etcd.js';
import { makeTempDir } from '../../support/temp-dir.js';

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
  it('fits its four uses and the help for an incident on one screen', async () => {
    const screen = await printed('etcdkit', [], true);
    const lines = screen.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(SCREEN_ROWS - PROMPT_ROWS);
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(screen).toMatch(/^Back up .*^Debug .*^Inspect .*^Test .*^Recover .*etcdkit --help/ms);
  });

  it('keeps its commands whole on a narrow terminal', async () => {
    const options = { outIsTerminal: true, environment: { COLUMNS: '50' } };
    const screen = `${(await runLine('etcdkit', [], options)).stdout}`;
    expect(screen.split('\n').filter((line) => line.length > 50)).toEqual([]);
    expect(commandsOf(screen)).toEqual(commandsOf(await printed('etcdkit', [], true)));
  });

  it('prints the whole list into a pipe', async () => {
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

  it('shows commands that succeed as they are written', async () => {
    const directory = await makeTempDir();
    onTestFinished(() => directory.remove());
    const cwd = directory.path;
    await writeFile(join(cwd, 'test.sh'), '#!/bin/sh\ntest -n "$ETCDCTL_ENDPOINTS"\n', {
      mode: 0o755,
    });
    const stopped = await startEtcd({ storage: { directory: join(cwd, 'DATA_DIR') } });
    await printed('etcdkit', ['put', 'KEY', 'old', `--endpoints=${stopped.endpoint}`], false);
    await stopped.stop();
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    await printed('etcdkit', ['put', 'KEY', 'new', `--endpoints=${etcd.endpoint}`], false);

    const environment = { ETCDCTL_ENDPOINTS: etcd.endpoint };
    for (const line of commandsOf(await printed('etcdkit', [], true))) {
      // A person would answer the question of `revert` on the terminal.
      const argv = [...line.split(' '), ...(line.startsWith('revert') ? ['--yes'] : [])];
      const { exitCode, stdout, stderr } = await runBinary('etcdkit', argv, { cwd, environment });
      expect(exitCode, `${line}: ${stdout}${stderr}`).toBe(0);
    }
    expect(existsSync(join(cwd, 'NEW_DIR/member'))).toBe(true);
  }, 120_000);
});

function commandsOf(screen: string): string[] {
  return screen.match(/(?<=^ {2}etcdkit )\S+( \S+)*/gm) ?? [];
}
