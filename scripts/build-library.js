/**
 * Builds the exports of the package as CommonJS modules:
 *
 *   dist/commonjs/index.js, testing.js   for `require`
 *   dist/commonjs/library.js             the code of both, so that there is one copy of every class
 *   dist/commonjs/on-demand.js           code that servers and clients use only sometimes
 *   dist/node/                           the same exports for `import` and `require` in Node.js.
 *                                        These files load faster, but bundlers cannot analyze them
 */
import { join } from 'node:path';
import { build } from 'esbuild';
import { splitBundle } from './split-bundle.js';

/** The modules that the package exports, by their file name in src/ and dist/. */
const ENTRIES = ['index', 'testing'];
/** Modules that a server loads if it stores its data on disk. */
const ON_DISK = ['src/storage/backend/lmdb.ts'];
/**
 * Modules that a server loads only for a configuration file, for `/metrics`, for TLS and for
 * WebSockets.
 */
const SELDOM = [
  'src/metrics/process-families.ts',
  'src/platform/x509/peer-certificates.ts',
  'src/platform/x509/trusted-certificates.ts',
  'src/server/config/config-file.ts',
  'src/server/gateway/web-sockets.ts',
  'src/tls/tls-acceptor.ts',
];

/**
 * @param settings esbuild's settings for the ES modules
 * @param metafile esbuild's metafile of the ES modules, which lists the exports of the package
 * @returns the files to write, like esbuild's `outputFiles`
 */
export async function buildLibrary(root, settings, metafile) {
  const loader = build({
    ...settings,
    format: 'cjs',
    define: { 'import.meta.dirname': '__dirname' },
    entryPoints: ['src/load-library.ts'],
    outfile: join(root, 'dist/node/load.js'),
  });
  const code = await splitBundle(root, settings, {
    directory: 'dist/commonjs',
    first: 'library.js',
    rest: 'on-demand.js',
    exports: [...ENTRIES.map((name) => `src/${name}.ts`), 'src/platform/typical-run.ts'],
    always: ON_DISK,
    later: SELDOM,
  });
  const file = (path, text) => ({ path: join(root, 'dist', path), contents: Buffer.from(text) });
  const load = "require('./load.js').loadLibrary(() => require('../commonjs/library.js'))";
  const entries = ENTRIES.flatMap((name) => {
    const names = metafile.outputs[`dist/${name}.js`].exports.toSorted();
    return [
      file(`commonjs/${name}.js`, commonJs("require('./library.js')", names)),
      file(`node/${name}.js`, commonJs(load, names)),
      file(`node/${name}.mjs`, `export { ${names.join(', ')} } from './${name}.js';\n`),
    ];
  });
  const manifests = ['commonjs', 'node'].map((folder) =>
    file(`${folder}/package.json`, '{ "type": "commonjs" }\n'),
  );
  return [...(await loader).outputFiles, ...code, ...entries, ...manifests];
}

function commonJs(library, names) {
  const lines = names.map((name) => `exports.${name} = library.${name};\n`);
  return `'use strict';\nconst library = ${library};\n${lines.join('')}`;
}
