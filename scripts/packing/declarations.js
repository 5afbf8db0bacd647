import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

const RELATIVE_IMPORT = /(?:from |import\(?) ?['"](\.[^'"]*)\.js['"]/g;

/**
 * Removes the declaration files that the entry points do not import. TypeScript writes one for every
 * module of the implementation.
 */
export function removeUnusedDeclarations(directory, entryPoints) {
  const used = new Set(entryPoints.map((name) => resolve(directory, `${name}.d.ts`)));
  for (const file of used) {
    for (const [, name] of readFileSync(file, 'utf8').matchAll(RELATIVE_IMPORT)) {
      used.add(resolve(dirname(file), `${name}.d.ts`));
    }
  }
  for (const name of readdirSync(directory, { recursive: true })) {
    const file = resolve(directory, name);
    if (name.endsWith('.d.ts') && !used.has(file)) rmSync(file);
  }
}
