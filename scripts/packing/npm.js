import { spawnSync } from 'node:child_process';

/** The settings of the outer npm that an inner one needs to reach the registry. */
const KEPT_SETTINGS = /^npm_config_(.*registry|.*proxy|.*offline|cache|cafile|userconfig)$/i;

/**
 * Runs `npm install` in a directory, from a script that npm has started. The other settings that
 * npm passes to its scripts would make it install into the outer project.
 * @returns whether it succeeded
 */
export function installIn(directory, ...flags) {
  const variables = Object.entries(process.env).filter(
    ([name]) => !/^npm_(config|package)_/i.test(name) || KEPT_SETTINGS.test(name),
  );
  const quiet = ['--no-audit', '--no-fund', '--loglevel=error'];
  const command = ['npm', 'install', '--ignore-scripts', '--no-save', ...quiet, ...flags].join(' ');
  const env = { ...Object.fromEntries(variables), NODE_ENV: 'development' };
  // On Windows, npm is a script for the shell.
  return spawnSync(command, { cwd: directory, env, stdio: 'inherit', shell: true }).status === 0;
}
