import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, inject, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { startEtcd } from '../../src/testing.js';
import { isBroken, linksOf } from '../docs/links.js';
import { manualPages, ROOT, readDocument } from '../docs/markdown.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

const MODULES = join(ROOT, 'node_modules');
/** The first example of the page. For other runners, only the module in the first import differs. */
const EXAMPLE = [...readDocument('docs/testing.md').matchAll(/```js\n([\s\S]*?)```/g)]
  .map(([, code = '']) => code)
  .find((code) => code.includes('useEtcd'));
let project: TempDir;

/**
 * Creates a project with the packed package. The project needs no other package, because the data
 * is in memory.
 */
beforeAll(async () => {
  expect(inject('buildFailure')).toBe('');
  project = await makeTempDir();
  const installed = join(project.path, 'node_modules/etcdkit');
  mkdirSync(installed, { recursive: true });
  const pack = ['pack', '--ignore-scripts', '--pack-destination', project.path];
  const { stdout } = await execa('npm', pack, { cwd: ROOT });
  const filename = stdout.split('\n').at(-1) ?? '';
  await execa('tar', ['xzf', filename, '--strip-components=1', '-C', installed], {
    cwd: project.path,
  });
  for (const name of ['vitest', 'typescript', '@types']) {
    symlinkSync(join(MODULES, name), join(project.path, 'node_modules', name));
  }
});
afterAll(() => project?.remove());

it('the package has every page of the manual, and everything that they link to', () => {
  const installed = join(project.path, 'node_modules/etcdkit');
  const links = manualPages().flatMap((page) => [page, ...linksOf(page)]);
  expect(links.filter((link) => isBroken(link, installed))).toEqual([]);
});

function write(file: string, runner: string, module: 'esm' | 'commonjs' = 'esm'): void {
  const code = (EXAMPLE ?? '').replace("'node:test'", `'${runner}'`);
  const text =
    module === 'esm'
      ? code
      : code.replace(/^import (?:\* as )?(.+) from ('.+');/gm, 'const $1 = require($2);');
  writeFileSync(join(project.path, file), text);
}

it.each(['esm', 'commonjs'] as const)('the example runs in node:test as %s', async (module) => {
  const file = module === 'esm' ? 'example.mjs' : 'example.cjs';
  write(file, 'node:test', module);
  const { stdout } = await execa(process.execPath, ['--test', file], { cwd: project.path });
  expect(stdout).toMatch(/pass 1\b/);
});

it('the example runs in Vitest and has no type errors', async () => {
  write('example.test.ts', 'vitest');
  write('node.ts', 'node:test');
  const { path: cwd } = project;
  const vitest = execa(process.execPath, [join(MODULES, 'vitest/vitest.mjs'), 'run'], {
    cwd,
    env: { NO_COLOR: '1' },
  });
  const options = ['--strict', '--noEmit', '--module', 'nodenext', '--types', 'node'];
  const files = ['example.test.ts', 'node.ts'];
  const tsc = [join(MODULES, 'typescript/bin/tsc'), ...options, '--skipLibCheck', ...files];
  await execa(process.execPath, tsc, { cwd });
  expect((await vitest).stdout).toMatch(/Tests +1 passed/);
});

it('a test that fails before it closes its client does not keep node:test running', async () => {
  write('failing.mjs', 'node:test');
  const file = join(project.path, 'failing.mjs');
  writeFileSync(file, readFileSync(file, 'utf8').replace("'1');\n  client", "'2');\n  client"));
  const run = execa(process.execPath, ['--test', file], { reject: false, timeout: 100_000 });
  expect(await run).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(/fail 1\b/) });
});

it('the examples of etcdkit/tools have no type errors, and print what their comments say', async () => {
  const { path: cwd } = project;
  const etcd = await startEtcd({ storage: { directory: join(cwd, 'default.etcd') } });
  onTestFinished(() => etcd.stop());
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(() => client.close());
  for (const color of ['red', 'blue']) await client.put('/app/color', color);

  const examples = [...readDocument('docs/reference/tools.md').matchAll(/```js\n([\s\S]*?)```/g)];
  expect(examples).toHaveLength(4);
  const files = ['required.cts'];
  writeFileSync(
    join(cwd, 'required.cts'),
    "import tools = require('etcdkit/tools');\nvoid tools.openSource;",
  );
  for (const [at, [, example = '']] of examples.entries()) {
    const code = example.replaceAll('127.0.0.1:2379', etcd.endpoint);
    for (const type of ['mjs', 'mts']) writeFileSync(join(cwd, `tools${at}.${type}`), code);
    files.push(`tools${at}.mts`);
    const { stdout } = await execa(process.execPath, [`tools${at}.mjs`], {
      cwd,
      env: { FORCE_COLOR: '0' },
    });
    expect(stdout.split('\n')).toEqual(
      [...example.matchAll(/ \/\/ (.*)/g)].map(([, line]) => line),
    );
  }
  const options = ['--strict', '--noEmit', '--module', 'nodenext', '--types', 'node'];
  const tsc = [join(MODULES, 'typescript/bin/tsc'), ...options, '--skipLibCheck', ...files];
  await execa(process.execPath, tsc, { cwd });

  const names = await execa(
    process.execPath,
    ['-p', "Object.keys(require('etcdkit/tools')).sort().join(' ')"],
    { cwd },
  );
  expect(names.stdout).toBe(
    'ShortfallError ToolError applyRestore diff history makeBackup openSource planRestore readLog verifyBackup',
  );
});
