import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import Diff from '../../../src/commands/diff.js';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import Revert from '../../../src/commands/revert.js';
import Undelete from '../../../src/commands/undelete.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import { CLOCK_REUSE_MILLIS } from '../../../src/member/proposals/pending-requests.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { type CommandOptions, type CommandResult, runCommand } from '../../support/run-command.js';

const COMMANDS = {
  diff: Diff,
  get: Get,
  history: History,
  revert: Revert,
  undelete: Undelete,
  'wal-grep': WalGrep,
};

/** Returns a function that runs a line of words without quotes against a server. */
export function commandsFor(endpoint: string) {
  return (line: string, options: CommandOptions = {}): Promise<CommandResult> => {
    const [name, ...argv] = line.replace(/^etcdkit /, '').split(' ');
    const connection = [`--endpoints=${endpoint}`, PATIENT_COMMAND];
    const command = COMMANDS[name as keyof typeof COMMANDS];
    const own = line.includes('--endpoints') ? [] : connection;
    return runCommand(command, [...own, ...argv], { program: 'etcdkit', ...options });
  };
}

/** Matches the stderr of a command that has only said where the keys of its plan come from. */
export const ONLY_ORIGIN = expect.stringMatching(/^From .*\n$/);

export async function output(running: Promise<CommandResult>, exitCode = 0): Promise<string> {
  const result = await running;
  expect(result.exitCode, result.stdout + result.stderr).toBe(exitCode);
  return result.stdout;
}

/** Returns a time that a member tells apart from the writes before and after it. */
export async function mark(): Promise<string> {
  await sleep(120);
  const time = new Date().toISOString();
  await sleep(5);
  return time;
}

/** When a client sent a write, and when it had the answer. */
export interface Truth {
  readonly sent: number;
  readonly answered: number;
}

export async function timed<T>(write: () => Promise<T>): Promise<Truth & { result: T }> {
  const sent = Date.now();
  const result = await write();
  return { sent, answered: Date.now(), result };
}

export interface ChangeRecord {
  readonly key: string;
  readonly type: string;
  readonly mod_revision: number;
  readonly time_not_before?: string;
  readonly time_not_after?: string;
}

export function recordsOf(jsonl: string): ChangeRecord[] {
  return jsonl
    .trim()
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}

/** Checks that the bounds of a change allow for its true time. Returns how far apart they are. */
export function widthOf(record: ChangeRecord | undefined, { sent, answered }: Truth): number {
  expect(record).toBeDefined();
  const notBefore = Date.parse(record?.time_not_before ?? '') || 0;
  const notAfter = Date.parse(record?.time_not_after ?? '') || Infinity;
  expect(notBefore, JSON.stringify(record)).toBeLessThanOrEqual(answered);
  expect(notAfter, JSON.stringify(record)).toBeGreaterThanOrEqual(sent);
  return notAfter - notBefore;
}

/** Returns the command that the output of a revert names for undoing it. */
export function undoOf(stdout: string): string {
  return /^to undo this: (.*)$/m.exec(stdout)?.[1] ?? 'no undo';
}

/** Sets the clock back by a day until the test ends. Returns a function that moves it on. */
export function movableClock(): (millis: number) => Promise<void> {
  const { wallMillis } = nodeClock;
  let offset = -86_400_000;
  nodeClock.wallMillis = () => wallMillis() + offset;
  onTestFinished(() => {
    nodeClock.wallMillis = wallMillis;
  });
  return async (millis) => {
    offset += millis;
    // Else the next write could get a time from before the jump, which no real pause allows.
    const staleAfter = nodeClock.monotonicMillis() + CLOCK_REUSE_MILLIS;
    while (nodeClock.monotonicMillis() < staleAfter) await setImmediate();
  };
}
