import { cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { tempDir } from '../support/temp-dir.js';

const ROOT = join(import.meta.dirname, '../..');
const SCRIPT = `import('./scripts/packing/commit.js').then((m) => console.log(m.commitOf('.')))`;
const PRINT_COMMIT = `'${process.execPath}' -e "${SCRIPT}"`;
const COMMIT_ALL = 'git init -q && git add . && git commit -qm all';

/** Makes a small repository with the files that find the commit, in a directory of this name. */
async function repository(name = 'etcdkit') {
  const cwd = join(await tempDir(), name);
  mkdirSync(join(cwd, 'src'), { recursive: true });
  for (const path of ['.gitattributes', '.gitignore', 'scripts/packing']) {
    cpSync(join(ROOT, path), join(cwd, path), { recursive: true });
  }
  const env = {
    GIT_CONFIG_GLOBAL: '/dev/null',
    ...{ GIT_AUTHOR_NAME: 'test', GIT_AUTHOR_EMAIL: 'test@example.invalid' },
    ...{ GIT_COMMITTER_NAME: 'test', GIT_COMMITTER_EMAIL: 'test@example.invalid' },
    ETCDKIT_COMMIT: '',
  };
  const sh = (line: string) => execa('sh', ['-ec', line], { cwd, env });
  await sh(`echo '{"type":"module"}' >package.json; touch package-lock.json src/a.ts`);
  const head = (await sh(`${COMMIT_ALL}; git rev-parse HEAD`)).stdout;
  return {
    sh,
    head,
    commitAfter: async (line: string) => (await sh(`${line}; ${PRINT_COMMIT}`)).stdout,
  };
}

describe('the commit of a build', () => {
  it.each([
    ['nothing', 'true'],
    ['an earlier build', 'mkdir dist node_modules; touch dist/a.js node_modules/a etcdkit-1.tgz'],
    ["the README's examples", 'mkdir backups restored.etcd; touch backups/a example.mjs'],
    ['a new modification time', 'touch -d 2001-01-01 src/a.ts'],
    ['a second work tree', 'git worktree add -q --detach ../other; cd ../other'],
    ["another repository's hook", 'git init -q ../other; export GIT_INDEX_FILE=../other/index'],
    ['a variable that is left over', 'export ETCDKIT_COMMIT=abcdef0'],
  ])('is clean after %s', async (_, line) => {
    const { commitAfter, head } = await repository();
    expect(await commitAfter(line)).toBe(head);
  });

  it.each([
    ['an edit', 'echo 1 >src/a.ts'],
    ['a staged edit', 'echo 1 >src/a.ts; git add .'],
    ['a new source file', 'touch src/b.ts'],
    ['a deletion', 'rm src/a.ts'],
    ['other dependencies', 'echo 1 >package-lock.json'],
  ])('is dirty after %s', async (_, line) => {
    const { commitAfter, head } = await repository();
    expect(await commitAfter(line)).toBe(`${head}-dirty`);
  });

  it('is clean if npm has rewritten the lock file of its own clone, and nothing else', async () => {
    const { commitAfter, head } = await repository('git-cloneXy12');
    expect(await commitAfter('echo 1 >package-lock.json')).toBe(head);
    expect(await commitAfter('echo 1 >src/a.ts')).toBe(`${head}-dirty`);
  });

  it('is named by an archive of git, which nobody can check for changes', async () => {
    const { commitAfter, head } = await repository();
    const unpack = 'git archive --prefix=copy/ HEAD | tar -xC ..; cd ../copy';
    expect(await commitAfter(unpack)).toBe(`${head}-unchecked`);
  });

  it('is unknown in a copy, even inside of another repository', async () => {
    const { commitAfter } = await repository();
    expect(await commitAfter(`rm -rf .git; cd ..; ${COMMIT_ALL}; cd etcdkit`)).toBe('unknown');
  });

  it.each([
    ['is not installed', 'PATH=/nowhere'],
    ['cannot read the repository', 'rm .git/HEAD'],
  ])('is unknown, with a warning, if git %s', async (_, line) => {
    const { sh } = await repository();
    expect(await sh(`${line}; ${PRINT_COMMIT}`)).toMatchObject({
      stdout: 'unknown',
      stderr: expect.stringContaining('will not name its commit'),
    });
  });

  it('is given to the build of an image as the manual says', async () => {
    const { commitAfter, head } = await repository();
    const { stdout: setting } = await execa('grep', [
      '-o',
      'ETCDKIT_COMMIT="[^"]*"',
      join(ROOT, 'docs/installing.md'),
    ]);
    const line = `git tag -am release v1; echo 1 >src/a.ts; export ${setting}; rm -rf .git`;
    expect(await commitAfter(line)).toBe(`${head}-dirty`);
    await expect(commitAfter('export ETCDKIT_COMMIT=main')).rejects.toThrow('must be the hash');
  });
});
