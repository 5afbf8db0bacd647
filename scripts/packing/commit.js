/** Finds the commit that a build is made from. `BUILD_COMMIT` in src/base/version.ts has the forms. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';

/** `git archive` writes its commit into this file; see .gitattributes. */
const ARCHIVED_COMMIT = 'scripts/packing/archived-commit.txt';
/** A new file in these folders becomes part of the package. Elsewhere it is only a user's file. */
const PACKED_FOLDERS = ['bin', 'docs', 'scripts', 'src'];
const UNKNOWN = 'unknown';

/**
 * @param root the directory of package.json
 * @throws Error if ETCDKIT_COMMIT is needed, and is no commit
 */
export function commitOf(root) {
  // A repository further up, such as the project into which the sources were copied, is not asked.
  if (!existsSync(join(root, '.git'))) return declaredCommit() ?? archivedCommit(root);
  try {
    return checkedOutCommit(root);
  } catch (error) {
    const [reason] = String(error.stderr || error.message).split('\n');
    console.error(`etcdkit: this build will not name its commit, because git failed: ${reason}`);
    return UNKNOWN;
  }
}

function checkedOutCommit(root) {
  // In a git hook, variables such as GIT_INDEX_FILE describe another repository.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')),
  );
  const git = (...argv) =>
    execFileSync('git', ['--no-optional-locks', '--git-dir=.git', '--work-tree=.', ...argv], {
      cwd: root,
      env,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
    }).trim();
  const commit = git('rev-parse', '--verify', 'HEAD');
  // Before npm builds a git URL, it runs `npm install`, which may rewrite the lock file in the form
  // of its own release.
  const ignored = isCloneOfNpm(root) ? [':!package-lock.json'] : [];
  const changed = git('status', '--porcelain', '--untracked-files=no', '--', '.', ...ignored);
  const added = git('ls-files', '--others', '--exclude-standard', '--', ...PACKED_FOLDERS);
  return changed === '' && added === '' ? commit : `${commit}-dirty`;
}

/** Whether npm has made this directory, to install a git URL. */
export function isCloneOfNpm(directory) {
  return basename(realpathSync(directory)).startsWith('git-clone');
}

/** For sources that were copied without `.git`, as into the build of an image. */
function declaredCommit() {
  const commit = process.env.ETCDKIT_COMMIT ?? '';
  if (commit === '') return undefined;
  if (/^[0-9a-f]{7,64}(-dirty)?$/.test(commit)) return commit;
  throw new Error(`ETCDKIT_COMMIT must be the hash of a commit, not ${JSON.stringify(commit)}`);
}

/** For the git URLs of GitHub and GitLab, npm downloads such an archive instead of cloning. */
function archivedCommit(root) {
  const text = readFileSync(join(root, ARCHIVED_COMMIT), 'utf8').trim();
  return /^[0-9a-f]{40,64}$/.test(text) ? `${text}-unchecked` : UNKNOWN;
}
