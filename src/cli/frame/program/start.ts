/**
 * The first code that runs in the process, called by the files in `bin/`. It guesses the command,
 * and loads the program in the fastest way that can run it. There are three ways:
 * - A frequent command such as `get` runs from a small bundle without oclif (`shortcut.ts`).
 * - Any other command runs through oclif. Like the first way, this one uses `CodeLoader`, which
 *   keeps V8's compiled code in a file between runs: the compile cache.
 * - With plugins or source maps, oclif is loaded by Node's own loader, without that cache.
 *
 * src/cli/DESIGN.md has the details.
 */
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { CodeLoader, type Require } from '../../../base/platform/process/code-loader.js';
import { honourNohup } from '../../../base/platform/process/nohup.js';
import { programArguments } from '../../../base/platform/process/program-arguments.js';
import { SYSTEM_NAME } from '../../../base/platform/process/system-name.js';
import { widenThreadPool } from '../../../base/platform/process/thread-pool.js';
import type * as serverProgram from '../../serve/server-program.js';
import type { ProgramName } from '../catalog/programs.js';
import { wantsDebug } from './debug-flag.js';
import { endBySignals } from './first-process.js';
import type * as oclifProgram from './oclif-program.js';

/**
 * The ids of each program's commands, and of the commands that can run without oclif. The build
 * fills in both constants from oclif's manifest, because reading that large file would slow the
 * start.
 */
declare const COMMAND_IDS: Readonly<Record<ProgramName, readonly string[]>>;
declare const SHORTCUT_IDS: readonly string[];

/** Modules that take long to load. oclif or many commands import them, but few runs use them. */
const SELDOM_USED = [
  'lilconfig',
  'minimatch',
  'tinyglobby',
  'node:child_process',
  'node:crypto',
  'node:http',
  'node:perf_hooks',
  'node:readline',
  'node:tls',
  'node:tty',
  'node:worker_threads',
  'node:zlib',
];

/** The files in which the build puts code that several commands import. */
const SHARED_CHUNK = /-chunk-\w+\.cjs$/;
/**
 * A shared chunk is loaded only when it is first used, to save time at the start. After this time,
 * the remaining chunks are loaded anyway, because an update of the package may remove their files
 * while a long command is still running.
 */
const DEFERRAL_MILLIS = 10_000;

/** The commands that compress or decompress whole databases. */
const PACKING_COMMANDS = /^(backup|snapshot):/;

/** The exports of shortcut.cjs: `runShortcut`, with the commands filled in. */
interface Shortcut {
  run(program: ProgramName, ids: readonly string[], argv: readonly string[]): Promise<boolean>;
}

/**
 * Whether this process runs a server, and so must not save the compile cache when it exits. A server
 * changes V8's flags, and V8 accepts cached code only under the flags with which it was compiled.
 */
let isServer = false;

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
  if (wantsDebug(argv)) process.setSourceMapsEnabled(true);
  // Only Node's own loader reads source maps, and shares its modules with plugins.
  if (plugins !== '' || wantsDebug(argv) || process.sourceMapsEnabled) {
    skipSystemProbes(require);
    const loaded: typeof oclifProgram = require(join(__dirname, 'oclif-program.cjs'));
    return loaded.runWithOclif(program, argv, plugins);
  }
  const ids = COMMAND_IDS[program];
  const id = likelyCommand(ids, argv);
  if (PACKING_COMMANDS.test(id)) widenThreadPool();
  let loader: CodeLoader;
  process.once('exit', (code) => {
    if (!isServer) loader?.keepCompiled(code === 0 ? id : `${id} failed`);
  });
  if (SHORTCUT_IDS.includes(id)) {
    loader = loaderOf('shortcut.cjs');
    if (await (loader.load() as Shortcut).run(program, ids, argv)) return;
  }
  loader = loaderOf('oclif-program.cjs');
  skipSystemProbes(loader.require);
  return (loader.load() as typeof oclifProgram).runWithOclif(program, argv, plugins);
}

function loaderOf(name: string): CodeLoader {
  const entry = join(__dirname, name);
  const loader = new CodeLoader(entry, dirname(__dirname), ['@oclif/core'], SELDOM_USED);
  loader.defer(SHARED_CHUNK);
  const loadRest = (): void => {
    try {
      loader.loadDeferred();
    } catch {
      // The command may never need the file that failed. If it does, it gets the error then.
    }
  };
  setTimeout(loadRest, DEFERRAL_MILLIS).unref();
  return loader;
}

/** Loads the server, with the compiled code of an earlier start. */
export function loadServer(): typeof serverProgram {
  isServer = true;
  honourNohup();
  const entry = join(__dirname, 'server.cjs');
  if (process.sourceMapsEnabled) return require(entry);
  // Protect the server's compile cache with a checksum. Damaged code from that file could keep a
  // member from starting, or make it store wrong data.
  const { createHash }: typeof import('node:crypto') = createRequire(entry)('node:crypto');
  const checksum = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest();
  const loader = new CodeLoader(entry, dirname(__dirname), [], [], checksum);
  const loaded = loader.load() as typeof serverProgram;
  loader.keepCompiled('load');
  return loaded;
}

/**
 * Guesses the id of the command, to choose what to load. This file is not in the compile cache, and
 * is compiled anew at each start, so including the exact search of `args/command-tree.ts` would
 * slow every command. A wrong guess only costs time.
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

/**
 * Replaces the functions with which oclif examines the system at each start; it has no setting for
 * them. They fail for a user who is not in /etc/passwd, as in many containers, start PowerShell on
 * Windows, and load ES modules to detect WSL.
 */
function skipSystemProbes(load: Require): void {
  const os = load('node:os') as { homedir(): string };
  try {
    os.homedir();
  } catch {
    os.homedir = () => '/';
  }
  const file = join(load.resolve('@oclif/core/package.json'), '../lib/util/os.js');
  Object.assign(load(file) as object, {
    getPlatform: async () => SYSTEM_NAME,
    getShell: async () => basename(process.env.SHELL ?? 'unknown'),
  });
}
