import { CodeLoader } from '../platform/code-loader.js';
import type * as program from './main.js';
import type { ProgramName } from './programs.js';

/** The exports of `src/program/frequent-commands.ts`. */
interface FrequentCommands {
  start(name: ProgramName, loadProgram: () => Promise<typeof program>): Promise<void>;
  /** Whether the finished command exercised most of the code that other commands need. */
  ranTypically(): boolean;
}

/**
 * Runs the program under one of its names, then ends the process. The build writes this file as a
 * CommonJS module, because Node.js starts CommonJS modules faster.
 */
export async function start(name: ProgramName): Promise<void> {
  const loader = new CodeLoader(import.meta.dirname, require);
  const commands = loader.load('frequent.cjs') as FrequentCommands;
  process.once('exit', (exitCode) => {
    if (exitCode === 0 && commands.ranTypically()) loader.keepCompiled();
  });
  // Exit with 13, as an ES module would, if the event loop becomes empty before the command has
  // ended. Otherwise `main` replaces this exit code.
  process.exitCode = 13;
  await commands.start(name, loadProgram);
}

/** Loads the ES modules, which contain all commands. */
async function loadProgram(): Promise<typeof program> {
  // Node 22 and later can cache the compiled code of modules.
  const nodeModule = await import('node:module');
  (nodeModule as { enableCompileCache?: () => void }).enableCompileCache?.();
  return import('./main.js');
}
