/** Installs the programs that scripts need into the user's cache, from conda-forge or npm. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

export const CACHE = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'etcdkit');

/** Runs a program. Its output goes to stderr. */
export function run(program, argv, options = {}) {
  execFileSync(program, argv, { stdio: ['ignore', process.stderr, 'inherit'], ...options });
}

export function hasProgram(name) {
  return spawnSync(name, ['--version'], { stdio: 'ignore' }).error === undefined;
}

export function requirePrograms(...names) {
  const missing = names.filter((name) => !hasProgram(name));
  if (missing.length > 0) throw new Error(`these programs are missing: ${missing.join(', ')}`);
}

export function isCached(name) {
  return existsSync(join(CACHE, name, 'complete'));
}

/** Returns a directory of the cache. `make` creates it, unless an earlier call has completed it. */
export function cached(name, make) {
  const directory = join(CACHE, name);
  if (isCached(name)) return directory;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(CACHE, { recursive: true });
  make(directory);
  writeFileSync(join(directory, 'complete'), '');
  return directory;
}

/** @param specifications packages, and further options of `micromamba create` */
export function fromConda(name, specifications) {
  return cached(name, (directory) => {
    if (!hasProgram('micromamba')) throw new Error(`micromamba is missing, which installs ${name}`);
    const channel = ['--override-channels', '-c', 'conda-forge'];
    run('micromamba', ['create', '-y', '-q', '-p', directory, ...channel, ...specifications]);
  });
}

/** Returns the directory of a package, which may be one for another processor. */
export function fromNpm(name, packageName, version) {
  const directory = cached(name, (prefix) => {
    const options = ['--force', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
    run('npm', ['install', `--prefix=${prefix}`, ...options, `${packageName}@${version}`]);
  });
  return join(directory, 'node_modules', packageName);
}
