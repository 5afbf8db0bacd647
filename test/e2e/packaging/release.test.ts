import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { PACKAGE_VERSION } from '../../../src/base/version.js';
import { tempDir } from '../../support/temp-dir.js';
import { inRepository, materials, npmUrl, script } from './scripts.js';

/** Returns a copy of the files that a release reads before it builds. */
async function checkout() {
  const cwd = await tempDir();
  for (const path of ['package.json', 'scripts', 'charts', 'docs', 'src/base/version.ts']) {
    const filter = (from: string): boolean => !from.endsWith('node_modules');
    cpSync(inRepository(path), join(cwd, path), { recursive: true, filter });
  }
  const env = { GIT_CONFIG_GLOBAL: '/dev/null', npm_config_update_notifier: 'false' };
  return { sh: async (line: string) => (await execa('sh', ['-ec', line], { cwd, env })).stdout };
}

it('all files name the version of package.json', async () => {
  expect(await script('version', '--check')).toMatchObject({ stderr: '', exitCode: 0 });
});

it('`npm version` tags a commit in which all files have the new version', async () => {
  const { sh } = await checkout();
  await sh('git init; git config user.name test; git config user.email test@example.invalid');
  await sh('git add .; git commit -m all; npm version 98.7.6-rc.1');
  expect(await sh('git status --short')).toBe('');
  const lines = await sh('git grep -hF 98.7.6 v98.7.6-rc.1 -- charts src docs/examples');
  expect(lines.split('\n')).toEqual([
    'version: 98.7.6-rc.1',
    'appVersion: "98.7.6-rc.1"',
    expect.stringMatching(/etcdkit:98.7.6-rc.1$/),
    "export const PACKAGE_VERSION = '98.7.6-rc.1';",
  ]);
});

it('a release refuses files of another version, and its advice mends them', async () => {
  const { sh } = await checkout();
  await sh('npm pkg set version=98.7.6');
  const refusal = await sh('! node scripts/release.js 2>&1');
  expect(refusal).toContain('has 98.7.6, unlike src/base/version.ts, charts/etcdkit/Chart.yaml');
  await sh(`${/run "(.*)"/.exec(refusal)?.[1]}`);
  expect(await sh('! node scripts/release.js 2>&1')).toBe('release: run npm ci first');
});

it('a release refuses another tag, and overwrites nothing', async () => {
  const to = `--to=${await tempDir()}`;
  await expect(script('release', to, '--tag=v98.7.6')).rejects.toThrow('the tag is v98.7.6, but');
  await expect(script('release', to, `--tag=v${PACKAGE_VERSION}`)).rejects.toThrow(' exists');
});

it("the package's bill of materials has every package of the source maps, and no tool", async () => {
  const file = join(await tempDir(), 'package.tar');
  const names = ['package.json', 'dist/LICENSES.txt'];
  await execa('tar', ['-cf', file, '--transform=s,^,package/,', '-C', inRepository('.'), ...names]);
  const folders = readdirSync(inRepository('dist'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.map'))
    .flatMap(
      (name): string[] => JSON.parse(readFileSync(inRepository(`dist/${name}`), 'utf8')).sources,
    )
    .flatMap((path) => /node_modules\/((.*node_modules\/)?(@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []);
  expect(folders).toContain('yaml');
  const expected = [...new Set(folders), 'preact', '@aws-sdk/client-s3', 'lmdb'].map(npmUrl);
  const listed = await materials('package', file);
  expect(expected.filter((url) => !listed.includes(url))).toEqual([]);
  expect(listed).not.toContain(npmUrl('vitest'));
});
