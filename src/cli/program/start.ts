/**
 * The first code that runs in the process, called by the files in `bin/`. It loads one of the three
 * parts of the program: a frequent command such as `get` without oclif (`shortcut.ts`), any other
 * command with oclif, or the server. src/cli/DESIGN.md gives the reasons.
 */
import { CompileCache, NEEDS_OWN_LOADER } from '../../base/platform/process/compile-cache.js';
import { runtimeObstacle } from '../../base/platform/process/node-release.js';
import { honourNohup } from '../../base/platform/process/nohup.js';
import { programArguments } from '../../base/platform/process/program-arguments.js';
import { withShellAndHome } from '../../base/platform/process/shell-and-home.js';
import { widenThreadPool } from '../../base/platform/process/thread-pool.js';
import type { ProgramName } from '../catalog/programs.js';
import type * as serverProgram from '../serve/server-program.js';
import { endBySignals } from './first-process.js';
import { DIST, loadPart } from './load-part.js';
import type * as oclifProgram from './oclif-program.js';
import type * as shortcut from './shortcut.js';

/**
 * The ids of each program's commands, and of the commands that can run without oclif. The build
 * fills in both constants from oclif's manifest, because reading that large file would slow the
 * start.
 */
declare const COMMAND_IDS: Readonly<Record<ProgramName, readonly string[]>>;
declare const SHORTCUT_IDS: readonly string[];

/** The commands that compress or decompress whole databases. */
const PACKING_COMMANDS = /^(backup|snapshot):/;

const obstacle = runtimeObstacle();
if (obstacle !== undefined) {
  process.stderr.write(`Error: ${obstacle}\n`);
  process.exit(1);
}

const cache = NEEDS_OWN_LOADER ? undefined : new CompileCache(DIST);
let isCacheClosed = false;

/** Runs the program under one of its names, then ends the process. */
export async function start(program: ProgramName): Promise<void> {
  // If the command waits for a promise that nothing will ever settle, the event loop becomes empty
  // and Node.js exits. That must not look like a success, so preset 13, Node's code for an
  // unsettled top-level await. A command that ends normally replaces this code.
  process.exitCode = 13;
  endBySignals(process);
  honourNohup();
  const argv = programArguments();
  const plugins = process.env.ETCDKIT_PLUGINS ?? '';
  const ids = COMMAND_IDS[program];
  const id = likelyCommand(ids, argv);
  if (PACKING_COMMANDS.test(id)) widenThreadPool();
  process.once('exit', (code) => closeCache(code === 0 ? id : `${id} failed`));
  // Node.js loads plugins, and they must get the same classes as the program.
  const usedCache = plugins === '' ? cache : undefined;
  if (usedCache !== undefined && SHORTCUT_IDS.includes(id)) {
    const { runShortcut } = loadPart('shortcut', usedCache) as typeof shortcut;
    if (await runShortcut(id, program, ids, argv)) return;
  }
  const loaded = await withShellAndHome(async () => loadPart('commands', usedCache));
  const { runWithOclif } = loaded as typeof oclifProgram;
  return runWithOclif(program, argv, plugins, () => closeCache(`${id} started`));
}

/** Loads the server, for the program `etcd` and the command `serve`. */
export function loadServer(): typeof serverProgram {
  honourNohup();
  const loaded = loadPart('server', cache) as typeof serverProgram;
  closeCache('serve');
  return loaded;
}

/**
 * Saves the compiled code for this kind of run, once. A process that changes V8's flags must do so
 * first, because V8 would refuse the code that is saved after that.
 */
function closeCache(run: string): void {
  if (!isCacheClosed) cache?.save(run);
  isCacheClosed = true;
}

/**
 * Guesses the id of the command, to choose what to load. The exact search of `args/command-tree.ts`
 * needs the flags, which are not loaded yet. A wrong guess only costs time.
 */
function likelyCommand(ids: readonly string[], argv: readonly string[]): string {
  const all = `\n${ids.join('\n')}\n`;
  let group = '';
  for (const word of argv) {
    if (ids.includes(group + word)) return group + word;
    if (all.includes(`\n${group}${word}:`)) group += `${word}:`;
  }
  return '';
}
