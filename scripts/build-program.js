/**
 * Builds the files that the programs in bin/ load at startup. They are CommonJS, because Node.js
 * loads a few such files much faster than many ES modules:
 *
 *   dist/cli/start.cjs      loads the other files
 *   dist/cli/frequent.cjs   the commands that scripts call most, with the code that they always use
 *   dist/cli/rest.cjs       code that those commands use only sometimes, and more commands
 *   dist/cli/server.cjs     the server; server-rest.cjs has the parts that only some flags need
 */
import { join } from 'node:path';
import { build } from 'esbuild';
import { splitBundle } from './split-bundle.js';

/** The commands in `frequent.cjs`. That file also contains the modules that every command needs. */
const FREQUENT = ['del', 'get', 'put', 'version'].map((name) => `src/commands/${name}.ts`);
/** The modules that these commands import but usually do not use. */
const SELDOM = [
  'src/cli/args/suggestions.ts',
  'src/cli/printers/access-text.ts',
  'src/cli/printers/fields-printer.ts',
  'src/cli/printers/json-printer.ts',
  'src/cli/printers/protobuf-printer.ts',
  'src/cli/printers/role-text.ts',
  'src/cli/prompt.ts',
  ...['auth', 'cluster', 'lease', 'maintenance', 'watch'].map(
    (name) => `src/client/${name}-client.ts`,
  ),
  'src/proto/error-catalogue.ts',
  'src/proto/services.ts',
];
/**
 * Replaces `performance.now()`, because loading the module that provides it would take more CPU
 * time than most commands need for their own work.
 */
const MILLIS = 'const $millis=()=>{const[s,ns]=process.hrtime();return s*1e3+ns/1e6};';

/**
 * @param settings esbuild's settings for the ES modules
 * @param commandIds the ids of each program's commands
 * @returns the files to write, like esbuild's `outputFiles`
 */
export async function buildProgram(root, settings, commandIds) {
  const start = build({
    ...settings,
    format: 'cjs',
    define: { 'import.meta.dirname': '__dirname' },
    entryPoints: ['src/cli/start.ts'],
    outfile: join(root, 'dist/cli/start.cjs'),
    external: ['./main.js'],
  });
  const define = { 'performance.now': '$millis', COMMAND_IDS: JSON.stringify(commandIds) };
  const replacing = { ...settings, define, banner: { js: MILLIS } };
  const commands = await splitBundle(root, replacing, {
    directory: 'dist/cli',
    first: 'frequent.cjs',
    rest: 'rest.cjs',
    exports: ['src/program/frequent-commands.ts'],
    always: FREQUENT,
    later: SELDOM,
    copied: ['src/proto/gen/'],
    areFunctions: true,
  });
  return [...(await start).outputFiles, ...commands];
}

/**
 * Bundles the server. It runs faster from one CommonJS file: V8 treats the classes and functions of
 * such a file as constants, whereas in bundled ES modules it looks them up at every use.
 * @param settings esbuild's settings for the ES modules
 * @returns the files to write, like esbuild's `outputFiles`
 */
export function buildServer(root, settings) {
  return splitBundle(root, settings, {
    directory: 'dist/cli',
    first: 'server.cjs',
    rest: 'server-rest.cjs',
    exports: ['src/cli/server-program.ts'],
    always: ['src/server/serve.ts', 'src/storage/backend/lmdb.ts'],
  });
}
