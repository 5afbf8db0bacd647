import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import timersPromises from 'node:timers/promises';
import { onTestFinished } from 'vitest';

const MODULES = { fs, timersPromises };

/** Each function needs to support only the arguments with which it is called. */
type Functions<Module> = { readonly [name in keyof Module]?: (...args: never[]) => unknown };

/**
 * Replaces functions of a built-in Node.js module until the running test ends. The replacement
 * affects every module that imports them. `vi.mock` would only affect modules that no earlier test
 * of the process has loaded.
 */
export function replaceBuiltin<Name extends keyof typeof MODULES>(
  name: Name,
  functions: Functions<(typeof MODULES)[Name]>,
): void {
  const module: Record<string, unknown> = MODULES[name];
  const originals = Object.keys(functions).map((key) => [key, module[key]]);
  Object.assign(module, functions);
  syncBuiltinESMExports();
  onTestFinished(() => {
    Object.assign(module, Object.fromEntries(originals));
    syncBuiltinESMExports();
  });
}
