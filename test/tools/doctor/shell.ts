import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { binaryPath } from '../../support/binary.js';
import { REAL_ETCD } from '../../support/real-programs.js';

/** What `doctor -w json` prints, and its exit code. */
export interface Diagnosis {
  readonly healthy: boolean;
  readonly verdicts: readonly Verdict[];
  readonly omissions: readonly string[];
  readonly exitCode: number;
}

/** Runs commands as if a user had pasted them. `etcdkit` and `etcd` are on the shell's PATH. */
export class Shell {
  readonly directory: string;
  /** The variables that the user has exported. */
  variables: Readonly<Record<string, string>> = {};
  readonly #children: ChildProcess[] = [];

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Creates a program that runs `line` with `sh`, and puts it on the PATH. */
  async install(name: string, line: string): Promise<void> {
    const path = join(this.directory, 'bin', name);
    await writeFile(path, `#!/bin/sh\n${line}\n`);
    await chmod(path, 0o755);
  }

  static async open(directory: string): Promise<Shell> {
    await mkdir(join(directory, 'bin'));
    const shell = new Shell(directory);
    await shell.install('etcdkit', `exec '${process.execPath}' '${binaryPath('etcdkit')}' "$@"`);
    await shell.install('etcd', `exec '${REAL_ETCD}' "$@"`);
    return shell;
  }

  /** Starts a command that does not end by itself. */
  start(command: string, environment: Readonly<Record<string, string>> = {}): ChildProcess {
    const child = this.#spawn(`exec ${command}`, environment);
    this.#children.push(child);
    return child;
  }

  /** Runs a command. @throws Error with its output if it fails */
  async run(command: string): Promise<string> {
    const { output, exitCode } = await this.#finish(command);
    if (exitCode !== 0) throw new Error(`${command} ended with ${exitCode}: ${output}`);
    return output;
  }

  async diagnose(...words: readonly string[]): Promise<Diagnosis> {
    const command = ['etcdkit doctor -w json', ...words].join(' ');
    const { output, exitCode } = await this.#finish(command);
    // What was slow in the past depends on the load of the machine, and on earlier tests.
    return { ...JSON.parse(output), incidents: undefined, exitCode };
  }

  async stop(): Promise<void> {
    for (const child of this.#children) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      child.kill('SIGKILL');
      await once(child, 'exit');
    }
  }

  async #finish(command: string): Promise<{ readonly output: string; readonly exitCode: number }> {
    const child = this.#spawn(command, {});
    const ended = once(child, 'close');
    const [output, errors] = await Promise.all([
      child.stdout === null ? '' : text(child.stdout),
      child.stderr === null ? '' : text(child.stderr),
    ]);
    const [code] = await ended;
    return { output: output === '' ? errors : output, exitCode: code ?? -1 };
  }

  #spawn(command: string, environment: Readonly<Record<string, string>>): ChildProcess {
    const path = `${join(this.directory, 'bin')}:${process.env.PATH}`;
    return spawn('sh', ['-c', command], {
      cwd: this.directory,
      env: { PATH: path, ...this.variables, ...environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  }
}
