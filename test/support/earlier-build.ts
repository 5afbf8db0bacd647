import { spawnSync } from 'node:child_process';
import { symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { binaryPath } from './binary.js';

/** The oldest release from which clusters are upgraded. A clone that has it has the later ones. */
export const EARLIER_COMMIT = 'ff49025a';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export function hasEarlierCommit(): boolean {
  return spawnSync('git', ['cat-file', '-e', EARLIER_COMMIT], { cwd: ROOT }).status === 0;
}

/** Builds a release in a directory, with today's packages. Returns the script of its server. */
export async function buildEarlierServer(directory: string, commit: string): Promise<string> {
  const archive = join(directory, 'source.tar');
  await execa('git', ['archive', '-o', archive, commit, ':!test'], { cwd: ROOT });
  await execa('tar', ['-xf', archive], { cwd: directory });
  await symlink(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  await execa(process.execPath, ['scripts/build.js', '--no-types'], { cwd: directory });
  return join(directory, relative(ROOT, binaryPath('etcd')));
}
