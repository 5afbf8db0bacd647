import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GaveUp, until } from '../../test/support/until.js';
import type { ServerProgram } from '../harness/server-process.js';

const LOG_TAIL = 2_000;

export const ROLES = ['member', 'grpc-proxy', 'serve --follow', 'backup follow', 'ui'] as const;
export type Role = (typeof ROLES)[number];

export interface ProcessPlan {
  readonly role: Role;
  /** The working directory, which is created. It has the log, and `tmp` for temporary files. */
  readonly directory: string;
  readonly program: ServerProgram;
  /** The path of `probe.cjs`, if the program is Node.js. */
  readonly probe: string | undefined;
  /** Where it serves clients, if it does. */
  readonly endpoint: string | undefined;
}

/** A heap after a garbage collection. */
export interface HeapBytes {
  /** Objects and buffers. */
  readonly live: number;
  /** The part of {@link live} that V8 has compiled. */
  readonly code?: number;
  /** The room that V8 keeps for new objects. */
  readonly young?: number;
}

interface Remains {
  readonly bytes: HeapBytes;
  /** The numbers of objects, by class. */
  readonly objects: Readonly<Record<string, number>>;
}

/** A program that runs for as long as the workload. */
export class AgedProcess {
  readonly plan: ProcessPlan;
  readonly #child: ChildProcess;
  readonly #ended = new AbortController();

  constructor(plan: ProcessPlan) {
    this.plan = plan;
    const { directory, program, probe } = plan;
    const temporary = join(directory, 'tmp');
    mkdirSync(temporary, { recursive: true });
    const log = openSync(join(directory, 'log'), 'a');
    const probeFlags = probe === undefined ? [] : ['--expose-gc', `--require=${probe}`];
    this.#child = spawn(program.command, [...probeFlags, ...program.args], {
      cwd: directory,
      stdio: probe === undefined ? ['ignore', log, log] : ['ignore', log, log, 'ipc'],
      env: { ...process.env, NODE_EXTRA_CA_CERTS: undefined, TMPDIR: temporary },
    });
    closeSync(log);
    this.#child.on('error', (error) => this.#ended.abort(error));
    this.#child.on('exit', (code, signal) => this.#ended.abort(code ?? signal));
  }

  /** @throws GaveUp if the process has ended */
  requirePid(): number {
    const { aborted, reason } = this.#ended.signal;
    if (!aborted && this.#child.pid !== undefined) return this.#child.pid;
    throw new GaveUp(`${this.plan.role} has ended (${reason}):\n${this.log().slice(-LOG_TAIL)}`);
  }

  log(): string {
    return readFileSync(join(this.plan.directory, 'log'), 'utf8');
  }

  /** Waits until a condition holds, and fails early if the process ends. */
  until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
    return until(`${this.plan.role} ${what}`, () => {
      this.requirePid();
      return holds();
    });
  }

  /** Has the probe collect the garbage, and returns what is left. */
  async ask<Question extends keyof Remains>(question: Question): Promise<Remains[Question]> {
    this.requirePid();
    this.#child.send(question);
    const [answer] = await once(this.#child, 'message', { signal: this.#ended.signal });
    return answer;
  }

  /** Sends the signal at once, so that it also works while this process exits. */
  async kill(): Promise<void> {
    if (this.#ended.signal.aborted) return;
    this.#child.kill('SIGKILL');
    await once(this.#ended.signal, 'abort');
  }
}
