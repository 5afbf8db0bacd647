/**
 * Adds the prebuilt packages for other platforms to package-lock.json. `npm install` may leave them
 * out, and `npm ci` then refuses the file. Run it after `npm install`. For the packages that users
 * get, it also asks the registry for missing hashes, without which npm installs them unchecked.
 */
import { execSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';

const SYSTEMS = 'aix android darwin freebsd linux netbsd openbsd openharmony sunos win32'.split(
  ' ',
);
const PROCESSORS = 'arm64 armv7 arm ia32 loong64 mips64el ppc64 riscv64 s390x wasm32 x64'.split(
  ' ',
);

const lock = JSON.parse(readFileSync('package-lock.json', 'utf8'));
let added = 0;
for (const [path, parent] of Object.entries(lock.packages)) {
  for (const [name, version] of Object.entries(parent.optionalDependencies ?? {})) {
    const nested = `${path}/node_modules/${name}`;
    const hoisted = `node_modules/${name}`;
    if (lock.packages[nested] !== undefined || lock.packages[hoisted] !== undefined) continue;
    lock.packages[hoisted] = entry(name, version, parent);
    added++;
  }
}
for (const [path, { version, integrity, dev, ...rest }] of Object.entries(lock.packages)) {
  if (path === '' || dev || integrity !== undefined) continue;
  lock.packages[path] = { version, integrity: hashOf(path, version), ...rest };
}
lock.packages = Object.fromEntries(
  Object.entries(lock.packages).sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)),
);
writeFileSync('package-lock.json', `${JSON.stringify(lock, null, 2)}\n`);
console.log(`${added} packages of other platforms added to package-lock.json`);

function entry(name, version, parent) {
  const words = name.split(/[/-]/);
  const os = name === 'fsevents' ? 'darwin' : SYSTEMS.find((system) => words.includes(system));
  const cpu = PROCESSORS.find((processor) => words.includes(processor));
  return {
    version: version.replace(/^[~^]/, ''),
    ...(cpu === undefined ? {} : { cpu: [cpu === 'armv7' ? 'arm' : cpu] }),
    ...(parent.dev ? { dev: true } : {}),
    optional: true,
    ...(os === undefined ? {} : { os: [os] }),
  };
}

function hashOf(path, version) {
  const name = `${path.split('node_modules/').at(-1)}@${version}`;
  const options = { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] };
  try {
    const hash = execSync(`npm view ${name} dist.integrity`, options).trim();
    if (hash !== '') return hash;
  } catch {
    // The registry does not know the package.
  }
  console.error(`the registry has no hash for ${name}: choose a release that is complete`);
  process.exitCode = 1;
  return undefined;
}
