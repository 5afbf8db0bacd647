/**
 * Brings dist/ up to date in about a second, for work on the code. It compiles each changed source
 * file to a file of its own in dist/dev, and replaces the bundles at which programs start with files
 * that load from there. The result starts slower than a full build, and must not be packed or
 * measured.
 *
 * It needs an earlier full build, of which it keeps Amazon's SDK, the type declarations, the names
 * that the library exports, and the library's files for bundlers.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { buildPage } from './build-page.js';
import { LIBRARY, WORKERS } from './entry-points.js';
import { createManifest, startConstants } from './oclif-manifest.js';

const root = fileURLToPath(new URL('..', import.meta.url));
process.chdir(root);

const COMMONJS = {
  platform: 'node',
  target: 'node26',
  format: 'cjs',
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'error',
  // `import()` becomes `require`, because `BundleLoader` does not support it.
  supported: { 'dynamic-import': false },
};

/** ES modules whose default export we use. After `require`, esbuild takes the module for it. */
const BUNDLED_PACKAGES = ['leven'];

if (!existsSync('dist/aws-sdk.cjs')) {
  console.error('The quick build needs a full build first: npm run build');
  process.exit(1);
}
const sources = filesIn('src').filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'));
await Promise.all([compileChanged(), buildPage(build, write)]);
replaceEntryPoints();
const { text, commands } = await createManifest(root);
write('oclif.manifest.json', text);
await build({
  ...COMMONJS,
  entryPoints: ['start', 'oclif-bundle'].map((name) => `src/cli/program/${name}.ts`),
  outdir: 'dist/cli',
  outExtension: { '.js': '.cjs' },
  external: ['typescript'],
  bundle: true,
  define: { ...startConstants(commands, []), 'import.meta.url': '__filename' },
});

function compileChanged() {
  const modifiedMillis = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const changed = sources.filter(
    (path) => modifiedMillis(path) >= modifiedMillis(compiledPath(path)),
  );
  write('dist/dev/package.json', '{ "type": "commonjs" }\n');
  // The code finds other built files from the place that it has in a full build.
  const url = JSON.stringify(new URL('../dist/chunks/module.cjs', import.meta.url));
  return build({
    ...COMMONJS,
    entryPoints: changed,
    outbase: 'src',
    outdir: 'dist/dev',
    define: { 'import.meta.url': url },
    bundle: true,
    plugins: [{ name: 'keep-imports', setup: keepImports }],
  });
}

/** Leaves the imports of the sources as they are, unless `require` cannot find the package. */
function keepImports({ onResolve }) {
  const { resolve } = createRequire(import.meta.url);
  onResolve({ filter: /./ }, ({ path, importer, kind }) => {
    if (kind === 'entry-point' || importer.includes('node_modules')) return undefined;
    if (BUNDLED_PACKAGES.includes(path)) return undefined;
    try {
      if (!path.startsWith('.')) resolve(path);
      return { external: true };
    } catch {
      // esbuild bundles the package, or reports that it is missing.
      return undefined;
    }
  });
}

function replaceEntryPoints() {
  forward('dist/cli/oclif-program.cjs', 'src/cli/program/oclif-program.ts');
  forward('dist/cli/server.cjs', 'src/cli/serve/server-program.ts');
  forward('dist/plugin.cjs', 'src/cli/program/plugin-exports.ts');
  for (const name of LIBRARY) forward(`dist/commonjs/${name}.cjs`, `src/${name}.ts`);
  // oclif would take the files of deleted commands for commands.
  const commandFiles = new Set();
  for (const source of sources.filter((path) => path.startsWith('src/commands/'))) {
    const file = source.replace(/^src\/(.*)\.ts$/, 'dist/$1.cjs');
    forward(file, source);
    commandFiles.add(file);
  }
  for (const file of filesIn('dist/commands')) {
    if (file.endsWith('.cjs') && !commandFiles.has(file)) rmSync(file);
  }
  for (const source of WORKERS) {
    const file = source.replace(/^src\/(.*)\.ts$/, 'dist/$1.js');
    write(file, `import ${specifier(file, source)};\n`);
  }
}

/** Writes a CommonJS file that has the exports of a source file. */
function forward(file, source) {
  write(file, `module.exports = require(${specifier(file, source)});\n`);
}

function specifier(importer, source) {
  return JSON.stringify(`./${relative(dirname(importer), compiledPath(source))}`);
}

function compiledPath(source) {
  return source.replace(/^src\/(.*)\.ts$/, 'dist/dev/$1.js');
}

function filesIn(directory) {
  return readdirSync(directory, { recursive: true }).map(
    (name) => `${directory}/${name.replaceAll('\\', '/')}`,
  );
}

function write(path, contents) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, contents);
}
