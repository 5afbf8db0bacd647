/**
 * Builds dist/ from src/ and writes oclif.manifest.json. It runs during `npm ci`, so it must be
 * fast. src/cli/DESIGN.md explains why the program is split like this.
 *
 *   dist/cli/start.cjs                       started by the programs in bin/
 *   dist/cli/oclif-program.cjs               runs a command line with oclif
 *   dist/commands/...                        one file for each command, as oclif expects
 *   dist/cli/shortcut.cjs                    the commands that have `hasShortcut`, without oclif
 *   dist/plugin.cjs                          `etcdkit/plugin`, which shares the program's classes
 *   dist/cli/server.cjs                      the server
 *   dist/server/..., dist/storage/...        programs for worker threads
 *   dist/commonjs/, dist/types/              the exports of the package and their types
 *   dist/node/                               the same exports for Node.js, with the compile cache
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
import { basename, dirname, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build as esbuild, transform } from 'esbuild';
import { buildPage } from './build-page.js';
import { LIBRARY, WORKERS } from './entry-points.js';
import { createManifest, startConstants } from './oclif-manifest.js';
import { removeUnusedDeclarations } from './packing/declarations.js';
import { licenceNotices } from './packing/licences.js';

const root = fileURLToPath(new URL('..', import.meta.url));
process.chdir(root);

/**
 * Packages that can't be bundled, because they load native modules or their own files by path.
 * bcrypt, koffi and similar packages need not be listed: they are loaded in a way that esbuild does
 * not follow. Plugins must use the same oclif as the program.
 */
const EXTERNAL = ['lmdb', '@oclif/core'];
/** A large package that is installed anyway. Only the files for bundlers get a copy. */
const GRPC = '@grpc/grpc-js';

/** The modules that every server needs. */
const SERVER = ['src/server/serve.ts', 'src/storage/backend/lmdb.ts'];

const OUTPUT = {
  platform: 'node',
  target: 'node20',
  minifyWhitespace: true,
  // Node.js prints the whole line with an uncaught error.
  lineLimit: 120,
  legalComments: 'none',
  sourcemap: true,
  sourcesContent: false,
};
const BUNDLE = {
  ...OUTPUT,
  write: false,
  bundle: true,
  minifySyntax: true,
  external: [...EXTERNAL, GRPC],
  // Other packages `require` this one. The variables of its ES modules would therefore be set late,
  // after other chunks have copied them (see TO_COMMONJS).
  alias: { '@opentelemetry/api': './node_modules/@opentelemetry/api/build/src/index.js' },
  format: 'esm',
  outbase: 'src',
  outdir: 'dist',
};
const ES_MODULES = {
  ...BUNDLE,
  external: EXTERNAL,
  sourcemap: false,
  // Bundled CommonJS packages use `require` for Node.js modules.
  banner: {
    js: "import{createRequire as $createRequire}from'node:module';import{pathToFileURL as $toUrl}from'node:url';const $url=import.meta.url??$toUrl(__filename).href,require=$createRequire($url);",
  },
  // `import.meta` is empty if a user bundles these files as CommonJS.
  define: { 'import.meta.url': '$url' },
};
const TO_COMMONJS = {
  ...OUTPUT,
  format: 'cjs',
  // `import()` becomes `require`, because neither Jest nor `CodeLoader` supports it.
  supported: { 'dynamic-import': false },
  define: { 'import.meta.url': '$meta.url' },
  banner:
    "'use strict';const $meta={get url(){return require('node:url').pathToFileURL(__filename).href}};",
  // esbuild exports getters. V8 treats plain properties as constants, which makes calls between
  // files as fast as calls within a file. A module must therefore not export a `let` variable.
  footer: 'module.exports=Object.defineProperty({...module.exports},"__esModule",{value:true});',
};

