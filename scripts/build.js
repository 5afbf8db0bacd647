/**
 * Builds dist/ from src/ and writes oclif.manifest.json. It runs during `npm ci`, so it must be
 * fast. src/cli/DESIGN.md explains why the program is split like this.
 *
 *   dist/cli/start.cjs                       started by the programs in bin/
 *   dist/cli/oclif-program.cjs               runs a command line with oclif
 *   dist/cli/oclif-bundle.cjs                oclif itself, as one file
 *   dist/commands/...                        one file for each command, as oclif expects
 *   dist/cli/shortcut.cjs                    runs a command that has `hasShortcut` without oclif
 *   dist/plugin.cjs                          `etcdkit/plugin`, which shares the program's classes
 *   dist/cli/server.cjs                      the server
 *   dist/server/..., dist/storage/...        programs for worker threads
 *   dist/commonjs/, dist/types/              the exports of the package and their types
 *   dist/node/                               the same files for `import` in Node.js
 *   dist/index.js, testing.js, tools.js      the same exports as ES modules, for bundlers
 *   dist/aws-sdk.cjs                         the parts of Amazon's SDK that buckets need
 *   dist/page/                               the page of `etcdkit ui`, for browsers
 *   dist/LICENSES.txt                        the licences of the bundled packages
 *   dist/chunks/...                          code that is shared or loaded on demand
 *
 * With --no-types no type declarations are written; tests don't need them.
 */
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build as esbuild } from 'esbuild';
import { build as rolldown } from 'rolldown';
import { buildPage } from './build-page.js';
import { BUNDLES } from './bundles.js';
import { LIBRARY, WORKERS } from './entry-points.js';
import { createManifest, startConstants } from './oclif-manifest.js';
import { commitOf } from './packing/commit.js';
import { removeUnusedDeclarations } from './packing/declarations.js';
import { licenceNotices } from './packing/licences.js';

const root = fileURLToPath(new URL('..', import.meta.url));
process.chdir(root);

/**
 * Packages that are loaded from node_modules: lmdb has a native module, and grpc-js is large and
 * installed anyway. bcrypt, koffi and similar packages need not be listed, because the bundler does
 * not follow `createRequire`.
 */
const EXTERNAL = ['lmdb', '@grpc/grpc-js'];

/** Shortens the names of variables. Functions and classes keep theirs, for stack traces. */
const SHORT_NAMES = { compress: false, mangle: { toplevel: true, keepNames: true } };
/** Also removes the white space. */
const COMPACT = { sourcemap: false, minify: SHORT_NAMES };
const ES_MODULES = { ...COMPACT, format: 'esm', entryFileNames: '[name].js' };

const CONSTANTS = { COMMIT_OF_SOURCES: JSON.stringify(commitOf(root)) };

const written = new Set();
/** The paths of all files whose code is in a bundle. */
const bundled = new Set();

await buildProgram();
await bundle({ input: { 'cli/server': 'src/cli/serve/server-program.ts' } }, splitAs('server'));
await buildLibrary();
await buildSingleFiles();
await buildPage(bundleForBrowsers, writeOutput);
writeOutput('dist/LICENSES.txt', licenceNotices([...bundled]));
// What quick-build.js has left.
rmSync('dist/dev', { recursive: true, force: true });
removeOthers();
if (!process.argv.includes('--no-types')) writeTypes();

async function buildProgram() {
  const commandFiles = readdirSync('src/commands', { recursive: true })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `src/commands/${name.replaceAll('\\', '/')}`);
  const input = {
    'cli/oclif-program': 'src/cli/program/oclif-program.ts',
    'cli/shortcut': 'src/cli/program/shortcut.ts',
    plugin: 'src/cli/program/plugin-exports.ts',
    ...entryPointsOf(commandFiles),
  };
  // Which oclif the program gets is decided at its start; see load-part.ts.
  const external = [...EXTERNAL, /^@oclif\/core/];
  const files = await bundle({ input, external }, splitAs('program'));
  writeImportable('dist/plugin.mjs', './plugin.cjs', files.get('plugin.cjs'));
  // oclif would take the files of deleted commands for commands.
  removeOthers('dist/commands');
  const { text, commands } = await createManifest(root);
  writeOutput('oclif.manifest.json', text);
  const shortcutIds = commands.filter((command) => command.hasShortcut).map(({ id }) => id);
  await bundle({
    input: { 'cli/start': 'src/cli/program/start.ts' },
    define: startConstants(commands, shortcutIds),
  });
}

async function buildLibrary() {
  const input = entryPointsOf(LIBRARY.map((name) => `src/${name}.ts`));
  const files = await bundle(
    { input },
    { ...splitAs('library'), entryFileNames: 'commonjs/[name].cjs' },
  );
  // Node.js gets the CommonJS files for `import` too, so that there is one copy of every class.
  for (const name of LIBRARY) {
    const file = `commonjs/${name}.cjs`;
    writeImportable(`dist/node/${name}.mjs`, `../${file}`, files.get(file));
  }
  // For the type declarations in this folder.
  writeOutput('dist/commonjs/package.json', '{ "type": "commonjs" }\n');
  await buildLibraryForBundlers(input);
}

/**
 * Bundled CommonJS packages need `require`. The usual way to create it would fail if a user bundles
 * these files as CommonJS, where `import.meta` is empty.
 */
