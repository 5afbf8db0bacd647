/** Loads a part of the built program, and keeps its code available. See src/cli/DESIGN.md. */

import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BundleLoader } from '../../base/platform/process/bundle-loader.js';
import type { CompileCache } from '../../base/platform/process/compile-cache.js';

/** The build puts this module into dist/cli/start.cjs. */
export const DIST: string = dirname(__dirname);

interface Part {
  /** The first file. All paths are relative to dist. */
  readonly entry: string;
  /** The files that it may load later. */
  readonly files: RegExp;
  /** The file that stands in for the package oclif. */
  readonly oclif: string;
}

const COMMAND_FILES = /^(commands.|chunks.program-).*\.cjs$/;
const PARTS = {
  shortcut: { entry: 'cli/shortcut.cjs', files: COMMAND_FILES, oclif: 'cli/shortcut-base.cjs' },
  commands: { entry: 'cli/oclif-program.cjs', files: COMMAND_FILES, oclif: 'cli/oclif-bundle.cjs' },
  server: {
    entry: 'cli/server.cjs',
    files: /^chunks.server-.*\.cjs$/,
    oclif: 'cli/oclif-bundle.cjs',
  },
} satisfies Record<string, Part>;

const OCLIF_MODULES = ['@oclif/core/command', '@oclif/core/config', '@oclif/core/settings'];

/** A process that lives this long reads the rest of its files, which an update would remove. */
const READ_AHEAD_MILLIS = 2000;
/** Node's loader can read a file only by running it, which costs far more. */
const LOAD_AHEAD_MILLIS = 10_000;

let readAheadTimer: NodeJS.Timeout | undefined;

/**
 * Returns the exports of a part.
 * @param cache without it, Node's loader runs the same files, with the installed oclif
 */
export function loadPart(name: keyof typeof PARTS, cache: CompileCache | undefined): unknown {
  const part: Part = PARTS[name];
  const entry = join(DIST, part.entry);
  if (cache === undefined) {
    readAheadAfter(LOAD_AHEAD_MILLIS, part, require);
    return require(entry);
  }
  const aliases = new Map(OCLIF_MODULES.map((module) => [module, join(DIST, part.oclif)]));
  const loader = new BundleLoader(cache, aliases);
  readAheadAfter(READ_AHEAD_MILLIS, part, (path) => loader.readAhead(path));
  return loader.load(entry);
}

function readAheadAfter(millis: number, part: Part, read: (path: string) => void): void {
  const readFiles = (): void => {
    try {
      for (const name of lateFiles()) {
        if (part.files.test(name)) read(join(DIST, name));
      }
    } catch {
      // The process may never need the remaining files. If it does, it gets the error then.
    }
  };
  // The part that was loaded last runs the process, as the server does after `serve`.
  clearTimeout(readAheadTimer);
  readAheadTimer = setTimeout(readFiles, millis).unref();
}

/** Lists the files that any part may load after its start. */
function lateFiles(): string[] {
  const chunks = readdirSync(join(DIST, 'chunks'));
  const commands = readdirSync(join(DIST, 'commands'), { recursive: true, encoding: 'utf8' });
  return [...chunks.map((name) => `chunks/${name}`), ...commands.map((name) => `commands/${name}`)];
}
