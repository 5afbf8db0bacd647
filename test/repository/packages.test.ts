import { readFileSync } from 'node:fs';
import { subset } from 'semver';
import { expect, it } from 'vitest';

interface LockEntry {
  readonly dev?: boolean;
  readonly integrity?: string;
  readonly engines?: { readonly node?: string };
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
const lock: Record<string, LockEntry> = JSON.parse(
  readFileSync('package-lock.json', 'utf8'),
).packages;
const packages = Object.entries(lock).filter(([path]) => path !== '');

it('every package accepts the releases of Node.js that `engines` allows', () => {
  const refusing = packages.filter(
    ([, { engines }]) => !subset(manifest.engines.node, engines?.node ?? '*'),
  );
  expect(refusing.map(([path, { engines }]) => `${path} ${engines?.node}`)).toEqual([]);
});

it('the lock file has a hash for every package that users get, on every system', () => {
  const installed = packages.filter(([, { dev }]) => dev !== true);
  expect(installed.filter(([, { integrity }]) => integrity === undefined)).toEqual([]);
  const optional = installed.flatMap(([, entry]) => Object.keys(entry.optionalDependencies ?? {}));
  expect(optional).toContain('@node-rs/bcrypt-darwin-arm64');
  expect(optional).toContain('@node-rs/bcrypt-win32-x64-msvc');
  expect(optional.filter((name) => !(`node_modules/${name}` in lock))).toEqual([]);
});

it('a package that the build bundles is a development dependency, with a few exceptions', () => {
  expect(Object.keys(manifest.dependencies)).toEqual([
    '@grpc/grpc-js',
    '@node-rs/bcrypt',
    '@oclif/core',
    'chalk',
    'cli-table3',
    'execa',
    'lmdb',
  ]);
});

it('npm does not install the SDKs of Azure and Google by itself', () => {
  for (const name of Object.keys(manifest.peerDependencies)) {
    expect(manifest.peerDependenciesMeta[name]).toEqual({ optional: true });
  }
});
