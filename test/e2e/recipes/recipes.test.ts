import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { ETCD_VERSION } from '../../../src/base/version.js';
import { binaryPath } from '../../support/binary.js';
import { hasKubernetes, kubernetesProgram } from '../../support/kubernetes-programs.js';
import { hasRealEtcd, MAIN_RELEASE, realRelease } from '../../support/real-programs.js';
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
  expect(await shell(parse(recipe('matrix')).jobs.test.steps.at(-1).run)).toMatch(/^OK$/m);
});

it.skipIf(!hasPythonClient)('a Python test with a fault passes', async () => {
  const shell = await project({ 'test_lock.py': recipe('python-fault') });
  expect(await shell("etcdkit exec --env 'ETCD_PORT={port}' -- pytest-3")).toContain('1 passed');
});

const RELEASES = [realRelease(4), MAIN_RELEASE].flatMap((release) => release ?? []);

it.skipIf(!hasRealEtcd).each(['', ...RELEASES.map(({ version }) => `v${version}`)])(
  'the matrix runs the tests on the release "%s"',
  async (name) => {
    const release = RELEASES.find(({ version }) => `v${version}` === name);
    const scripts = { test: 'etcdkit endpoint status' };
    const shell = await project({ 'package.json': JSON.stringify({ scripts }) });
    const [download, test] = parse(recipe('matrix')).jobs.test.steps.slice(-2);
    const folder = `etcd-${name}-linux-amd64`;
    // In place of the download: an archive with the layout of etcd's.
    const curl = `curl() { mkdir ${folder}; ln -s ${release?.etcd} ${folder}/etcd; tar cz ${folder}; }`;
    const job = `RELEASE=${name} RUNNER_TEMP=$PWD/runner GITHUB_ENV=variables; mkdir runner; touch variables`;
    const steps = [job, curl, release ? download.run : '', 'set -a; . ./variables', test.run];
    expect(await shell(steps.join('\n'))).toContain(`, ${release?.version ?? ETCD_VERSION}, `);
  },
);

it.skipIf(!hasRealEtcd || !hasPythonClient).each(['', ...RELEASES.map(({ etcd }) => etcd)])(
  'suites of Vitest and pytest pass unchanged with ETCDKIT_ETCD=%s',
  async (etcd) => {
    const version = RELEASES.find((release) => release.etcd === etcd)?.version ?? ETCD_VERSION;
    const shell = await project({
      'test_lock.py': recipe('python-fault'),
      'etcd.test.mjs': `
import * as vitest from 'vitest';
import { Client } from 'etcdkit';
import { useEtcd } from 'etcdkit/testing';

const etcd = useEtcd(vitest, { auth: true });
vitest.test.each(['expire-leases', 'compact', 'kill', 'blackhole', 'restore'])('%s is undone', async (fault) => {
  const client = new Client({ endpoints: [etcd.endpoint], ...etcd.login });
  vitest.onTestFinished(() => client.close());
  vitest.expect((await client.maintenance.status()).version).toBe(process.env.VERSION);
  vitest.expect(await client.get('a')).toBeUndefined();
  await client.put('a', '1');
  await etcd.fault(fault);
});`,
    });
    const output = await shell(`ln -s '${process.cwd()}' node_modules/etcdkit
      ln -s '${process.cwd()}/node_modules/vitest' node_modules/vitest
      export ETCDKIT_ETCD='${etcd}' VERSION=${version} NO_COLOR=1
      node node_modules/vitest/vitest.mjs run --testTimeout=60000 --hookTimeout=60000 etcd.test.mjs
      etcdkit exec --env 'ETCD_PORT={port}' -- pytest-3 test_lock.py`);
    expect(output).toMatch(/Tests +5 passed.*1 passed in/s);
  },
);

it('a server lasts through several steps of a job', async () => {
  const shell = await project({ 'package.json': '{}' });
  await shell(`export GITHUB_ENV=variables\n${recipe('service')}`);
  onTestFinished(async () => void (await shell('kill $(cat etcd.pid)')));
  const step = (script: string) => shell(`set -a; . ./variables; ${script}`);
  await step('etcdkit put key value; etcdkit fault restart');
  expect(await step('etcdkit get key')).toBe('key\nvalue');
});
