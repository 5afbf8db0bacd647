import { join } from 'node:path';
import { build } from 'esbuild';
import { makeTempDir } from './temp-dir.js';

/** A bundled program for child processes. */
export interface ChildProgram {
  /** Path of a script for Node.js. */
  readonly path: string;
  remove(): Promise<void>;
}

/** Bundles a source file with everything that it imports, except the native package `lmdb`. */
export async function buildChildProgram(source: string): Promise<ChildProgram> {
  const directory = await makeTempDir();
  const path = join(directory.path, 'child.mjs');
  const lmdb = import.meta.resolve('lmdb');
  await build({
    entryPoints: [source],
    outfile: path,
    bundle: true,
    platform: 'node',
    format: 'esm',
    // The package's main file is UMD, whose calls of `require` a bundler cannot follow.
    alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
    // Bundled packages of CommonJS require the modules of Node.js.
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);",
    },
    plugins: [
      {
        name: 'native-module',
        setup: (plugin) => {
          plugin.onResolve({ filter: /^lmdb$/ }, () => ({ path: lmdb, external: true }));
        },
      },
    ],
  });
  return { path, remove: () => directory.remove() };
}
