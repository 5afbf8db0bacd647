import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = resolve(dirname(fileURLToPath(import.meta.url)), '../..');

/** One import in a source file. The target is a path from the root, or the name of a package. */
interface Import {
  readonly target: string;
  readonly isPackage: boolean;
  /** Whether only types are imported, so that nothing is loaded at run time. */
  readonly isTypeOnly: boolean;
  /** Whether it is an `import()`, which loads the file only when it is executed. */
  readonly isLazy: boolean;
}

export interface SourceFile {
  /** Path from the root, with slashes. */
  readonly path: string;
  readonly text: string;
  /** The text without comments and string contents, for searching identifiers. */
  readonly code: string;
  readonly imports: readonly Import[];
}

/** Reads all TypeScript files in `src` that are not generated. */
export function sourceFiles(): SourceFile[] {
  return filesBelow(join(ROOT, 'src'))
    .filter((path) => /\.tsx?$/.test(path) && !path.includes('/gen/'))
    .map(readSource)
    .sort((a, b) => (a.path < b.path ? -1 : 1));
}

function filesBelow(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    return entry.isDirectory() ? filesBelow(path) : [path];
  });
}

function readSource(absolute: string): SourceFile {
  const path = relative(ROOT, absolute).split('\\').join('/');
  const text = readFileSync(absolute, 'utf8');
  return {
    path,
    text,
    code: stripped(text),
    imports: importsOf(path, text),
  };
}

const STATIC_IMPORT = /^(?:import|export)\s(type\s)?[^'"]*?from\s+['"]([^'"]+)['"]/gm;
const LAZY_IMPORT = /\bimport\(\s*['"]([^'"]+)['"]\s*\)(\.\w)?/g;

function importsOf(path: string, text: string): Import[] {
  const found: Import[] = [];
  for (const [, type, name] of text.matchAll(STATIC_IMPORT)) {
    found.push({
      ...resolved(path, name as string),
      isTypeOnly: type !== undefined,
      isLazy: false,
    });
  }
  for (const [, name, member] of text.matchAll(LAZY_IMPORT)) {
    // `import('x').Type` is a type, unless the file also awaits the import of `x`.
    const isTypeOnly = member !== undefined && !text.includes(`await import('${name}')`);
    found.push({ ...resolved(path, name as string), isTypeOnly, isLazy: true });
  }
  return found;
}

function resolved(path: string, name: string): { target: string; isPackage: boolean } {
  if (!name.startsWith('.')) return { target: name, isPackage: true };
  const target = posix.normalize(posix.join(posix.dirname(path), name)).replace(/\.js$/, '.ts');
  const isJsx = path.endsWith('.tsx') && existsSync(join(ROOT, `${target}x`));
  return { target: isJsx ? `${target}x` : target, isPackage: false };
}

/** Removes comments and the contents of strings. Keeps line breaks and template strings. */
function stripped(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, (comment) => comment.replace(/[^\n]/g, ' '))
    .replace(/(^|[^:'"`\\])\/\/[^\n]*/g, '$1')
    .replace(/'(?:[^'\\\n]|\\.)*'/g, "''")
    .replace(/"(?:[^"\\\n]|\\.)*"/g, '""');
}

/** Returns all files that are loaded when `start` is loaded, including `start`. */
export function loadedFiles(files: readonly SourceFile[], start: string): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const loaded = new Set([start]);
  for (const path of loaded) {
    for (const { target, isPackage, isTypeOnly, isLazy } of byPath.get(path)?.imports ?? []) {
      if (!isPackage && !isTypeOnly && !isLazy) loaded.add(target);
    }
  }
  return [...loaded];
}

/** Returns the files that each file imports, including type imports and lazy imports. */
export function fileImports(files: readonly SourceFile[]): Map<string, Set<string>> {
  const paths = new Set(files.map(({ path }) => path));
  return new Map(
    files.map(({ path, imports }) => [
      path,
      new Set(imports.map(({ target }) => target).filter((target) => paths.has(target))),
    ]),
  );
}

/** Returns the other folders from which each folder imports. */
export function folderImports(files: readonly SourceFile[]): Map<string, Set<string>> {
  const folders = new Map<string, Set<string>>();
  for (const [path, targets] of fileImports(files)) {
    const folder = posix.dirname(path);
    const others = folders.get(folder) ?? new Set();
    folders.set(folder, others);
    for (const target of targets) others.add(posix.dirname(target));
    others.delete(folder);
  }
  return folders;
}

/**
 * Returns the imports between the entries of each folder, at every depth. An entry is a file, or a
 * subfolder with all that is below it: an import of `a/c/y.ts` by `a/b/x.ts` is one of `a/c` by `a/b`.
 */
export function siblingImports(files: readonly SourceFile[]): Map<string, Set<string>> {
  const siblings = new Map<string, Set<string>>();
  for (const [path, targets] of fileImports(files)) {
    for (const target of targets) {
      const [from, to] = [path.split('/'), target.split('/')];
      const depth = from.findIndex((name, at) => name !== to[at]) + 1;
      const entry = from.slice(0, depth).join('/');
      siblings.set(
        entry,
        (siblings.get(entry) ?? new Set<string>()).add(to.slice(0, depth).join('/')),
      );
    }
  }
  return siblings;
}

/** Finds cycles in a graph of imports. Each result lists the nodes of one cycle in order. */
export function importCycles(imports: ReadonlyMap<string, ReadonlySet<string>>): string[][] {
  const state = new Map<string, 'open' | 'done'>();
  const trail: string[] = [];
  const cycles: string[][] = [];
  const visit = (node: string): void => {
    state.set(node, 'open');
    trail.push(node);
    for (const target of imports.get(node) ?? []) {
      if (state.get(target) === 'open') cycles.push(trail.slice(trail.indexOf(target)));
      else if (state.get(target) === undefined) visit(target);
    }
    trail.pop();
    state.set(node, 'done');
  };
  for (const node of imports.keys()) if (state.get(node) === undefined) visit(node);
  return cycles;
}
