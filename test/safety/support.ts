import { expect } from 'vitest';
import { type CommandResult, runLine } from '../support/run-command.js';

/** Runs a line of etcdkit, without quotes, in this process. */
export async function run(line: string): Promise<CommandResult> {
  const environment = { ETCDCTL_COMMAND_TIMEOUT: '60s', ETCDCTL_DIAL_TIMEOUT: '60s' };
  const { stdout, stderr, exitCode } = await runLine('etcdkit', line.trim().split(/ +/), {
    environment,
  });
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}

/** Returns the output of a line that must succeed. */
export async function succeed(line: string): Promise<string> {
  const { stdout, stderr, exitCode } = await run(line);
  expect(exitCode, `${line}\n${stderr}`).toBe(0);
  return stdout;
}

export function expectRefusal({ exitCode, stderr }: CommandResult, reason: RegExp | string): void {
  expect(stderr).toMatch(reason);
  expect(exitCode, stderr).not.toBe(0);
}
