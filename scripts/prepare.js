/**
 * Builds the program after `npm ci`. esbuild and the packages that it bundles into the program are
 * development dependencies. If they were not installed (`--omit=dev`, NODE_ENV=production), this
 * script downloads them from the registry for this build only.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

process.chdir(fileURLToPath(new URL('..', import.meta.url)));
const ESBUILD = 'node_modules/esbuild';
/** Development dependencies that the build needs. */
const NEEDED = /^(esbuild$|@opentelemetry\/)/;
const BUILT_PROGRAM = 'dist/cli/start.cjs';

if (existsSync(ESBUILD)) {
  process.exitCode = run(process.execPath, ['scripts/build.js']);
} else {
  process.exitCode = await buildWithBorrowedPackages();
}

async function buildWithBorrowedPackages() {
  const { devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  const needed = Object.entries(devDependencies).filter(([name]) => NEEDED.test(name));
  const directory = await mkdtemp(join(tmpdir(), 'etcdkit-build-'));
  const links = [];
  try {
    const install = ['install', '--no-save', '--no-audit', '--no-fund', '--loglevel=error'];
    const packages = needed.map(([name, version]) => `${name}@${version}`);
    if (run('npm', [...install, '--prefix', directory, ...packages], cleanEnvironment()) !== 0) {
      return reportMissingPackages();
    }
    for (const [name] of needed) {
      const link = join('node_modules', name);
      if (existsSync(link)) continue;
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(join(directory, link), link);
      links.push(link);
    }
    // Declarations need the TypeScript compiler, but running the program doesn't need declarations.
    return run(process.execPath, ['scripts/build.js', '--no-types']);
  } finally {
    for (const link of links) rmSync(link, { force: true });
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Removes the settings that npm passes to its scripts. They would make the inner `npm install`
 * install into this project.
 */
function cleanEnvironment() {
  const own = Object.entries(process.env).filter(([name]) => !/^npm_(config|package)_/i.test(name));
  return { ...Object.fromEntries(own), NODE_ENV: 'development' };
}

function reportMissingPackages() {
  if (existsSync(BUILT_PROGRAM)) {
    console.error(
      'etcdkit: the packages for the build could not be installed; the program stays as it was built before',
    );
    return 0;
  }
  console.error('etcdkit: the build needs more packages: run npm ci --include=dev');
  return 1;
}

function run(command, argv, env = process.env) {
  return spawnSync(command, argv, { stdio: 'inherit', env }).status ?? 1;
}
