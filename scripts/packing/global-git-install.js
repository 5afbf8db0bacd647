/**
 * Works around a fault of npm in `npm install -g git+URL`. npm runs a second `npm install` in its
 * temporary clone, and passes `--global` on to it. That one installs nothing into the clone.
 * Instead, it replaces the package's global directory by a link to the clone, which is about to be
 * deleted.
 *
 * The first npm would be unpacking the dependencies into that directory at the same time, and warn
 * of each file that goes astray. package.json therefore names one small package in
 * `bundleDependencies`: npm unpacks a package with a bundle before its other dependencies.
 */
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isCloneOfNpm } from './commit.js';

/** Returns the global link to the working directory, if that is a temporary clone of npm's. */
export function linkToTemporaryClone() {
  const { npm_config_global: isGlobal, npm_config_global_prefix: prefix = '' } = process.env;
  const clone = realpathSync('.');
  if (isGlobal !== 'true' || !isCloneOfNpm(clone)) return undefined;
  const { name } = JSON.parse(readFileSync('package.json', 'utf8'));
  return ['lib/node_modules', 'node_modules']
    .map((folder) => join(prefix, folder, name))
    .find((path) => existsSync(path) && realpathSync(path) === clone);
}

/** Whether the second npm runs this script. The first one runs it again afterwards. */
export function isInnerInstall() {
  return process.env._PACOTE_NO_PREPARE_ !== undefined;
}

/** Replaces the link with a directory. npm then unpacks the package and its dependencies there. */
export function restoreGlobalDirectory(link) {
  rmSync(link);
  mkdirSync(link);
}
