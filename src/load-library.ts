import { dirname, join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { CodeLoader } from './base/platform/process/code-loader.js';
import type * as typicalRun from './base/platform/process/typical-run.js';

let loader: CodeLoader | undefined;

/**
 * Loads an entry point of the package, using the compiled code that an earlier process has saved.
 * @param name the name of its file in dist/commonjs
 * @param load loads the same file as an ordinary module, if the cache cannot be used
 */
export function loadLibrary(name: string, load: () => unknown): unknown {
  // Jest runs each test file in its own global scope, but the cached code would run outside it.
  if (runInThisContext('Array') !== Array) return load();
  if (loader === undefined) {
    const dist = dirname(__dirname);
    const entry = join(dist, 'commonjs/typical-run.cjs');
    // If a user has bundled the package, the file is missing and its code is in the bundle.
    if (process.sourceMapsEnabled || !CodeLoader.canLoad(entry)) return load();
    const created = new CodeLoader(entry, dist);
    (created.load() as typeof typicalRun).onTypicalRun(() => created.keepCompiled('server'));
    loader = created;
  }
  return loader.require(`./${name}`);
}
