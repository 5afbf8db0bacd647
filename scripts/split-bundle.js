/**
 * Bundles modules into two CommonJS files, for programs that must start fast:
 *
 * - the first file has what is always used,
 * - the second file has what is imported on demand. It is loaded when it is first needed.
 *
 * The files use each other's modules, so that there is one copy of each.
 * `src/platform/code-loader.ts` loads them.
 */
import { createHash } from 'node:crypto';
import { join, relative } from 'node:path';
import { build, transform } from 'esbuild';
import { importLazily, MODULE_URL } from './lazy-imports.js';

/** Lines are kept short, because Node.js prints the whole line with an uncaught error. */
const LINE_LIMIT = 120;
/** Start of the function that wraps a bundle. `src/platform/code-loader.ts` calls it. */
const FUNCTION_START = '(function(exports,require,module,__filename,__dirname){';

/**
 * @param settings esbuild's settings
 * @param parts
 *   directory, first, rest: where the files are written, and their names
 *   exports: the modules whose exports the first file has
 *   always: more modules to put in the first file, together with their static imports
 *   later: modules to load on demand, even though other modules import them statically
 *   copied: folders of stateless modules. Each output file gets its own copy of the code it uses
 *   areFunctions: whether the files are functions, see `CodeLoader`, and not CommonJS modules
 * @returns the files to write, like esbuild's `outputFiles`
 */
export async function splitBundle(root, settings, parts) {
  const {
    directory,
    first,
    rest,
    exports,
    always = [],
    later = [],
    copied = [],
    areFunctions,
  } = parts;
  const input = (contents) => ({ contents, resolveDir: root, sourcefile: 'entry.js' });
  const { metafile } = await build({
    ...settings,
    stdin: input([...exports, ...always].map((path) => `import './${path}';`).join('\n')),
    format: 'cjs',
    outfile: 'unused.js',
    metafile: true,
    logLevel: 'error',
  });
  const inFirst = staticImports(metafile.inputs, [...exports, ...always], new Set(later));
  const isCopied = (path) => copied.some((folder) => path.startsWith(folder));
  const isShared = (path) => path.startsWith('src/') && inFirst.has(path) && !isCopied(path);

  /** Bundles `contents`, except the modules for which `placeOf` names the other file. */
  const bundle = async (contents, placeOf) => {
    const otherFile = {
      name: 'other-file',
      setup({ onResolve, resolve }) {
        onResolve({ filter: /^\./ }, async ({ path, pluginData, ...importer }) => {
          if (pluginData === 'resolving') return undefined;
          const found = await resolve(path, { ...importer, pluginData: 'resolving' });
          const source = relative(root, found.path);
          const file = source.startsWith('src/') ? placeOf(source, importer.kind) : undefined;
          return file === undefined ? found : { path: `./${file}#${source}`, external: true };
        });
      },
    };
    const { outputFiles } = await build({
      ...settings,
      stdin: input(contents),
      format: 'cjs',
      outfile: 'unused.js',
      define: { ...settings.define, 'import.meta.url': MODULE_URL },
      // Convert `import()` to `require`, because Jest does not support dynamic imports.
      supported: { 'dynamic-import': false },
      plugins: [otherFile],
    });
    return importLazily(outputFiles[0].text);
  };

  const imports = [...inFirst].flatMap((path) => metafile.inputs[path].imports);
  const onDemand = imports.filter(({ path }) => path.startsWith('src/') && !inFirst.has(path));
  const second = await bundle(lazyTable(onDemand.map(({ path }) => path)), (path) =>
    isShared(path) ? first : undefined,
  );
  const borrowed = new Map(
    imports
      .filter(({ kind, path }) => kind === 'dynamic-import' && isShared(path))
      .map(({ path }) => [path, undefined]),
  );
  for (const [file, names] of second.files) {
    const [, path] = file.split('#');
    if (path !== undefined && !borrowed.has(path)) borrowed.set(path, names);
  }
  const main = await bundle(
    exports.map((path) => `export * from './${path}';\n`).join('') + readyTable(borrowed),
    (path, kind) => {
      if (isCopied(path)) return undefined;
      if (!inFirst.has(path)) return rest;
      return kind === 'dynamic-import' ? first : undefined;
    },
  );
  return Promise.all([
    outputFile(join(root, directory, first), main.text, areFunctions),
    outputFile(join(root, directory, rest), second.text, areFunctions),
  ]);
}

async function outputFile(path, text, isFunction) {
  // `require("./rest.js#src/a.ts")` stands for a module in the table of the other file.
  const linked = text.replace(/require\("([^"#]+)#([^"]+)"\)/g, 'require("$1").moduleOf("$2")');
  const { code } = await transform(linked, { minifyWhitespace: true, lineLimit: LINE_LIMIT });
  const hash = createHash('sha256').update(code).digest('hex').slice(0, 16);
  const whole = isFunction ? `${FUNCTION_START}${code}})` : code;
  return { path, contents: Buffer.from(`/*${hash}*/${whole}`) };
}

/** A command has only a default export, which esbuild expects to be the module itself. */
const isCommand = (path) => path.startsWith('src/commands/');

/** Returns code that exports modules for the other file. Each is run when it is first used. */
function lazyTable(paths) {
  const lines = [...new Set(paths)].sort().map((path) => {
    return `case '${path}': return require('./${path}')${isCommand(path) ? '.default' : ''};`;
  });
  return lookUp(lines);
}

/**
 * Returns code that exports modules for the other file. Unlike in `lazyTable`, the modules are
 * evaluated at startup, which is faster than evaluating each on first use.
 * @param modules the names of the exports that the other file uses; undefined: all
 */
function readyTable(modules) {
  const lines = [...modules].sort().map(([path, names], at) => {
    const from = `from './${path}';`;
    const found = (value) => `case '${path}': return ${value};`;
    if (isCommand(path)) return [`import m${at} ${from}`, found(`m${at}`)];
    if (names === undefined) return [`import * as m${at} ${from}`, found(`m${at}`)];
    const list = (separator) =>
      [...names].map((name) => `${name}${separator}m${at}_${name}`).join();
    return [`import { ${list(' as ')} } ${from}`, found(`{ ${list(': ')} }`)];
  });
  return lines.map(([line]) => line).join('\n') + lookUp(lines.map(([, line]) => line));
}

/** Returns the code of `moduleOf`. A `switch` costs less at startup than a lookup object. */
function lookUp(cases) {
  return `export function moduleOf(path) {\nswitch (path) {\n${cases.join('\n')}\n}\n}`;
}

/** Returns `paths` and their transitive static imports, except the modules in `later`. */
function staticImports(inputs, paths, later, found = new Set()) {
  for (const path of paths) {
    if (found.has(path) || later.has(path)) continue;
    found.add(path);
    const imports = inputs[path].imports.filter(
      ({ kind, external }) => !external && kind !== 'dynamic-import',
    );
    staticImports(
      inputs,
      imports.map((each) => each.path),
      later,
      found,
    );
  }
  return found;
}