const written = new Set();
const metafiles = [];
await Promise.all([
  buildAwsSdk(),
  buildProgram(),
  buildLibrary(),
  buildPage(build, writeOutput),
  buildCommonJs('server', SERVER, {
    entryPoints: { 'cli/server': 'src/cli/serve/server-program.ts' },
  }),
  // Each worker program is one file. Node.js opens all chunks of an ES module at once, and a server
  // that starts a thread may have few file descriptors left.
  buildModules({
    entryPoints: [...WORKERS, { in: 'src/cli/drop-in-names.ts', out: 'cli/drop-in-names' }],
  }),
]);
writeOutput('dist/LICENSES.txt', licenceNotices(metafiles));
// What quick-build.js has left.
rmSync('dist/dev', { recursive: true, force: true });
removeOthers();
if (!process.argv.includes('--no-types')) writeTypes();

/** Runs esbuild, and notes which packages it has bundled. */
async function build(settings) {
  const result = await esbuild({ ...settings, metafile: true });
  metafiles.push(result.metafile);
  return result;
}

/**
 * The SDK's packages take 110 MB, and their later releases will not run on every Node.js that
 * etcdkit supports.
 */
function buildAwsSdk() {
  return buildModules({
    entryPoints: { 'aws-sdk': 'src/tools/backup/s3/aws-packages.ts' },
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
    // Only of ES modules can the unused parts be left out.
    mainFields: ['module', 'main'],
    supported: TO_COMMONJS.supported,
    banner: {},
    define: {},
  });
}

async function buildProgram() {
  const commandFiles = readdirSync('src/commands', { recursive: true })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `src/commands/${name}`);
  const entryPoints = [
    { in: 'src/cli/frame/program/oclif-program.ts', out: 'cli/oclif-program' },
    { in: 'src/cli/frame/program/plugin-exports.ts', out: 'plugin' },
    ...commandFiles,
  ];
  const outputs = await buildCommonJs('program', ['src/cli/frame/bases/client-command.ts'], {
    entryPoints,
  });
  writeImportable('dist/plugin', outputs['dist/plugin.cjs'].exports);
  // oclif would take the files of deleted commands for commands.
  removeOthers('dist/commands');
  const { text, commands } = await createManifest(root);
  writeOutput('oclif.manifest.json', text);
  const shortcutIds = commands.filter((command) => command.hasShortcut).map(({ id }) => id);
  await buildCommonJs('start', [], {
    entryPoints: { 'cli/start': 'src/cli/frame/program/start.ts' },
    minifyIdentifiers: true,
    define: startConstants(commands, shortcutIds),
  });
  await buildShortcut(shortcutIds);
}

/** Bundles the classes of some commands once more, with a base class that needs no oclif. */
function buildShortcut(ids) {
  const files = ids.map((id) => `./src/commands/${id.replaceAll(':', '/')}.ts`);
  const contents = `
    import { runShortcut } from './src/cli/frame/program/shortcut.ts';
    ${files.map((file, at) => `import C${at} from '${file}';`).join('')}
    export const run = runShortcut.bind(undefined, { ${ids.map((id, at) => `'${id}': C${at}`)} });`;
  return buildCommonJs('shortcut', files, {
    stdin: { contents, resolveDir: root },
    entryNames: 'cli/shortcut',
    minifyIdentifiers: true,
    // Node.js loads several modules for the first use of `performance`.
    define: { 'performance.now': '$millis' },
    banner: { js: 'const $millis=()=>process.uptime()*1000;' },
    alias: { '@oclif/core/command': './src/cli/frame/program/shortcut-base.ts' },
  });
}

