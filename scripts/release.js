/**
 * Builds the npm package, the archive, the image and the chart with the version of package.json,
 * adds bills of materials and checksums, and tours the files. It publishes nothing, and the
 * directory appears only if everything has passed. See docs/contributing.md.
 *
 *   node scripts/release.js [--to DIRECTORY] [--tag vVERSION] [--tested]
 *
 * The default is release/VERSION. With --tag it refuses any other version. It begins with the full
 * run of the tests, unless --tested says that this commit has passed it. That run needs Debian 12
 * and Go. No container engine or image registry is needed.
 *
 * The package is toured outside the checkout, the archive on glibc 2.28, and the image without root.
 * The archive and the image get the Node.js that runs this script.
 */
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { writeChecksums } from './packing/checksums.js';
import { fromConda, requirePrograms, run } from './prerequisites.js';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const { version: VERSION } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const NAME = `etcdkit-${VERSION}`;

try {
  main();
} catch (error) {
  console.error(`release: ${error.message}`);
  process.exitCode = 1;
}

function main() {
  const options = { to: { type: 'string' }, tag: { type: 'string' }, tested: { type: 'boolean' } };
  const {
    to = join(ROOT, 'release', VERSION),
    tag = `v${VERSION}`,
    tested,
  } = parseArgs({
    options,
  }).values;
  if (tag !== `v${VERSION}`) throw new Error(`the tag is ${tag}, but package.json has ${VERSION}`);
  const target = resolve(to);
  if (existsSync(target)) throw new Error(`${target} exists`);
  script('version', '--check');
  if (!existsSync(join(ROOT, 'node_modules/typescript'))) throw new Error('run npm ci first');
  if (process.platform !== 'linux' || process.arch !== 'x64')
    throw new Error('run this on x86-64 Linux');
  requirePrograms('buildah', 'dpkg-query', 'micromamba');
  if (!tested) {
    step('the full run of the tests');
    execFileSync(join(ROOT, '.ci/run'), ['npm', 'run', 'test:full'], {
      cwd: ROOT,
      stdio: 'inherit',
    });
  }
  mkdirSync(dirname(target), { recursive: true });
  const work = mkdtempSync(join(dirname(target), '.release-'));
  try {
    const result = join(work, 'result');
    mkdirSync(result);
    release(result, work);
    renameSync(result, target);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  console.log(`\n${target}\n${readFileSync(join(target, 'SHA256SUMS'), 'utf8').trim()}`);
}

function release(directory, work) {
  const files = {
    package: join(directory, `${NAME}.tgz`),
    archive: join(directory, `${NAME}-linux-x64.tar.gz`),
    image: join(directory, `${NAME}-image-x64.tar`),
  };
  step('the package');
  script('build');
  output('npm', 'pack', '--ignore-scripts', '--loglevel=error', `--pack-destination=${directory}`);
  step('the archive');
  script('archive', '--no-build', `--to=${files.archive}`);
  step('the image');
  script('image', '--no-build', `--to=${files.image}`);
  step('the chart');
  packChart(join(directory, `${NAME}-chart.tgz`), work);
  step('bills of materials and checksums');
  for (const [kind, file] of Object.entries(files)) {
    writeFileSync(`${file}.cdx.json`, script('bill-of-materials', kind, file));
  }
  writeChecksums(directory);
  step('the tours');
  const flags = Object.entries(files).map(([kind, file]) => `--${kind}=${file}`);
  const tour = ['scripts/tour.js', '--no-build', ...flags, 'node', 'glibc-2.28', 'image'];
  run(process.execPath, tour, { cwd: ROOT });
}

/** Packs the chart, and checks that the packed one renders, with the image of this release. */
function packChart(file, work) {
  const helm = join(fromConda('helm-4', ['kubernetes-helm=4']), 'bin/helm');
  // Helm gives its file the same name as npm.
  output(helm, 'package', 'charts/etcdkit', `--destination=${work}`);
  renameSync(join(work, `${NAME}.tgz`), file);
  const values = '--set=tls.peerSecretName=peers';
  run(helm, ['lint', '--strict', '--quiet', values, file]);
  const images = [
    ...new Set(output(helm, 'template', 'etcd', file, values).match(/(?<= image: ")[^"]+/g)),
  ];
  if (images.join() !== `etcdkit:${VERSION}`)
    throw new Error(`the chart has the images [${images}]`);
}

function step(title) {
  console.error(`release ${VERSION}: ${title}`);
}

function script(name, ...argv) {
  return output(process.execPath, `scripts/${name}.js`, ...argv);
}

function output(program, ...argv) {
  const stdio = ['ignore', 'pipe', 'inherit'];
  try {
    return execFileSync(program, argv, { cwd: ROOT, encoding: 'utf8', stdio });
  } catch (error) {
    // TypeScript prints its errors there.
    process.stderr.write(error.stdout ?? '');
    throw error;
  }
}
