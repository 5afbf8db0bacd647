/**
 * The base of the image, made of this machine's Debian or Ubuntu packages: the libraries that this
 * Node.js runs with, and the public certificate authorities. It has no program.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** Parts of the C library that only native modules and the resolver ask for. */
const LOADED_LATE = /^lib(rt|util|dl|pthread|resolv|nss_dns|nss_files)\.so\./;
/** Where scanners look for the packages of an image without dpkg. */
const PACKAGE_RECORDS = 'var/lib/dpkg/status.d';
const SETTINGS = {
  'etc/passwd':
    'root:x:0:0::/root:/sbin/nologin\nnonroot:x:65532:65532::/home/nonroot:/sbin/nologin\n',
  'etc/group': 'root:x:0:\nnonroot:x:65532:\n',
  'etc/nsswitch.conf': 'hosts: files dns\n',
};

const output = (program, ...argv) => execFileSync(program, argv, { encoding: 'utf8' });

export function writeBase(root) {
  const write = (path, contents, mode = 0o644) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), contents, { mode });
  };
  const copy = (path, mode) => write(path, readFileSync(path), mode);
  for (const path of libraries()) copy(path, 0o755);
  for (const owner of [...ownersOf(libraries()), 'ca-certificates']) {
    const [name] = owner.split(':');
    write(join(PACKAGE_RECORDS, name), output('dpkg-query', '--status', owner));
    copy(`/usr/share/doc/${name}/copyright`);
  }
  // The copyright files refer to these.
  const licences = '/usr/share/common-licenses';
  for (const name of readdirSync(licences)) copy(join(licences, name));
  copy('/etc/os-release');
  // The machine's own bundle may have private authorities as well.
  const authorities = output('dpkg-query', '--listfiles', 'ca-certificates')
    .match(/^\/usr\/share\/ca-certificates\/.*\.crt$/gm)
    .map((path) => readFileSync(path, 'utf8'));
  write('etc/ssl/certs/ca-certificates.crt', authorities.join('\n'));
  for (const [path, text] of Object.entries(SETTINGS)) write(path, text);
  mkdirSync(join(root, 'root'), { mode: 0o700 });
  mkdirSync(join(root, 'tmp'));
  chmodSync(join(root, 'tmp'), 0o1777);
}

/** Returns the packages from which the base in `root` has files. */
export function packagesOfBase(root) {
  const field = (path, start) =>
    new RegExp(`^${start}"?([^"\n]+)`, 'm').exec(readFileSync(join(root, path), 'utf8'))?.[1];
  return readdirSync(join(root, PACKAGE_RECORDS)).map((name) => ({
    name,
    version: field(join(PACKAGE_RECORDS, name), 'Version: '),
    architecture: field(join(PACKAGE_RECORDS, name), 'Architecture: '),
    system: field('etc/os-release', 'ID='),
    // Debian's testing has no number.
    release: field('etc/os-release', 'VERSION_ID=') ?? field('etc/os-release', 'VERSION_CODENAME='),
  }));
}

function ownersOf(paths) {
  // dpkg knows a file under /lib or under /usr/lib, whichever its package names.
  const patterns = paths.map((path) => `*/${basename(dirname(path))}/${basename(path)}`);
  return new Set(output('dpkg-query', '--search', ...patterns).match(/^\S+(?=: (\/usr)?\/lib)/gm));
}

function libraries() {
  const linked = output('ldd', process.execPath).match(/\/\S+(?= \(0x)/g);
  const folder = dirname(linked.find((path) => path.includes('/libc.so')));
  const late = readdirSync(folder).filter((name) => LOADED_LATE.test(name));
  return [...new Set([...linked, ...late.map((name) => join(folder, name))])];
}