/** Node.js gets the CommonJS files for `import` too, so that there is one copy of every class. */
async function buildLibrary() {
  const entryPoints = LIBRARY.map((name) => `src/${name}.ts`);
  const [outputs] = await Promise.all([
    buildCommonJs('library', ['src/index.ts'], {
      entryPoints: [...entryPoints, 'src/base/platform/process/typical-run.ts'],
      entryNames: 'commonjs/[name]',
    }),
    buildCommonJs('load', [], { entryPoints: { 'node/load': 'src/load-library.ts' } }),
    buildModules({ entryPoints, splitting: true, chunkNames: 'chunks/[name]-[hash]' }),
  ]);
  for (const name of LIBRARY) {
    const file = `${name}.cjs`;
    const load = `require('./load.cjs').loadLibrary('${file}', () => require('../commonjs/${file}'))`;
    const { exports } = outputs[`dist/commonjs/${file}`];
    // Node.js finds the names for `import` by scanning for such assignments.
    const lines = exports.map((each) => `exports.${each} = library.${each};\n`);
    writeOutput(`dist/node/${file}`, `'use strict';\nconst library = ${load};\n${lines.join('')}`);
    writeImportable(`dist/node/${name}`, exports);
  }
  // For the type declarations in this folder.
  writeOutput('dist/commonjs/package.json', '{ "type": "commonjs" }\n');
}

/** Writes an ES module that has the exports of a CommonJS file. */
function writeImportable(path, names) {
  writeOutput(`${path}.mjs`, `export { ${names.join(', ')} } from './${basename(path)}.cjs';\n`);
}

async function buildModules(settings) {
  const { outputFiles } = await build({ ...ES_MODULES, ...settings });
  for (const { path, contents } of outputFiles) writeOutput(path, contents);
}

/**
 * Writes CommonJS files, which start faster than ES modules and run faster: V8 treats their classes
 * and functions as constants. esbuild can split only ES modules, so they are converted afterwards.
 * @param name the start of the names in dist/chunks
 * @param always the modules that are needed at every start
 * @returns esbuild's description of the files
 */
async function buildCommonJs(name, always, settings) {
  const { outputFiles, metafile } = await build({
    ...BUNDLE,
    splitting: true,
    chunkNames: `chunks/${name}-[name]-[hash]`,
    plugins: [oneChunk(always)],
    outExtension: { '.js': '.cjs' },
    sourcemap: 'inline',
    ...settings,
  });
  const convert = async ({ path, contents }) => {
    const { code, map } = await (name === 'program' && path.includes('program-chunk-')
      ? transformSharedChunk(contents)
      : transform(contents, TO_COMMONJS));
    writeOutput(path, `${code}//# sourceMappingURL=${basename(path)}.map\n`);
    writeOutput(`${path}.map`, map);
  };
  await Promise.all(outputFiles.map(convert));
  return metafile.outputs;
}

/**
 * Converts a chunk that commands share. esbuild would add a kilobyte of helpers that define a getter
 * for each export. A command loads up to a hundred such chunks, so their exports are written as a
 * plain object instead.
 */
function transformSharedChunk(contents) {
  const source = Buffer.from(contents).toString();
  const clause = /\bexport\s*\{([^{}]*)\};?(?=\s*\/\/# sourceMappingURL=)/.exec(source);
  if (clause === null) return transform(source, TO_COMMONJS);
  const properties = clause[1].replaceAll(/([\w$]+)\s+as\s+([\w$]+)/g, '$2:$1');
  const plain = `module.exports={${properties}};`;
  return transform(
    source.slice(0, clause.index) + plain + source.slice(clause.index + clause[0].length),
    { ...TO_COMMONJS, footer: '' },
  );
}

/**
 * An esbuild plugin that keeps `files` and their imports in one chunk. esbuild makes a chunk for
 * each set of entry points that share code, and loading many small files is slow. If every module
 * imports `files`, that set is the same for all of them.
 */
function oneChunk(files) {
  const imports = files.map((file) => `import ${JSON.stringify(resolve(file))};`).join('');
  return {
    name: 'one-chunk',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path }) => ({
        contents: imports + readFileSync(path, 'utf8'),
        loader: 'ts',
      }));
    },
  };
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

/**
 * Removes files left over from earlier builds. A running program that later loads such a file
 * fails.
 */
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
  const entryPoints = [...LIBRARY, 'cli/frame/program/plugin-exports'];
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
