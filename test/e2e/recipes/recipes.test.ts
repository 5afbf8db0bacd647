import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { binaryPath } from '../../support/binary.js';
import { hasKubernetes, kubernetesProgram } from '../../support/kubernetes-programs.js';
import { tempDir } from '../../support/temp-dir.js';

const isRequired = process.env.ETCDKIT_REQUIRE_PROGRAMS === '1';
const hasGo =
  isRequired || / go1\.(2[6-9]|[3-9]\d)/.test(String(spawnSync('go', ['version']).stdout));
const hasPytest = isRequired || spawnSync('pytest-3', ['--version']).error === undefined;
const hasPythonClient =
  isRequired || spawnSync('/usr/bin/python3', ['-c', 'import etcd3gw, pytest']).status === 0;

/** Returns the block of the manual that follows the comment `recipe: NAME`. */
function recipe(name: string): string {
  const pages = readdirSync('docs').filter((page) => page.endsWith('.md'));
  const text = pages.map((page) => readFileSync(join('docs', page), 'utf8')).join('');
  const block = new RegExp(`<!-- recipe: ${name} -->\n\`{3}\\w+\n(.*?)\`{3}`, 's').exec(text)?.[1];
  if (block === undefined) throw new Error(`the manual has no recipe for ${name}`);
  return block;
}

/** Makes a project that has etcdkit installed, and returns a shell in it. */
async function project(files: Record<string, string>, copied?: string) {
  const cwd = await tempDir();
  if (copied !== undefined) {
    for (const path of ['go.mod', 'go.sum', copied]) {
      cpSync(join('test/e2e/recipes/go', path), join(cwd, path), { recursive: true });
    }
  }
  for (const [path, text] of Object.entries(files)) writeFileSync(join(cwd, path), text);
  const programs = join(cwd, 'node_modules/.bin');
  mkdirSync(programs, { recursive: true });
  symlinkSync(binaryPath('etcdkit'), join(programs, 'etcdkit'));
  const env = {
    PATH: `${programs}${delimiter}${process.env.PATH}`,
    KUBEBUILDER_ASSETS: dirname(kubernetesProgram('kube-apiserver')),
    CGO_ENABLED: '0',
    // Other tests run at the same time.
    GOFLAGS: '-p=1 -vet=off -count=1 -buildvcs=false',
  };
  return async (script: string) => (await execa('sh', ['-ec', script], { cwd, env })).stdout;
}

it.skipIf(!hasGo)("Go tests with etcd's client and a fault pass", async () => {
  const imports =
    '("io"; "net/http"; "os"; "strings"; "testing"; clientv3 "go.etcd.io/etcd/client/v3")';
  const source = `package client\nimport ${imports}\n${recipe('go')}${recipe('go-fault')}`;
  const shell = await project({ 'client/recipe_test.go': source }, 'client');
  const { run } = parse(recipe('go-workflow')).jobs.test.steps.at(-1);
  expect(await shell(run)).toMatch(/^ok\s+recipes\/client/);
});

it.skipIf(!hasGo || !hasKubernetes)('an envtest suite passes', async () => {
  const shell = await project({}, 'controller');
  expect(await shell(recipe('envtest'))).toMatch(/^ok\s+recipes\/controller/m);
});

it.skipIf(!hasPytest)('each test of pytest gets an empty server', async () => {
  const shell = await project({
    'conftest.py': recipe('pytest'),
    'test_keys.py': `
import subprocess, pytest

@pytest.mark.parametrize("value", ["a", "b"])
def test_first_put(etcd, value):
    put = ["etcdkit", "--endpoints", etcd, "put", "key", value, "--prev-kv"]
    assert subprocess.check_output(put, text=True) == "OK\\n"
`,
  });
  expect(await shell('pytest-3')).toContain('2 passed');
});

it("the workflow's last step runs the project's tests with a server", async () => {
  const scripts = { test: 'etcdkit put key value' };
  const shell = await project({ 'package.json': JSON.stringify({ scripts }) });
  expect(await shell(parse(recipe('workflow')).jobs.test.steps.at(-1).run)).toMatch(/^OK$/m);
});

it.skipIf(!hasPythonClient)('a Python test with a fault passes', async () => {
  const shell = await project({ 'test_lock.py': recipe('python-fault') });
  expect(await shell("etcdkit exec --env 'ETCD_PORT={port}' -- pytest-3")).toContain('1 passed');
});

it('a server lasts through several steps of a job', async () => {
  const shell = await project({ 'package.json': '{}' });
  await shell(`export GITHUB_ENV=variables\n${recipe('service')}`);
  onTestFinished(async () => void (await shell('kill $(cat etcd.pid)')));
  const step = (script: string) => shell(`set -a; . ./variables; ${script}`);
  await step('etcdkit put key value; etcdkit fault restart');
  expect(await step('etcdkit get key')).toBe('key\nvalue');
});
