/** `import_node_net=require("node:net")`, as esbuild writes an import of another file. */
const LOADED = /\b(import_\w+)=((?:__toESM\()?require\("([^"]+)"\)(?:,1\))?)/g;
/** `var import_node_net;`, the declaration of an import in a module that starts on demand. */
const DECLARED = /(?:var |,)(import_\w+)(?=[,;])/g;
/** The name for `import.meta.url`, which is also computed when it is first used. */
export const MODULE_URL = 'import_meta_url';
const HELPER = `"use strict";
class $Lazy{constructor(load){this.load=load;this.value=undefined}
get module(){return this.value??=this.load()}}
const ${MODULE_URL}=new $Lazy(()=>require("node:url").pathToFileURL(__filename).href);`;

/**
 * Rewrites an esbuild bundle so that it loads each imported file when one of the file's exports is
 * first used, not at startup. Modules that esbuild already initializes lazily stay as they are.
 * @returns the new code, and a map from each imported file to the exports that the code uses. The
 *   value is undefined if the code may use any export of the file
 */
export function importLazily(code) {
  const files = new Map([...code.matchAll(/require\("([^"]+)"\)/g)].map(([, file]) => [file]));
  const imports = new Map([[MODULE_URL, new Set()]]);
  for (const [, name, , file] of code.matchAll(LOADED)) {
    const names = files.get(file) ?? new Set();
    files.set(file, names);
    imports.set(name, names);
  }
  for (const [, name, member] of code.matchAll(/\b(import_\w+)\.(\w+)/g)) {
    imports.get(name)?.add(member);
  }
  for (const [, name] of code.matchAll(DECLARED)) imports.delete(name);
  const text = code
    .replace(LOADED, (all, name, load) =>
      imports.has(name) ? `${name}=new $Lazy(()=>${load})` : all,
    )
    .replace(/\b(import_\w+)\b(?!=)/g, (name) => (imports.has(name) ? `${name}.module` : name));
  return { text: HELPER + text, files };
}
