/**
 * Prints a bill of materials in CycloneDX's JSON for a file that this machine has built from this
 * checkout. It goes by the file's contents: to `npm sbom`, bundled packages are development tools.
 *
 *   node scripts/bill-of-materials.js package|archive|image FILE
 *
 * A bill lists the installed and bundled npm packages, Node.js, and the image's system packages, but
 * not the libraries that are compiled into them. That of the npm package lacks indirect dependencies,
 * which npm chooses when it installs.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { sha256 } from './packing/checksums.js';
import { packagesOfBase } from './packing/image-base.js';
import { packagesInNotices } from './packing/licences.js';
import { run } from './prerequisites.js';

const MANIFEST = /(^|\/)node_modules\/(@[^/]+\/)?[^/]+\/package\.json$/;
const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));
const CHECKOUT = new URL('..', import.meta.url);
const LOCKED = Object.entries(readJson(new URL('package-lock.json', CHECKOUT)).packages);

/** Each gets the unpacked file, and returns the program's directory and what is not in it. */
const KINDS = {
  package(root) {
    const home = join(root, 'package');
    const { dependencies, optionalDependencies } = readJson(join(home, 'package.json'));
    // npm chooses the dependencies of these when it installs the package.
    const direct = Object.entries({ ...dependencies, ...optionalDependencies });
    return { home, others: direct.map(([name, version]) => npmComponent({ name, version })) };
  },
  archive: (root) => ({ home: join(root, readdirSync(root)[0]), others: [] }),
  image(root) {
    const [{ Layers }] = readJson(join(root, 'manifest.json'));
    for (const layer of Layers) run('tar', ['-xf', join(root, layer), '-C', root]);
    const others = packagesOfBase(root).map(systemComponent);
    return { home: join(root, 'usr/local/lib/etcdkit'), others };
  },
};

const [kind, file] = process.argv.slice(2);
if (!Object.hasOwn(KINDS, kind) || file === undefined) {
  throw new Error('usage: bill-of-materials.js package|archive|image FILE');
}
const work = mkdtempSync(join(tmpdir(), 'etcdkit-materials-'));
try {
  run('tar', ['-xf', file, '-C', work]);
  console.log(JSON.stringify(bill(KINDS[kind](work)), undefined, 2));
} finally {
  rmSync(work, { recursive: true, force: true });
}

function bill({ home, others }) {
  const { name, version, license } = readJson(join(home, 'package.json'));
  const all = [...packagesIn(home).map(npmComponent), ...nodeIn(home), ...others];
  const byUrl = new Map(all.map((component) => [component.purl, component]));
  const component = {
    type: kind === 'image' ? 'container' : 'application',
    name,
    version,
    description: basename(file),
    licenses: [{ expression: license }],
    hashes: [{ alg: 'SHA-256', content: sha256(file) }],
  };
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { timestamp: new Date().toISOString(), component },
    components: [...byUrl.keys()].sort().map((url) => ({ 'bom-ref': url, ...byUrl.get(url) })),
  };
}

/** Returns the installed packages, and those whose code a bundle contains. */
function packagesIn(home) {
  return readdirSync(home, { recursive: true }).flatMap((path) => {
    if (MANIFEST.test(path)) return [readJson(join(home, path))];
    if (basename(path) !== 'LICENSES.txt') return [];
    return packagesInNotices(readFileSync(join(home, path), 'utf8'));
  });
}

function nodeIn(home) {
  const node = join(home, 'node/node');
  if (!existsSync(node)) return [];
  const version = execFileSync(node, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim();
  const component = {
    type: 'application',
    name: 'node',
    version,
    purl: `pkg:generic/node@${version}`,
    cpe: `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`,
    licenses: [{ expression: 'MIT' }],
    hashes: [{ alg: 'SHA-256', content: sha256(node) }],
  };
  return [component];
}

function npmComponent({ name, version }) {
  const [path] =
    LOCKED.find(([at, each]) => at.endsWith(`node_modules/${name}`) && each.version === version) ??
    [];
  if (path === undefined)
    throw new Error(`${name}@${version} is not in package-lock.json: run npm ci`);
  // The lock file lacks some licences.
  const { license } = readJson(new URL(`${path}/package.json`, CHECKOUT));
  return {
    type: 'library',
    name,
    version,
    purl: `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`,
    // Not every package declares a valid SPDX expression.
    ...(typeof license === 'string' && { licenses: [{ license: { name: license } }] }),
  };
}

function systemComponent({ name, version, architecture, system, release }) {
  const id = [name, version].map(encodeURIComponent).join('@');
  const purl = `pkg:deb/${system}/${id}?arch=${architecture}&distro=${system}-${release}`;
  return { type: 'library', name, version, purl };
}
