import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { readDocument } from '../../docs/markdown.js';
import { runBlocks } from '../../docs/run-blocks.js';
import { parseBlocks, unmarkedBlocks } from '../../docs/shell-blocks.js';
import { binaryPath } from '../../support/binary.js';
import { LOOPBACK_ONLY } from '../../support/cloud-servers.js';
import { PATIENT_COMMAND, PATIENT_DIAL, PATIENT_FLAGS } from '../../support/patience.js';
import { S3_KEYS } from '../../support/s3-server.js';
import { stablePort } from '../../support/stable-port.js';
import { startEtcd } from '../../support/start-etcd.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { TraceCollector } from '../../support/trace-collector.js';
import { until } from '../../support/until.js';
import { mockBucket, mockService } from '../../tools/backup/s3/mock-bucket.js';

const MAX_MEGABYTES = 80;
const ROOT = join(import.meta.dirname, '../../..');
const NOT_IN_CLONE = /^(\.git|node_modules|dist|test|bench|coverage|oclif\.manifest\.json)$/;

let directory: TempDir;
let prefix: string;
let home: string;
let warnings: string;
let commit: string;

/** Runs a shell command with the test's directory as the place of npm's global packages. */
function shell(command: string, cwd = directory.path, settings: Record<string, string> = {}) {
  const own = Object.entries(process.env).filter(([name]) => !/^npm_.*(prefix|global)/i.test(name));
  const env = {
    ...Object.fromEntries(own),
    npm_config_prefix: prefix,
    npm_config_prefer_offline: 'true',
    // The default of npm 12.
    npm_config_allow_git: 'none',
    ...settings,
  };
  return execa('sh', ['-ec', command], { cwd, env, extendEnv: false });
}

const npm = (...argv: string[]) => shell(`npm ${argv.join(' ')}`);

function etcdkit(argv: readonly string[], variables: Readonly<Record<string, string>> = {}) {
  const env = { ...variables, HOME: directory.path, NODE_OPTIONS: LOOPBACK_ONLY };
  const program = join(prefix, 'bin/etcdkit');
  return execa(process.execPath, [program, ...argv], { env, extendEnv: false, reject: false });
}

async function megabytes(...paths: string[]): Promise<number> {
  const { stdout } = await execa('du', ['-sck', ...paths]);
  return Number(/(\d+)\s+total$/.exec(stdout)?.[1]) / 1024;
}

/** Returns functions that list an empty bucket of each cloud, with a token that its SDK fetches. */
async function emptyBuckets() {
  const { url } = await mockService(({ url: { pathname } }, response) => {
    response.setHeader('content-type', 'application/json');
    if (pathname.includes('/token')) {
      return response.end('{"access_token":"t","expires_in":3600,"expires_on":4000000000}');
    }
    if (pathname.startsWith('/storage/')) return response.end('{"kind":"storage#objects"}');
    response.setHeader('content-type', 'application/xml');
    return response.end('<EnumerationResults><Blobs></Blobs></EnumerationResults>');
  });
  const login = join(await tempDir(), 'login.json');
  const user = { type: 'authorized_user', client_id: 'c', client_secret: 's', refresh_token: 'r' };
  writeFileSync(login, JSON.stringify({ ...user, token_uri: `${url}/token` }));
  const variables = {
    AZURE_POD_IDENTITY_AUTHORITY_HOST: url,
    GOOGLE_APPLICATION_CREDENTIALS: login,
  };
  return [`az://box?endpoint=${url}/account&instance-role=true`, `gs://box?endpoint=${url}`].map(
    (location) => () => etcdkit(['backup', 'list', location], variables),
  );
}

const LISTED = { stderr: expect.stringMatching(/^Warning: there are no backups in/), exitCode: 0 };

