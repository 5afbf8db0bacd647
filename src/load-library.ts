import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { CodeLoader } from './platform/code-loader.js';
import type { onTypicalRun } from './platform/typical-run.js';

/** The file with all exports of the package. */
const FILE = 'library.js';

interface Library {
  readonly onTypicalRun: typeof onTypicalRun;
}

let loader: CodeLoader | undefined;

/**
 * Loads the exports of the package, using the V8 code cache that an earlier process has saved.
 * @param load fallback that loads the exports as an ordinary module if the cache cannot be used
 */
export function loadLibrary(load: () => Library): Library {
  // Jest runs each test file in its own global scope, but the cached code would run outside it.
  if (runInThisContext('Array') !== Array) return load();
  if (loader === undefined) {
    const created = new CodeLoader(join(import.meta.dirname, '../commonjs'), require, 'latin1');
    // If a user has bundled the package, the file is missing and its code is in the bundle.
    if (!created.has(FILE)) return load();
    (created.load(FILE) as Library).onTypicalRun(() => created.keepCompiled());
    loader = created;
  }
  return loader.load(FILE) as Library;
}
