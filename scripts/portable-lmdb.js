/**
 * Compiles lmdb's native module for the oldest Linux that Node.js runs on: glibc 2.28 and the C++
 * library of GCC 8, as in RHEL 8. The module in lmdb's own packages needs glibc 2.34.
 *
 *   node scripts/portable-lmdb.js    prints the path of the module, which is compiled only once
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { cached, fromConda, hasProgram, isCached, run } from './prerequisites.js';

const LMDB = fileURLToPath(new URL('../node_modules/lmdb', import.meta.url));
const TOOLCHAIN = 'gcc-8-glibc-2.28';
/** The processor, as conda-forge names it in packages and in the names of compilers. */
const TARGET = { x64: ['64', 'x86_64'], arm64: ['aarch64', 'aarch64'] }[process.arch];
/** The newest versions of symbols that RHEL 8 has. */
const NEWEST_SYMBOLS = { GLIBC_2: 28, 'GLIBCXX_3.4': 25, 'CXXABI_1.3': 11 };

/** As in lmdb's binding.gyp, without V8's own API, so that every release of Node.js can load it. */
const FLAGS = [
  ...['-O2', '-w', '-fPIC', '-pthread', '-fvisibility=hidden', '-fno-strict-aliasing'],
  ...['-fstack-protector-strong', '-D_FILE_OFFSET_BITS=64', '-DMDB_MAXKEYSIZE=0'],
  ...['-DMDB_USE_ROBUST', '-DNAPI_DISABLE_CPP_EXCEPTIONS', '-DNODE_GYP_MODULE_NAME=lmdb'],
];
const CPP_FLAGS = ['-std=gnu++17', '-fno-rtti', '-fno-exceptions', '-fvisibility-inlines-hidden'];

/** Returns why the module cannot be compiled on this machine, or undefined if it can. */
export function obstacleToCompiling() {
  if (TARGET === undefined) return `there is no compiler for ${process.arch}`;
  if (process.report.getReport().header.glibcVersionRuntime === undefined) {
    return 'this Node.js does not use glibc';
  }
  if (!existsSync(nodeHeaders())) return `the headers of Node.js are not in ${nodeHeaders()}`;
  if (isCached(TOOLCHAIN) || hasProgram('micromamba')) return undefined;
  return 'micromamba is missing, which installs the compiler';
}

/** Returns the directory with the compiler, its C++ library and glibc 2.28. */
export function oldToolchain() {
  const [name] = TARGET;
  return fromConda(TOOLCHAIN, [`gxx_impl_linux-${name}=8`, `sysroot_linux-${name}=2.28`]);
}

/** Returns the path of the compiled module. */
export function portableLmdb() {
  const { version } = JSON.parse(readFileSync(join(LMDB, 'package.json'), 'utf8'));
  const flags = createHash('sha256').update([FLAGS, CPP_FLAGS].join()).digest('hex').slice(0, 8);
  return join(cached(`lmdb-${version}-${process.arch}-${flags}`, compile), 'lmdb.node');
}

/** Returns the versions of symbols that a program or module needs and RHEL 8 lacks. */
export function tooNewSymbols(path) {
  const versions = readFileSync(path, 'latin1').matchAll(
    /\0((?:GLIBC|CXXABI)[\w.]+)\.(\d+)(?=\0)/g,
  );
  const newer = [...versions].filter(([, name, last]) => Number(last) > NEWEST_SYMBOLS[name]);
  return [...new Set(newer.map(([, name, last]) => `${name}.${last}`))].sort();
}

function compile(directory) {
  const tool = join(oldToolchain(), 'bin', `${TARGET[1]}-conda-linux-gnu-`);
  console.error('compiling lmdb for glibc 2.28');
  const work = join(directory, 'work');
  mkdirSync(work, { recursive: true });
  const addonApi = createRequire(join(LMDB, 'package.json')).resolve('node-addon-api');
  const folders = ['dependencies/lz4/lib', 'dependencies/lmdb/libraries/liblmdb'];
  const includes = [...folders, dirname(addonApi), nodeHeaders()].map((path) => `-I${path}`);
  const objects = sources().map((source) => {
    const object = join(work, `${basename(source)}.o`);
    const [compiler, ...own] = source.endsWith('.c') ? ['gcc'] : ['g++', ...CPP_FLAGS];
    run(tool + compiler, [...FLAGS, ...own, ...includes, '-c', source, '-o', object], {
      cwd: LMDB,
    });
    return object;
  });
  // With the settings that it is installed with, the compiler would make the module search this
  // machine's cache for libraries.
  const specs = join(work, 'specs');
  writeFileSync(specs, execFileSync(`${tool}gcc`, ['-dumpspecs']));
  const module = join(directory, 'lmdb.node');
  run(`${tool}g++`, [`-specs=${specs}`, '-shared', '-pthread', '-s', ...objects, '-o', module]);
  rmSync(work, { recursive: true });
  const newer = tooNewSymbols(module);
  if (newer.length > 0) throw new Error(`the compiled lmdb needs ${newer.join(', ')}`);
}

/** The files that binding.gyp names, except those for LMDB's earlier file format. */
function sources() {
  const named = readFileSync(join(LMDB, 'binding.gyp'), 'utf8').match(/[\w/-]+\.c(pp)?(?=")/g);
  return named.filter((path) => !path.includes('data-v1'));
}

function nodeHeaders() {
  return resolve(process.execPath, '../../include/node');
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.log(portableLmdb());
