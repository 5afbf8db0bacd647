import { execFileSync, spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { errnoError } from '../../../../src/base/platform/errno.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { newPartPath } from '../../../../src/base/platform/files/part-files.js';
import { replaceFile, WholeFile } from '../../../../src/base/platform/files/whole-file.js';

const NOBODY = 65534;
const isRoot = process.geteuid?.() === 0;
let directory: string;
let path: string;

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'whole-file-'));
  path = join(directory, 'file');
});
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }));

const textOf = (file: string) => fs.readFileSync(file, 'utf8');

async function begun(text: string, isNew = false): Promise<WholeFile> {
  const file = await WholeFile.create(nodeFs, path, { isNew });
  await file.write([Buffer.from(text)]);
  return file;
}

describe('a whole file', () => {
  it('is that of one writer if two overlap', async () => {
    fs.writeFileSync(path, 'old');
    const [first, second] = [await begun('first'), await begun('second')];
    expect(textOf(path)).toBe('old');
    await first.publish();
    await second.write([Buffer.from(' and more')]);
    await second.discard();
    expect(textOf(path)).toBe('first');
    expect(fs.readdirSync(directory)).toEqual(['file']);
  });

  it('that must be new is refused to the slower of two writers', async () => {
    const [first, second] = [await begun('first', true), await begun('second', true)];
    await first.publish();
    await expect(second.publish()).rejects.toMatchObject({ code: 'EEXIST', path });
    await second.discard();
    expect(textOf(path)).toBe('first');
    expect(fs.readdirSync(directory)).toEqual(['file']);
  });

  it('can be new on a file system without hard links', async () => {
    const link = () => Promise.reject(errnoError('EPERM', 'link', path));
    await replaceFile({ ...nodeFs, link }, path, 'new', { isNew: true });
    expect(fs.readdirSync(directory)).toEqual(['file']);
  });

  it('keeps the owner and the mode of the old one', async () => {
    fs.writeFileSync(path, 'old');
    fs.chmodSync(path, 0o640);
    if (isRoot) fs.chownSync(path, NOBODY, NOBODY);
    const { uid, gid, mode } = fs.statSync(path);
    await replaceFile(nodeFs, path, 'new');
    expect(fs.statSync(path)).toMatchObject({ uid, gid, mode, size: 3 });
  });

  it('may have the longest name', async () => {
    const long = join(directory, '€'.repeat(85));
    await replaceFile(nodeFs, long, 'new');
    expect(textOf(long)).toBe('new');
  });

  it('replaces the file behind a symbolic link', async () => {
    fs.mkdirSync(join(directory, 'volume'));
    fs.symlinkSync('volume/real', path);
    for (const text of ['first', 'second']) {
      await replaceFile(nodeFs, path, text);
      expect(textOf(join(directory, 'volume/real'))).toBe(text);
    }
    expect(fs.lstatSync(path).isSymbolicLink()).toBe(true);
  });

  it.runIf(isRoot)('does not follow the link of another user to a file of root', async () => {
    fs.writeFileSync(join(directory, 'precious'), 'old');
    fs.symlinkSync('precious', path);
    fs.lchownSync(path, NOBODY, NOBODY);
    await replaceFile(nodeFs, path, 'new');
    expect([textOf(join(directory, 'precious')), textOf(path)]).toEqual(['old', 'new']);
  });

  it.runIf(isRoot)(
    'stays private if another user took its name in a shared directory',
    async () => {
      fs.chmodSync(directory, 0o1777);
      fs.writeFileSync(path, '');
      fs.chownSync(path, NOBODY, NOBODY);
      await replaceFile(nodeFs, path, 'secret');
      expect(fs.statSync(path)).toMatchObject({ uid: 0, mode: 0o100600 });
    },
  );

  it('goes into a named pipe', async () => {
    execFileSync('mkfifo', [path]);
    const text = 'x'.repeat(300_000);
    const [got] = await Promise.all([readFile(path, 'utf8'), replaceFile(nodeFs, path, text)]);
    expect(got).toBe(text);
    expect(fs.statSync(path).isFIFO()).toBe(true);
  });

  it('goes into a descriptor that is open for appending', async () => {
    fs.writeFileSync(path, 'old ');
    const descriptor = fs.openSync(path, 'a');
    await replaceFile(nodeFs, `/dev/fd/${descriptor}`, 'new');
    fs.closeSync(descriptor);
    expect(textOf(path)).toBe('old new');
  });

  it('removes what a dead process left, and not what a living or unknown one writes', async () => {
    const living = newPartPath(path);
    const dead = living.replace(`-${process.pid}-`, `-${spawnSync('true').pid}-`);
    const unknown = dead.replace(/etcdkit-\w+(?=-\d+-\w+\.part$)/, 'etcdkit-elsewhere');
    for (const part of [living, dead, unknown]) fs.writeFileSync(part, '');
    await replaceFile(nodeFs, join(directory, 'other'), 'new');
    const expected = [basename(living), basename(unknown), 'other'];
    expect(fs.readdirSync(directory).sort()).toEqual(expected.sort());
  });
});
