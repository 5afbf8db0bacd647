import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { peakOf } from './process-tree.js';
import type { ServerProgram } from './server-process.js';
import type { ToolRun } from './tool-process.js';

/** The requests of a browser for the first view. Those of one step are sent together. */
const STEPS = [[''], ['page.js', 'page.css'], ['api/overview'], ['api/activity', 'api/changes']];

interface ViewOptions {
  /** Chooses the period of the view. */
  readonly query?: string;
  readonly environment?: NodeJS.ProcessEnv;
  /** Makes further requests after the first view. Its time does not count. */
  readonly whileOpen?: (get: (path: string) => Promise<void>) => Promise<void>;
}

/** Measures from the start of `etcdkit ui` until it has answered all that the first view needs. */
export function firstView(
  program: ServerProgram,
  flags: readonly string[],
  { query = '', environment = {}, whileOpen }: ViewOptions = {},
): Promise<ToolRun> {
  const started = performance.now();
  return withUi(program, flags, environment, async (url, pid) => {
    const get = async (path: string): Promise<void> => {
      const response = await fetch(url + path + (path.startsWith('api/') ? query : ''));
      const body = await response.text();
      if (!response.ok) throw new Error(`ui: ${path}: ${body}`);
    };
    for (const paths of STEPS) await Promise.all(paths.map(get));
    const run = { seconds: (performance.now() - started) / 1000, peak: peakOf(pid) };
    await whileOpen?.(get);
    return run;
  });
}

/** Runs `etcdkit ui` for as long as `use` does. */
export async function withUi<Result>(
  program: ServerProgram,
  flags: readonly string[],
  environment: NodeJS.ProcessEnv,
  use: (url: string, pid: number | undefined) => Promise<Result>,
): Promise<Result> {
  const child = spawn(program.command, [...program.args, 'ui', ...flags], {
    env: { ...process.env, ...environment },
  });
  const ended = once(child, 'exit');
  try {
    const [url] = await Promise.race([once(child.stdout, 'data'), ended]);
    if (!Buffer.isBuffer(url)) throw new Error(`ui has ended: ${child.stderr.read()}`);
    return await use(`${url}`.trim(), child.pid);
  } finally {
    child.kill();
    await ended;
  }
}
