import { execFileSync, spawnSync } from 'node:child_process';
import { relative } from 'node:path';
import type { Reporter, TestCase, TestModule } from 'vitest/node';

const MAX_LINE_CHARACTERS = 240;

interface RunningFile {
  readonly timer: NodeJS.Timeout;
  readonly tests: Set<TestCase>;
}

/**
 * Ends the run when a test file outlasts its deadline, and says what it was waiting for.
 *
 * Vitest's own timeouts run inside the worker. They do not cover imports or a blocked event loop,
 * and they start anew for each test and hook. Without this, a run with one such file would never
 * end, and never name it.
 */
export class HangReporter implements Reporter {
  readonly #deadlineMillis: number;
  readonly #running = new Map<string, RunningFile>();

  constructor(deadlineMillis: number) {
    this.#deadlineMillis = deadlineMillis;
  }

  onTestModuleQueued({ moduleId }: TestModule): void {
    const tests = new Set<TestCase>();
    // The timer of a worker that has crashed must not keep Vitest from ending.
    const timer = setTimeout(() => this.#giveUp(moduleId, tests), this.#deadlineMillis).unref();
    this.#running.set(moduleId, { timer, tests });
  }

  onTestCaseReady(test: TestCase): void {
    this.#running.get(test.module.moduleId)?.tests.add(test);
  }

  onTestCaseResult(test: TestCase): void {
    this.#running.get(test.module.moduleId)?.tests.delete(test);
  }

  onTestModuleEnd({ moduleId }: TestModule): void {
    clearTimeout(this.#running.get(moduleId)?.timer);
    this.#running.delete(moduleId);
  }

  #giveUp(path: string, tests: ReadonlySet<TestCase>): never {
    const seconds = this.#deadlineMillis / 1000;
    console.error(
      `\n${relative('.', path)} has not ended in ${seconds} s: it hangs or has crashed`,
    );
    // A worker reports in batches, so one that is blocked may be some tests further.
    for (const { fullName } of tests) console.error(`Last known test: ${fullName}`);
    if (process.platform === 'linux') showAndKillDescendants();
    process.exit(1);
  }
}

/** The table has the CPU time of each process, and the function of the kernel in which it waits. */
function showAndKillDescendants(): void {
  const columns = 'pid,ppid,stat,etime,time,wchan:20,args';
  const table = execFileSync('ps', ['-e', '-ww', '--forest', '-o', columns], { encoding: 'utf8' });
  const [heading, ...rows] = table.split('\n');
  console.error(heading);
  const descendants = new Set<string>();
  // In a forest, a parent comes before its children.
  for (const row of rows) {
    const [id = '', parent = ''] = row.trim().split(/ +/, 2);
    if (parent !== String(process.pid) && !descendants.has(parent)) continue;
    descendants.add(id);
    console.error(row.slice(0, MAX_LINE_CHARACTERS));
  }
  // Unlike `process.kill`, this passes over those that have ended, such as `ps`.
  spawnSync('kill', ['-KILL', ...descendants]);
}
