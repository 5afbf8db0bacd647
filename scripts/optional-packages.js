/**
 * Adds the SDKs of Azure and Google to a copy of the program, for the archive and the image. Each
 * becomes a package of one file: as npm installs them, they take 90 MB.
 *
 *   node scripts/optional-packages.js HOME     writes into HOME/node_modules
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { licenceNotices } from './packing/licences.js';

const [home] = process.argv.slice(2);
if (home === undefined) throw new Error('usage: optional-packages.js HOME');
const modules = resolve(home, 'node_modules');
process.chdir(fileURLToPath(new URL('..', import.meta.url)));
const { peerDependencies, devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));

for (const name of Object.keys(peerDependencies)) {
  const folder = join(modules, name);
  const { metafile } = await build({
    entryPoints: [createRequire(import.meta.url).resolve(name)],
    outfile: join(folder, 'index.js'),
    bundle: true,
    platform: 'node',
    target: 'node26',
    // The files that Node.js would load, not those for bundlers.
    conditions: [],
    supported: { 'dynamic-import': false },
    // Only a login in a browser needs this.
    external: ['open'],
    minifyWhitespace: true,
    lineLimit: 120,
    legalComments: 'none',
    metafile: true,
  });
  const manifest = { name, version: devDependencies[name], type: 'commonjs' };
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest)}\n`);
  writeFileSync(join(folder, 'LICENSES.txt'), licenceNotices(Object.keys(metafile.inputs)));
}