describe('npm install -g from a git URL', () => {
  beforeAll(async () => {
    binaryPath('etcdkit');
    directory = await makeTempDir();
    prefix = join(directory.path, 'prefix');
    home = join(prefix, 'lib/node_modules/etcdkit');
    const clone = join(directory.path, 'clone');
    mkdirSync(clone);
    for (const name of readdirSync(ROOT).filter((each) => !NOT_IN_CLONE.test(each))) {
      cpSync(join(ROOT, name), join(clone, name), { recursive: true });
    }
    const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.invalid'];
    for (const argv of [['init'], ['add', '.'], ['commit', '--no-gpg-sign', '-m', 'all']]) {
      await execa('git', [...author, ...argv], { cwd: clone });
    }
    commit = (await execa('git', ['rev-parse', 'HEAD'], { cwd: clone })).stdout;
    const [command = ''] =
      /npm install -g [^`]*git\+URL/.exec(readDocument('docs/installing.md')) ?? [];
    expect(readDocument('docs/testing.md')).toContain(`run: ${command}\n`);
    warnings = (await shell(command.replace('URL', `file://${clone}`))).stderr;
  });
  afterAll(() => directory?.remove());

  it('unpacks without a warning, and lacks no package', async () => {
    expect(warnings).not.toMatch(/\btar\b|TAR_ENTRY_ERROR/);
    expect((await npm('ls', '-g', '--all')).stdout).toContain('lmdb@');
  });

  it('names the commit that was installed', async () => {
    expect((await etcdkit(['version'])).stdout.split('\n')).toContain(`Git SHA: ${commit}`);
  });

  it('runs the examples of the README in their order', async () => {
    const cwd = await tempDir();
    mkdirSync(join(cwd, 'node_modules'));
    symlinkSync(home, join(cwd, 'node_modules/etcdkit'));
    const example = parseBlocks('README.md', readDocument('README.md')).find(
      ({ language }) => language === 'js',
    );
    writeFileSync(join(cwd, 'example.mjs'), example?.text ?? '');
    const block = (text: string) => parseBlocks('README.md', `\`\`\`sh\n${text}\n\`\`\``);
    const blocks = [
      ...block('etcdkit serve 2>log &\netcdkit wait --healthy --timeout 2m'),
      ...unmarkedBlocks('README.md'),
      ...block('node example.mjs'),
    ];
    expect(await runBlocks(blocks, { cwd, programs: join(home, 'bin') })).toMatch(/\ngreen\n$/);
  });

  it("is also installed by the README's lines, and works without install scripts", async () => {
    const [clone, other] = [await tempDir(), await tempDir()];
    for (const name of [
      'bin',
      'dist',
      'package.json',
      'oclif.manifest.json',
      'node_modules/chalk',
    ]) {
      cpSync(join(home, name), join(clone, name), { recursive: true });
    }
    // The installation from git has run this script, which builds the program.
    await shell('npm pkg delete scripts.prepare', clone);
    const lines = readDocument('README.md').match(/^npm (pack|install)\b.*/gm) ?? [];
    await shell(lines.join('\n'), clone, {
      npm_config_prefix: other,
      npm_config_ignore_scripts: 'true',
    });
    const program = join(other, 'bin/etcdkit');
    const put = `${program} put a 1 ${PATIENT_DIAL} ${PATIENT_COMMAND}`;
    expect((await shell(`${program} exec --auth -- ${put}`)).stdout).toBe('OK');
    expect((await shell(`${program} version`)).stdout).toContain(commit);
  });

  it(`takes at most ${MAX_MEGABYTES} MB, with the licences of what is bundled`, async () => {
    // Before npm 12, a global installation from git has no declarations.
    const types = [home, ROOT]
      .map((root) => join(root, 'dist/commonjs/types'))
      .filter((path) => existsSync(path))
      .slice(0, 1);
    rmSync(join(home, 'dist/compile-cache'), { recursive: true, force: true });
    expect(await megabytes(home, ...types)).toBeLessThanOrEqual(MAX_MEGABYTES);
    const notices = readFileSync(join(home, 'dist/LICENSES.txt'), 'utf8');
    expect(notices).toMatch(/^@aws-sdk\/client-s3@.*Apache License.*^yaml@/ms);
  });

  it('serves from disk, with passwords, grpc-js and tracing', async () => {
    const collector = await TraceCollector.start();
    onTestFinished(() => collector.stop());
    const url = `http://127.0.0.1:${await stablePort()}`;
    const server = etcdkit([
      'serve',
      `--data-dir=${await tempDir()}/data`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=http://127.0.0.1:${await stablePort()}`,
      '--grpc-transport=grpc-js',
      '--enable-distributed-tracing',
      '--distributed-tracing-sampling-rate=1000000',
      `--distributed-tracing-address=${collector.address}`,
    ]);
    try {
      await until('the server is ready', async () => (await fetch(`${url}/readyz`)).ok);
      const patient = [`--endpoints=${url}`, ...PATIENT_FLAGS];
      expect(await etcdkit([...patient, 'user', 'add', 'a:b'])).toMatchObject({ exitCode: 0 });
      await until('a span has arrived', () => collector.spans.length > 0);
    } finally {
      server.kill();
      await server;
    }
  });

  it('makes a backup in S3 at once', async () => {
    const [bucket, etcd] = await Promise.all([mockBucket(), startEtcd()]);
    onTestFinished(() => etcd.stop());
    const flags = [`--endpoints=${etcd.endpoint}`, PATIENT_DIAL, `--to=${bucket.location}`];
    expect(await etcdkit(['backup', 'run', ...flags], S3_KEYS)).toMatchObject({ exitCode: 0 });
    expect([...bucket.objects.keys()].filter((name) => name.endsWith('.json'))).toHaveLength(1);
  });

  it('reaches Azure and Google with the packages of the archive', async () => {
    await execa(process.execPath, [join(ROOT, 'scripts/optional-packages.js'), home]);
    onTestFinished(() => {
      for (const scope of ['@azure', '@googleapis']) {
        rmSync(join(home, 'node_modules', scope), { recursive: true });
      }
    });
    for (const list of await emptyBuckets()) expect(await list()).toMatchObject(LISTED);
  });

  it('says what to install for Azure and Google, and then reaches them', async () => {
    for (const list of await emptyBuckets()) {
      const { stderr, exitCode } = await list();
      expect([stderr, exitCode]).toEqual([expect.stringContaining('is not installed'), 6]);
      const [, command = ''] = /"npm ([^"]+)"/.exec(stderr) ?? [];
      await npm(...command.split(' '));
      expect(await list()).toMatchObject(LISTED);
    }
  });
});
