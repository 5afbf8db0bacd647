import { spawn } from 'node:child_process';
import { peakOf } from './process-tree.js';
import type { ServerProgram } from './server-process.js';

/**
 * Interval at which the peak memory of the process is read. Linux records the peak, so only a rise
 * in the last moments of the process can be missed.
 */
const POLL_MILLIS = 10;
const ERROR_TAIL = 1000;

/** The programs of etcd, and etcdkit for the commands that etcd does not have. */
export type ToolName = 'etcd' | 'etcdctl' | 'etcdutl' | 'etcdkit';

export interface ToolRun {
  readonly seconds: number;
  /** Peak use of physical memory in bytes, summed over the process and its running children. */
  readonly peak: number;
}

/** Runs a command until it ends. Rejects with its error output if it fails. */
export function runTool(
  program: ServerProgram,
  args: readonly string[],
  environment: NodeJS.ProcessEnv = {},
): Promise<ToolRun> {
  return new Promise((resolve, reject) => {
    const started = performance.now();
    const child = spawn(program.command, [...program.args, ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { ...process.env, ETCDCTL_API: '3', ...environment },
    });
    let peak = 0;
    let errors = '';
    child.stderr.on('data', (chunk: Buffer) => {
      errors = (errors + chunk.toString()).slice(-ERROR_TAIL);
    });
    const timer = setInterval(() => {
      peak = Math.max(peak, peakOf(child.pid));
    }, POLL_MILLIS);
    child.once('error', (error) => {
      clearInterval(timer);
      reject(error);
    });
    child.once('exit', (code) => {
      const seconds = (performance.now() - started) / 1000;
      clearInterval(timer);
      if (code === 0) resolve({ seconds, peak });
      else reject(new Error(`${program.command} ${args.join(' ')}: exit ${code}\n${errors}`));
    });
  });
}
