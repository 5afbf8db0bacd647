import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { errorMessage } from '../../src/base/errors.js';
import { shellWord } from '../../src/base/shell-word.js';
import type { Limits } from './options.js';
import type { BenchParts } from './parts.js';
import {
  cpuSecondsOfTree,
  killLeaves,
  killTree,
  peakOf,
  terminateChildren,
} from './process-tree.js';
import { MEBIBYTE } from './rounds.js';
import type { ToolRun } from './tool-process.js';

const POLL_MILLIS = 10;
const TAIL = 1000;
const COMMAND_TIMEOUT = '10m';
/** A command that waits for something is cut off after this multiple of the CPU limit. */
const WALL_FACTOR = 5;

export interface ShellRun extends ToolRun {
  /** User and system time of all processes of the command. */
  readonly cpuSeconds: number;
  /** The limit that ended the command. Its figures are then lower bounds. */
  readonly cutOff: 'CPU' | 'memory' | 'wall time' | undefined;
  readonly code: number | null;
  /** The end of stdout. */
  readonly output: string;
  /** The end of stderr. */
  readonly errors: string;
}

export interface ShellOptions {
  readonly variables?: Readonly<Record<string, string>>;
  readonly limits?: Limits;
  /**
   * For a command that does not end by itself. It gets SIGTERM when this resolves. `output` is
   * its stdout.
   */
  readonly until?: ((output: Readable) => Promise<void>) | undefined;
}

/** Returns shell functions that start our `etcdkit`, and the real `etcdctl` and `etcdutl`. */
export function toolFunctions({ tool }: Pick<BenchParts, 'tool'>): string {
  const programs = {
    etcdkit: tool('ours', 'etcdkit'),
    etcdctl: tool('etcd', 'etcdctl'),
    etcdutl: tool('etcd', 'etcdutl'),
  };
  return Object.entries(programs)
    .map(([name, { command, args }]) => {
      const line = `command ${[command, ...args].map(shellWord).join(' ')}`;
      if (name !== 'etcdctl') return `${name}() { ${line} "$@"; }`;
      // etcdctl's get sets its deadline before it reads the variable, and refuses to have both.
      return `${name}() (unset ETCDCTL_COMMAND_TIMEOUT; ${line} --command-timeout=${COMMAND_TIMEOUT} "$@")`;
    })
    .join('\n');
}

/** Runs and measures commands of bash that use {@link toolFunctions}, in one directory. */
export class Shell {
  readonly #functions: string;
  readonly #directory: string;
  readonly #environment: NodeJS.ProcessEnv;

  /** @param functions further definitions of shell functions */
  constructor(
    parts: Pick<BenchParts, 'tool' | 'directory'>,
    directory: string,
    functions: string = '',
  ) {
    this.#functions = `${toolFunctions(parts)}\n${functions}`;
    this.#directory = directory;
    // Nothing is inherited that could name a cluster, a login or a context of the user.
    this.#environment = {
      PATH: process.env.PATH,
      HOME: parts.directory,
      TMPDIR: parts.directory,
      ETCDCTL_COMMAND_TIMEOUT: COMMAND_TIMEOUT,
      ETCDCTL_DIAL_TIMEOUT: '30s',
    };
  }

  /** Runs a command, and rejects unless it exits with 0. */
  async succeed(command: string, options: ShellOptions = {}): Promise<ShellRun> {
    const run = await this.run(command, options);
    if (run.code !== 0) throw new Error(`${command}: exit ${run.code}\n${run.errors}`);
    return run;
  }

  async run(command: string, { variables, limits, until }: ShellOptions = {}): Promise<ShellRun> {
    const script = `${this.#functions}\n{ ${command}\n} 3>&-; code=$?; times >&3; exit $code`;
    const started = performance.now();
    const child = spawn('bash', ['-o', 'pipefail', '-c', script], {
      cwd: this.#directory,
      env: { ...this.#environment, ...variables },
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
    const streams = child.stdio.slice(1) as [Readable, Readable, Readable];
    const [output, errors, times] = [tailOf(streams[0]), tailOf(streams[1]), tailOf(streams[2])];
    const kill = (): void => killTree(child.pid);
    const seconds = (): number => (performance.now() - started) / 1000;
    let peak = 0;
    let cutOff: ShellRun['cutOff'];
    const timer = setInterval(() => {
      peak = Math.max(peak, peakOf(child.pid));
      cutOff ??= limits && passedLimit(limits, cpuSecondsOfTree(child.pid), peak, seconds());
      if (cutOff !== undefined) killLeaves(child.pid);
    }, POLL_MILLIS);
    process.on('exit', kill);
    const closed = once(child, 'close').finally(() => {
      clearInterval(timer);
      process.off('exit', kill);
    });
    const stopped = until?.(streams[0]).finally(() => {
      if (child.exitCode === null) terminateChildren(child.pid);
    });
    const [, waited] = await Promise.allSettled([closed, stopped]);
    const [code] = await closed;
    if (waited.status === 'rejected' && cutOff === undefined) {
      throw new Error(`${errorMessage(waited.reason)}\n${errors()}`);
    }
    const cpuSeconds = childSecondsOf(times());
    return {
      seconds: seconds(),
      peak,
      cpuSeconds,
      cutOff,
      code,
      output: output(),
      errors: errors(),
    };
  }
}

/**
 * Waits until a command prints some text, and rejects if it ends before that.
 * @returns the latest output, which contains the text
 */
export function printed(output: Readable, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let seen = '';
    const read = (chunk: Buffer): void => {
      seen = seen.slice(-TAIL) + chunk.toString('latin1');
      if (!seen.includes(text)) return;
      output.off('data', read);
      resolve(seen);
    };
    const fail = (): void =>
      reject(new Error(`it ended before it printed ${JSON.stringify(text)}`));
    if (output.readableEnded) fail();
    output.on('data', read).once('end', fail);
  });
}

function passedLimit(limits: Limits, cpu: number, peak: number, wall: number): ShellRun['cutOff'] {
  if (cpu > limits.cpuSeconds) return 'CPU';
  if (peak > limits.mebibytes * MEBIBYTE) return 'memory';
  return wall > limits.cpuSeconds * WALL_FACTOR ? 'wall time' : undefined;
}

function tailOf(stream: Readable): () => string {
  let text = '';
  stream.on('data', (chunk: Buffer) => {
    text = (text + chunk.subarray(-TAIL).toString()).slice(-TAIL);
  });
  return () => text.trim();
}

/** Reads the output of bash's `times`, whose second line is about the shell's children. */
function childSecondsOf(times: string): number {
  return [...times.matchAll(/(\d+)m([\d.]+)s/g)]
    .slice(2)
    .reduce((sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds), 0);
}
