import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { cp, symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cached } from '../../scripts/prerequisites.js';
import { binaryPath } from './binary.js';

/** The oldest release from which clusters are upgraded. A clone that has it has the later ones. */
export const EARLIER_COMMIT = 'ff49025a';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export function hasEarlierCommit(): boolean {
  return spawnSync('git', ['cat-file', '-e', EARLIER_COMMIT], { cwd: ROOT }).status === 0;
}

/**
 * Puts a release into a directory, built with the packages of its own lock file. The build is kept in
 * the user's cache, as those of etcd are. Returns the script of its server.
 */
export async function buildEarlierServer(directory: string, commit: string): Promise<string> {
  const built = cached(`etcdkit-${commit}`, (path: string) => build(path, commit));
  const packages = join(built, 'node_modules');
  await cp(built, directory, { recursive: true, filter: (path) => path !== packages });
  await symlink(packages, join(directory, 'node_modules'));
  return join(directory, relative(ROOT, binaryPath('etcd')));
}

function build(directory: string, commit: string): void {
  mkdirSync(directory);
  const archive = join(directory, 'source.tar');
  execFileSync('git', ['archive', '-o', archive, commit, ':!test'], { cwd: ROOT });
  execFileSync('tar', ['-xf', archive], { cwd: directory });
  const quietly = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  execFileSync('npm', ['ci', '--prefer-offline', ...quietly], { cwd: directory });
  execFileSync(process.execPath, ['scripts/build.js', '--no-types'], { cwd: directory });
  execFileSync('npm', ['prune', '--omit=dev', ...quietly], { cwd: directory });
  for (const name of ['source.tar', 'src']) rmSync(join(directory, name), { recursive: true });
}
