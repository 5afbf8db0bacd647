import {
  chmodSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CodeLoader } from '../../../../src/base/platform/process/code-loader.js';

describe('CodeLoader', () => {
  let root: string;
  let directory: string;
  let seconds = 1_700_000_000;

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'code-cache-'));
    directory = join(root, 'dist');
    write('dist/code.cjs', 'exports.answer = () => 42;');
  });
  afterEach(() => rmSync(root, { recursive: true }));

  function write(name: string, code: string): void {
    const path = join(root, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, code);
    seconds += 1;
    utimesSync(path, seconds, seconds);
  }

  const caches = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.cache'));
  const answer = (run = 'answer', from = directory): number => {
    const loader = new CodeLoader(join(from, 'code.cjs'), from, ['cached']);
    const result = (loader.load() as { answer(): number }).answer();
    loader.keepCompiled(run);
    return result;
  };

  it('loads required files and packages, as they are installed now', () => {
    write('dist/other.cjs', "exports.answer = require('cached').answer;");
    write('dist/code.cjs', "exports.answer = () => require('./other.cjs').answer;");
    write('node_modules/cached/index.js', "exports.answer = require('inner/answer.json');");
    write('node_modules/inner/answer.json', '44');
    expect([answer(), answer()]).toEqual([44, 44]);

    write('node_modules/inner/answer.json', '45');
    write('node_modules/cached/index.js', "exports.answer = -require('inner/answer.json');");
    expect([answer(), answer()]).toEqual([-45, -45]);
  });

  it('loads a seldom used module only when its exports are used', () => {
    write(
      'dist/code.cjs',
      "exports.seldom = require('cached'); exports.state = require('./state.cjs');",
    );
    write('dist/state.cjs', 'exports.loads = 0;');
    write(
      'node_modules/cached/index.js',
      "require('../../dist/state.cjs').loads++; exports.answer = 44;",
    );
    const loader = new CodeLoader(join(directory, 'code.cjs'), directory, ['cached'], ['cached']);
    const { seldom, state } = loader.load() as { seldom: object; state: object };
    expect(state).toEqual({ loads: 0 });
    expect({ ...seldom }).toEqual({ answer: 44 });
    expect(state).toEqual({ loads: 1 });
  });

  it('lets a file of a cached package load another one only when it uses it', () => {
    write('dist/code.cjs', "module.exports = require('cached');");
    write(
      'node_modules/cached/index.js',
      "const help = require('./help'); exports.loaded = []; exports.help = () => help.text;",
    );
    write('node_modules/cached/help.js', "require('.').loaded.push('help'); exports.text = 'a';");
    const loader = new CodeLoader(join(directory, 'code.cjs'), directory, ['cached']);
    const { loaded, help } = loader.load() as { loaded: string[]; help(): string };
    expect(loaded).toEqual([]);
    expect(help()).toBe('a');
    expect(loaded).toEqual(['help']);
  });

  it('loads a deferred file at the first use of an export, or when it is told to', () => {
    write(
      'dist/code.cjs',
      "exports.a = require('./a-late.cjs'); exports.b = require('./b-late.cjs');",
    );
    write('dist/state.cjs', 'exports.loaded = [];');
    for (const name of ['a', 'b']) {
      const code = `require('./state.cjs').loaded.push('${name}'); exports.name = '${name}';`;
      write(`dist/${name}-late.cjs`, code);
    }
    const loader = new CodeLoader(join(directory, 'code.cjs'), directory);
    loader.defer(/-late/);
    const { a, b } = loader.load() as { a: Record<string, string>; b: Record<string, string> };
    const { loaded } = loader.require('./state.cjs') as { loaded: string[] };
    expect(loaded).toEqual([]);
    expect([a.name, a.name, a.missing]).toEqual(['a', 'a', undefined]);
    expect(loaded).toEqual(['a']);
    loader.loadDeferred();
    rmSync(join(directory, 'b-late.cjs'));
    expect(b.name).toBe('b');
    expect(loaded).toEqual(['a', 'b']);
  });

  it('does not let a copy of the program load the packages of the original', () => {
    write('dist/code.cjs', "exports.answer = () => require('cached');");
    write('node_modules/cached/index.js', 'module.exports = 44;');
    write('copy/node_modules/cached/index.js', 'module.exports = 45;');
    expect(answer()).toBe(44);
    cpSync(directory, join(root, 'copy/dist'), { recursive: true, preserveTimestamps: true });
    expect(answer('answer', join(root, 'copy/dist'))).toBe(45);
  });

  it('saves the compiled code once for each kind of run', () => {
    expect(answer()).toBe(42);
    const cache = join(directory, caches()[0] ?? '');
    const first = statSync(cache).ino;
    expect(answer()).toBe(42);
    expect(statSync(cache).ino).toBe(first);
    expect(answer('other')).toBe(42);
    const second = statSync(cache).ino;
    expect(second).not.toBe(first);
    expect(answer()).toBe(42);
    expect(statSync(cache).ino).toBe(second);
    expect(caches()).toHaveLength(1);
  });

  it('never uses the compiled code of another version, even if its length is the same', () => {
    expect(answer()).toBe(42);
    write('dist/code.cjs', 'exports.answer = () => 43;');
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
