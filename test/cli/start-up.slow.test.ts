import { execFile } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CodeLoader } from '../../src/platform/code-loader.js';
import { binaryPath } from '../support/binary.js';

const built = (name: string): string => join(dirname(binaryPath('etcdkit')), '../dist/cli', name);

describe('the files that contain the frequently used commands', () => {
  it('are small, because Node.js reads the first one at each start', () => {
    const frequent = readFileSync(built('frequent.cjs'));
    expect(frequent.length).toBeGreaterThan(100 * 1024);
    expect(frequent.length).toBeLessThan(220 * 1024);
    expect(readFileSync(built('rest.cjs')).length).toBeLessThan(750 * 1024);
  });

  it('contain only ASCII characters, which are read fastest', () => {
    for (const name of ['frequent.cjs', 'rest.cjs']) {
      expect(readFileSync(built(name)).every((byte) => byte < 0x80)).toBe(true);
    }
  });

  it('load only the Node.js modules that a plain connection needs', () => {
    const code = readFileSync(built('frequent.cjs'), 'utf8');
    const loaded = new Set(
      [...code.matchAll(/require\("(node:[^"]+)"\)/g)].map(([, name]) => name),
    );
    expect(loaded).toContain('node:net');
    for (const name of ['node:http', 'node:http2', 'node:tls', 'node:crypto', 'node:zlib']) {
      expect(loaded).not.toContain(name);
    }
  });
});

describe('CodeLoader', () => {
  let directory: string;
  let code: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'code-cache-'));
    code = join(directory, 'code.cjs');
    write('0123456789abcdef', 42);
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  function write(hash: string, answer: number): void {
    writeFileSync(code, `/*${hash}*/exports.answer = () => ${answer};`);
  }

  const caches = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.cache'));
  const answer = (): number => {
    const loader = new CodeLoader(directory, createRequire(import.meta.url));
    const result = (loader.load('code.cjs') as { answer(): number }).answer();
    loader.keepCompiled();
    return result;
  };

  it('loads required files too, including files that are wrapped in a function', () => {
    const other = '/*0123456789abcdef*/(function(exports){exports.answer = 44})';
    writeFileSync(join(directory, 'other.cjs'), other);
    const own = "exports.answer = () => require('./other.cjs').answer;";
    writeFileSync(code, `/*0123456789abcdef*/${own}`);
    expect(answer()).toBe(44);
  });

  it('saves the compiled code once and uses it', () => {
    expect(answer()).toBe(42);
    const [cache = ''] = caches();
    const saved = readFileSync(join(directory, cache));
    expect(answer()).toBe(42);
    expect(caches()).toEqual([cache]);
    expect(readFileSync(join(directory, cache))).toEqual(saved);
  });

  it('never uses the compiled code of another version, even if its length is the same', () => {
    expect(answer()).toBe(42);
    write('fedcba9876543210', 43);
    expect(answer()).toBe(43);
  });

  it('replaces compiled code that someone has changed', () => {
    answer();
    const cache = join(directory, caches()[0] ?? '');
    for (const share of [0, 0.5, 1]) {
      const damaged = readFileSync(cache);
      const position = Math.floor(share * (damaged.length - 1));
      damaged.writeUInt8(damaged.readUInt8(position) ^ 0xff, position);
      writeFileSync(cache, damaged);
      const damagedFile = statSync(cache).ino;
      expect(answer()).toBe(42);
      // The new cache file cannot be compared with the original, because V8's output depends on
      // when it collected garbage. The new file is valid if the next start does not replace it.
      const newFile = statSync(cache).ino;
      expect(newFile).not.toBe(damagedFile);
      expect(answer()).toBe(42);
      expect(statSync(cache).ino).toBe(newFile);
    }
  });

  it('ignores compiled code that other users can write to', () => {
    answer();
    const cache = join(directory, caches()[0] ?? '');
    chmodSync(cache, 0o666);
    expect(answer()).toBe(42);
    expect(caches()).toHaveLength(1);
  });

  it('works if the compiled code cannot be saved', () => {
    // Put a directory where the cache file should be.
    answer();
    const cache = join(directory, caches()[0] ?? '');
    rmSync(cache);
    mkdirSync(cache);
    expect(answer()).toBe(42);
  });
});

it('etcdctl starts if its directory cannot be written', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'read-only-'));
  try {
    const root = join(dirname(binaryPath('etcdkit')), '..');
    for (const path of [
      'bin/etcdctl.js',
      'bin/package.json',
      'dist/cli/start.cjs',
      'dist/cli/frequent.cjs',
      'dist/cli/command-ids.json',
      'oclif.manifest.json',
    ]) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      copyFileSync(join(root, path), join(directory, path));
    }
    chmodSync(join(directory, 'dist/cli'), 0o555);
    const argv = [join(directory, 'bin/etcdctl.js'), 'version'];
    const { stdout } = await promisify(execFile)(process.execPath, argv);
    expect(stdout).toContain('etcdctl version: ');
  } finally {
    chmodSync(join(directory, 'dist/cli'), 0o755);
    rmSync(directory, { recursive: true });
  }
});
