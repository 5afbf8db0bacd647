import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { codeSpans, ROOT, readDocument } from './markdown.js';

/** All files in git. */
const files = execFileSync('git', ['ls-files'], { cwd: ROOT, encoding: 'utf8' })
  .split('\n')
  .filter((path) => path !== '' && existsSync(join(ROOT, path)));

/** Expands braces: `src/{a,b}/` becomes `src/a/` and `src/b/`. */
function expandBraces(path: string): string[] {
  const match = /^(.*)\{(.*)\}(.*)$/.exec(path);
  if (match === null) return [path];
  const [, before = '', choices = '', after = ''] = match;
  return choices.split(',').map((choice) => before + choice + after);
}

/** Returns the code spans that look like paths: they contain a slash or end in a file extension. */
function namedPaths(text: string): string[] {
  return codeSpans(text)
    .filter((code) => /^[\w.{},-]+(\/[\w.{},-]+)*\/?$/.test(code))
    .filter((code) => !code.startsWith('..'))
    .filter((code) => code.includes('/') || /[^.]\.(ts|js|md|json)$/.test(code))
    .flatMap(expandBraces);
}

/** Whether a file or folder exists. The name may omit its parent folders. */
function exists(name: string): boolean {
  const path = `/${name}`;
  return files.some((file) => {
    const rooted = `/${file}`;
    return rooted.endsWith(path) || rooted.includes(path.endsWith('/') ? path : `${path}/`);
  });
}

describe('docs/ARCHITECTURE.md', () => {
  const paths = namedPaths(readDocument('docs/ARCHITECTURE.md'));

  it('mentions only files and folders that exist', () => {
    expect(paths.length).toBeGreaterThan(40);
    expect(paths.filter((path) => !exists(path))).toEqual([]);
  });

  it('mentions every folder in src', () => {
    const folders = new Set(
      files
        .map((file) => /^src\/[\w-]+\//.exec(file)?.[0])
        .filter((folder) => folder !== undefined),
    );
    const named = (folder: string): boolean => paths.some((path) => path.startsWith(folder));
    expect([...folders].filter((folder) => !named(folder))).toEqual([]);
  });
});
