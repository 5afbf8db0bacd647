/**
 * Works around a fault of npm in `npm install -g git+URL`. npm runs a second `npm install` in its
 * temporary clone, and passes `--global` on to it. That one installs nothing into the clone.
 * Instead, it replaces the package's global directory, with the dependencies that are already
 * unpacked there, by a link to the clone, which is about to be deleted.
 */
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { installIn } from './npm.js';

/** Returns the global link to the working directory, if that is a temporary clone of npm's. */
export function linkToTemporaryClone() {
  const { npm_config_global: isGlobal, npm_config_global_prefix: prefix = '' } = process.env;
  const clone = realpathSync('.');
  if (isGlobal !== 'true' || !basename(clone).startsWith('git-clone')) return undefined;
  const { name } = JSON.parse(readFileSync('package.json', 'utf8'));
  return ['lib/node_modules', 'node_modules']
    .map((folder) => join(prefix, folder, name))
    .find((path) => existsSync(path) && realpathSync(path) === clone);
}

/** Whether the second npm runs this script. The first one runs it again afterwards. */
export function isInnerInstall() {
  return process.env._PACOTE_NO_PREPARE_ !== undefined;
}

/**
 * Replaces the link with a directory that has the dependencies. npm then unpacks the package there.
 * @returns whether it succeeded
 */
export function restoreGlobalDirectory(link) {
  const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
  const { name, version, dependencies, optionalDependencies } = manifest;
  rmSync(link);
  mkdirSync(link);
  const text = JSON.stringify({ name, version, dependencies, optionalDependencies });
  writeFileSync(join(link, 'package.json'), text);
  return installIn(link);
}
