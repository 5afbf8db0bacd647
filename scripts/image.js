/**
 * Builds the image `etcdkit:VERSION` as a file for `docker load`, `podman load` and `ctr images
 * import`. It needs `npm ci` first, Buildah, and Debian or Ubuntu, but no registry: this machine
 * takes the place of the Containerfile's first stage and supplies its base.
 *
 *   node scripts/image.js --to FILE
 *
 * With --no-build, dist/ is used as it is.
 */
import { constants, copyFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { withBuildah } from './packing/buildah.js';
import { writeBase } from './packing/image-base.js';
import { requirePrograms, run } from './prerequisites.js';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

try {
  main();
} catch (error) {
  console.error(`image: ${error.message}`);
  process.exitCode = 1;
}

function main() {
  const options = { to: { type: 'string' }, 'no-build': { type: 'boolean' } };
  const { to, 'no-build': isBuilt } = parseArgs({ options }).values;
  if (!to) throw new Error('name the file with --to');
  if (existsSync(to)) throw new Error(`${to} exists`);
  requirePrograms('buildah', 'dpkg-query');
  const { name, version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  process.umask(0o022);
  withBuildah((buildah, work) => {
    const flags = [`--image=${work}/build/image`, ...(isBuilt ? ['--no-build'] : [])];
    run(process.execPath, [join(ROOT, 'scripts/archive.js'), ...flags], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    writeBase(`${work}/base`);
    const container = buildah(['from', 'scratch']);
    buildah(['copy', container, `${work}/base`, '/']);
    buildah(['commit', '--quiet', '--rm', container, 'base']);
    mkdirSync(`${work}/context`);
    buildah([
      'build',
      '--quiet',
      '--pull=never',
      `--file=${join(ROOT, 'Containerfile')}`,
      '--build-arg=BASE=localhost/base',
      '--build-arg=BUILDER=localhost/base',
      `--build-context=build=${work}/build`,
      `--label=org.opencontainers.image.version=${version}`,
      `--iidfile=${work}/id`,
      `${work}/context`,
    ]);
    const id = readFileSync(`${work}/id`, 'utf8');
    buildah(['push', '--quiet', id, `docker-archive:${work}/image.tar:${name}:${version}`]);
    copyFileSync(`${work}/image.tar`, to, constants.COPYFILE_EXCL);
  });
  console.log(to);
}