function buildLibraryForBundlers(input) {
  const postBanner = [
    "import { createRequire as $createRequire } from 'node:module';",
    "import { pathToFileURL as $toUrl } from 'node:url';",
    'const $url = import.meta.url ?? $toUrl(__filename).href, require = $createRequire($url);',
  ].join('\n');
  return bundle(
    { input, external: ['lmdb'], define: { 'import.meta.url': '$url' } },
    { ...splitAs('library', 'js'), ...ES_MODULES, polyfillRequire: false, postBanner },
  );
}

async function buildSingleFiles() {
  for (const name of ['oclif-bundle', 'shortcut-base']) {
    const input = { [`cli/${name}`]: `src/cli/program/${name}.ts` };
    // oclif would use TypeScript to run a plugin from its sources, which the program turns off.
    await bundle({ input, external: ['typescript'] });
  }
  // A server that starts a thread may have few file descriptors left, so a worker is one file.
  for (const source of WORKERS) {
    await bundle({ input: entryPointsOf([source]) }, ES_MODULES);
  }
  // The packages of Amazon's SDK take 110 MB. Only of ES modules can the unused parts be left out.
  const input = { 'aws-sdk': 'src/tools/stores/s3/aws-packages.ts' };
  await bundle({ input, resolve: { mainFields: ['module', 'main'] } }, COMPACT);
}

/**
 * Runs Rolldown. By default the result is one file of CommonJS, which Node.js loads faster than an
 * ES module, and whose compiled code can be cached.
 * @returns Rolldown's descriptions of the files, by their path in dist
 */
async function bundle({ define = {}, ...inputOptions }, outputOptions = {}) {
  const { output } = await rolldown({
    platform: 'node',
    external: EXTERNAL,
    // The package's main file is UMD, whose calls of `require` a bundler cannot follow.
    resolve: { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } },
    transform: { target: 'node26', define: { ...CONSTANTS, ...define } },
    // A module may be loaded late by one part of the program, and at once by another.
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    write: false,
    ...inputOptions,
    output: {
      dir: 'dist',
      format: 'cjs',
      entryFileNames: '[name].cjs',
      exports: 'named',
      strict: true,
      codeSplitting: false,
      // `import()` becomes `require`, because neither Jest nor `BundleLoader` supports it.
      dynamicImportInCjs: false,
      comments: false,
      // Line breaks stay, because Node.js prints the whole line with an uncaught error.
      minify: { ...SHORT_NAMES, codegen: { removeWhitespace: false } },
      // V8 needs two bytes for each character of a file that is not ASCII.
      charset: 'ascii',
      sourcemap: true,
      sourcemapExcludeSources: true,
      ...outputOptions,
    },
  });
  for (const { fileName, code, source, moduleIds = [] } of output) {
    writeOutput(`dist/${fileName}`, code ?? source);
    for (const path of moduleIds) bundled.add(path);
  }
  return new Map(output.map((file) => [file.fileName, file]));
}

/** Returns the options that split the code as a table of bundles.js says. */
function splitAs(part, extension = 'cjs') {
  const groups = Object.entries(BUNDLES[part]).map(([name, sources]) => {
    const starts = sources.map((source) => resolve('src', source));
    return { name, test: (path) => starts.some((start) => path.startsWith(start)) };
  });
  // The hash keeps a process from loading the code of another release after an update.
  return { codeSplitting: { groups }, chunkFileNames: `chunks/${part}-[name]-[hash].${extension}` };
}

/** The page has a style sheet, which esbuild can bundle and Rolldown cannot. */
async function bundleForBrowsers(settings) {
  const result = await esbuild({ ...settings, metafile: true });
  for (const path of Object.keys(result.metafile.inputs)) bundled.add(resolve(path));
  return result;
}

/** Gives each source file the same place in dist that it has in src. */
function entryPointsOf(sources) {
  return Object.fromEntries(
    sources.map((path) => [path.slice('src/'.length, -'.ts'.length), path]),
  );
}

/** Writes an ES module that has the exports of a CommonJS file. */
function writeImportable(path, specifier, { exports }) {
  writeOutput(path, `export { ${exports.join(', ')} } from '${specifier}';\n`);
}

/** Writes a file if it has changed. The write is atomic, so no program reads half a file. */
function writeOutput(name, contents) {
  const path = resolve(name);
  written.add(path);
  if (existsSync(path) && readFileSync(path).equals(Buffer.from(contents))) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, contents);
  renameSync(`${path}.${process.pid}`, path);
}

/** Removes files left over from earlier builds. */
function removeOthers(directory = 'dist') {
  for (const name of readdirSync(directory, { recursive: true })) {
    const path = resolve(directory, name);
    if (/\.([cm]?js|map|cache)$/.test(name) && !written.has(path)) rmSync(path, { force: true });
  }
}

/**
 * Writes the type declarations of the exports. TypeScript decides by the nearest package.json
 * whether a declaration file belongs to an ES module or a CommonJS one, so each kind has its own
 * entry points.
 */
function writeTypes() {
  const folder = 'dist/commonjs/types';
  const entryPoints = [...LIBRARY, 'cli/program/plugin-exports'];
  for (const old of [folder, 'dist/types']) rmSync(old, { recursive: true, force: true });
  const argv = ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.types.json'];
  const outcome = spawnSync(process.execPath, argv, { stdio: 'inherit' });
  if (outcome.status !== 0) process.exitCode = outcome.status ?? 1;
  removeUnusedDeclarations(folder, entryPoints);
  for (const name of entryPoints) {
    const up = '../'.repeat(name.split('/').length);
    writeOutput(`dist/types/${name}.d.ts`, `export * from '${up}commonjs/types/${name}.js';\n`);
  }
}
