/**
 * Builds dist/ from src/ and writes oclif.manifest.json. It runs during `npm ci`, so it must be
 * fast.
 *
 *   dist/cli/start.cjs                       started by the programs in bin/
 *   dist/cli/server.cjs, server-rest.cjs     the server
 *   dist/cli/frequent.cjs, rest.cjs          the commands that scripts call often
 *   dist/cli/main.js                         the program with all commands
 *   dist/server/..., dist/offline/...        programs for worker threads
 *   dist/commands/...                        one file for each command, as oclif expects
 *   dist/chunks/...                          code that several of these files share
 *   dist/index.js, testing.js, dist/types    the exports of the package and their types
 *   dist/commonjs/, dist/node/               the same exports for `require`, and for Node.js
 *
 * With --no-types no type declarations are written; tests don't need them.
 */
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildLibrary } from './build-library.js';
import { buildProgram, buildServer } from './build-program.js';

const root = fileURLToPath(new URL('..', import.meta.url));
process.chdir(root);

/**
 * Packages that can't be bundled, because they load native modules or their own files by path.
 * bcrypt, koffi and similar packages need not be listed: they are loaded in a way that esbuild does
 * not follow. Amazon's SDK stays outside because of its size: every bundle would get a copy.
 */
const EXTERNAL = ['lmdb', '@aws-sdk/*', '@smithy/*'];

const commandFiles = readdirSync('src/commands', { recursive: true })
  .filter((name) => name.endsWith('.ts'))
  .map((name) => `src/commands/${name}`);
/** Programs that run in worker threads, started through `src/platform/worker-program.ts`. */
const workerFiles = [
  'src/server/audit/audit-worker.ts',
  'src/server/backup/backup-worker.ts',
  'src/server/threads/connection-worker.ts',
  'src/offline/hash-worker.ts',
];
const libraryFiles = ['src/index.ts', 'src/testing.ts'];

const settings = {
  write: false,
  bundle: true,
  platform: 'node',
  target: 'node20',
  minifySyntax: true,
  minifyWhitespace: true,
  legalComments: 'none',
  external: EXTERNAL,
};
const moduleSettings = {
  ...settings,
  outbase: 'src',
  outdir: 'dist',
  format: 'esm',
  // Bundled CommonJS packages use `require` for Node.js modules.
  banner: {
    js: "import{createRequire as $createRequire}from'node:module';import{pathToFileURL as $toUrl}from'node:url';const $url=import.meta.url??$toUrl(__filename).href,require=$createRequire($url);",
  },
  // `import.meta` is empty if a user bundles these files as CommonJS.
  define: { 'import.meta.url': '$url' },
};
const bundle = await build({
  ...moduleSettings,
  entryPoints: ['src/cli/main.ts', 'src/cli/drop-in-names.ts', ...commandFiles, ...libraryFiles],
  chunkNames: 'chunks/[name]-[hash]',
  splitting: true,
  metafile: true,
});
// Each worker program is one file. Node.js opens all chunks of a program at once, and a server that
// starts a thread may have few file descriptors left.
const workers = await build({ ...moduleSettings, entryPoints: workerFiles });
const written = new Set();
updateOutput([...bundle.outputFiles, ...workers.outputFiles]);
const commandIds = await writeManifest();
updateOutput(await buildProgram(root, settings, commandIds));
updateOutput(await buildServer(root, settings));
updateOutput(await buildLibrary(root, settings, bundle.metafile));
removeOthers();
if (!process.argv.includes('--no-types')) writeTypes();

/**
 * Writes the files in dist/ whose contents have changed. Each write is atomic, so that no program
 * reads a half-written file.
 */
function updateOutput(files) {
  for (const { path, contents } of files) {
    written.add(path);
    if (existsSync(path) && readFileSync(path).equals(contents)) continue;
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.${process.pid}`, contents);
    renameSync(`${path}.${process.pid}`, path);
  }
}

/**
 * Removes files left over from earlier builds. A running program that later loads such a file
 * fails.
 */
function removeOthers() {
  for (const name of readdirSync('dist', { recursive: true })) {
    const path = join(root, 'dist', name);
    if (/\.([cm]?js|cache)$/.test(name) && !written.has(path)) rmSync(path, { force: true });
  }
}

/**
 * Writes oclif's manifest, created by its plugin loader from the commands just built.
 * @returns the ids of each program's commands, which are the only part of the manifest that a
 *   program needs at startup
 */
async function writeManifest() {
  const { Plugin } = await import('@oclif/core/config');
  const plugin = new Plugin({
    errorOnManifestCreate: true,
    ignoreManifest: true,
    root,
    type: 'core',
  });
  await plugin.load();
  await addBooleanDefaults(plugin);
  const commands = Object.entries(plugin.manifest.commands)
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([id, command]) => [id, withoutPlaces(command)]);
  const manifest = { commands: Object.fromEntries(commands), version: plugin.manifest.version };
  const text = `${JSON.stringify(manifest, null, 2)}\n`;
  const ids = {};
  for (const [id, { programs }] of commands) {
    for (const program of programs) {
      ids[program] ??= [];
      ids[program].push(id);
    }
  }
  writeFileSync('dist/cli/command-ids.json', JSON.stringify(ids));
  const path = 'oclif.manifest.json';
  if (!existsSync(path) || readFileSync(path, 'utf8') !== text) writeFileSync(path, text);
  return ids;
}

/** Adds the defaults of flags that are on by default, for help pages. oclif omits them. */
async function addBooleanDefaults(plugin) {
  for (const [id, command] of Object.entries(plugin.manifest.commands)) {
    const { flags = {} } = await plugin.findCommand(id, { must: true });
    for (const [name, flag] of Object.entries(flags)) {
      if (flag.type === 'boolean' && flag.defaultText === 'true') {
        command.flags[name].default = flag.defaultText;
      }
    }
  }
}

/**
 * Removes fields that only oclif's own loader uses; src/cli/main.ts finds a file by its command's
 * id.
 */
function withoutPlaces({ isESM: _esm, relativePath: _path, ...command }) {
  return command;
}

/**
 * Writes the type declarations of the exports. TypeScript decides by the nearest package.json
 * whether a declaration file belongs to an ES module or a CommonJS one, so each kind gets a copy.
 */
function writeTypes() {
  const tsc = 'node_modules/typescript/bin/tsc';
  const argv = [tsc, '-p', 'tsconfig.types.json'];
  const outcome = spawnSync(process.execPath, argv, { stdio: 'inherit' });
  if (outcome.status !== 0) process.exitCode = outcome.status ?? 1;
  cpSync('dist/types', 'dist/commonjs/types', { recursive: true });
}
