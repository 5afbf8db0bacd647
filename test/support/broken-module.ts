import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns the environment of a Node.js in which the native modules of a package fail to load.
 * @param directory gets the script that does this
 */
export function withBrokenModule(directory: string, name: string, message: string) {
  const script = join(directory, `without-${name}.cjs`);
  writeFileSync(
    script,
    `const load = process.dlopen;
    process.dlopen = (module, path, ...rest) => {
      if (path.includes(${JSON.stringify(name)})) throw new Error(${JSON.stringify(message)});
      return load(module, path, ...rest);
    };`,
  );
  return { NODE_OPTIONS: `--require ${JSON.stringify(script)}` };
}
