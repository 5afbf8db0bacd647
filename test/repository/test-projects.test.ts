import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { globSync } from 'tinyglobby';
import { expect, it } from 'vitest';
import { PROJECTS, type ProjectName } from '../projects.js';

/** Files that start the built program, a real etcd, or a program built for a test. */
const PROGRAMS = ['binary', 'real-programs', 'child-program'].map((name) =>
  join('test', 'support', `${name}.ts`),
);

/** Returns the files in `test` that a test loads, including the test itself. */
function loadedFiles(path: string, found = new Set<string>()): Set<string> {
  if (found.has(path)) return found;
  found.add(path);
  const imports = readFileSync(path, 'utf8').matchAll(/from '(\.[^']+)\.js'/g);
  for (const [, name = ''] of imports) {
    const file = `${join(dirname(path), name)}.ts`;
    if (file.startsWith('test')) loadedFiles(file, found);
  }
  return found;
}

function filesOf(project: ProjectName): string[] {
  const { include, exclude } = PROJECTS[project];
  return globSync([...include], { ignore: [...exclude] });
}

it('unit tests start no program', () => {
  const files = filesOf('unit');
  expect(files.length).toBeGreaterThan(100);
  const starts = (file: string): boolean => {
    const loaded = loadedFiles(file);
    return PROGRAMS.some((program) => loaded.has(program));
  };
  expect(files.filter(starts), 'list them in test/projects.ts').toEqual([]);
});

it('tests do not mock modules, because test files share the loaded modules', () => {
  const mocks = /\bvi\.(do)?[mM]ock\(/;
  const files = globSync('test/**/*.test.ts');
  expect(files.filter((file) => mocks.test(readFileSync(file, 'utf8')))).toEqual([]);
});

it('every test belongs to one project', () => {
  const all = (Object.keys(PROJECTS) as ProjectName[]).flatMap(filesOf);
  expect(all.sort()).toEqual(globSync('test/**/*.test.ts').sort());
});
