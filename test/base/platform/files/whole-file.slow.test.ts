import { execFileSync, spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { errnoError } from '../../../../src/base/platform/errno.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { newPartPath } from '../../../../src/base/platform/files/temporary-names.js';
import {
  publishFile,
  readWhole,
  replaceFile,
  WholeFile,
} from '../../../../src/base/platform/files/whole-file.js';
import { WRITEBACK_BYTES } from '../../../../src/base/platform/files/writeback.js';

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

  it.each([
    ['who alone can read it', undefined, 0o100600],
    ['and, if others must read it, the mode', 0o666, 0o100664],
  ])('keeps the owner of the old one, %s', async (_title, sharedMode, mode) => {
    fs.writeFileSync(path, 'old');
    fs.chmodSync(path, 0o664);
    if (isRoot) fs.chownSync(path, NOBODY, NOBODY);
    const { uid, gid } = fs.statSync(path);
    await replaceFile(nodeFs, path, 'new', { sharedMode });
    expect(fs.statSync(path)).toMatchObject({ uid, gid, mode, size: 3 });
  });

  it('is private and can be read back until it has the mode of the old one', async () => {
    await replaceFile(nodeFs, path, 'old', { sharedMode: 0o700 });
    const file = await WholeFile.create(nodeFs, path, { sharedMode: 0o666 });
    await file.write([Buffer.from('new')]);
    expect(fs.statSync(file.partPath).mode).toBe(0o100600);
    expect(String(await file.handle.read(0, 3))).toBe('new');
    await file.publish();
    expect(fs.statSync(path).mode).toBe(0o100700);
    expect(String(await readWhole(nodeFs, path, 2))).toBe('ne');
  });

  it('that other code wrote is private, and must be no link', async () => {
    const [written, link] = [join(directory, 'written'), join(directory, 'link')];
    fs.writeFileSync(path, 'old', { mode: 0o755 });
    fs.writeFileSync(written, 'new');
    fs.symlinkSync(written, link);
    await expect(publishFile(nodeFs, link, path)).rejects.toMatchObject({ code: 'ELOOP' });
    await publishFile(nodeFs, written, path);
    expect([textOf(path), fs.statSync(path).mode]).toEqual(['new', 0o100700]);
  });

  it.each([
    [true, true, 'new', 0],
    [false, false, 'new', 1],
    [false, true, 'old', 0],
  ])('with its owner kept: %s, needed: %s, is %s', async (isKept, needsOwner, text, count) => {
    fs.writeFileSync(path, 'old');
    const warnings: string[] = [];
    const onWarning = (warning: string) => warnings.push(warning);
    const file = await WholeFile.create(nodeFs, path, { needsOwner, onWarning });
    file.handle.setAccess = async () => isKept;
    await file.write([Buffer.from('new')]);
    if (text === 'new') await file.publish();
    else await expect(file.publish()).rejects.toMatchObject({ code: 'EPERM' });
    await file.discard();
    expect([textOf(path), warnings.length]).toEqual([text, count]);
  });

  it('is refused at once under its own name where it cannot be', async () => {
    await expect(WholeFile.create(nodeFs, directory)).rejects.toMatchObject({ code: 'EISDIR' });
    await expect(replaceFile(nodeFs, join(path, 'a'), '')).rejects.toThrow(`'${path}/a'`);
    fs.writeFileSync(path, 'old');
    await expect(begun('new', true)).rejects.toMatchObject({ code: 'EEXIST' });
  });

  it('can be in a directory that may be written and not read', async () => {
    const syncDirectory = () => Promise.reject(errnoError('EACCES', 'open', directory));
    await replaceFile({ ...nodeFs, syncDirectory }, path, 'new');
    expect(textOf(path)).toBe('new');
  });

  it('is removed at an exit only while it is unfinished and has a name of our choice', async () => {
    const doomed = new Set<string>();
    const removeAtExit = (part: string) => {
      doomed.add(part);
      return () => void doomed.delete(part);
    };
    for (const options of [{}, { partPath: `${path}.part` }]) {
      const file = await WholeFile.create({ ...nodeFs, removeAtExit }, path, options);
      expect([...doomed]).toEqual(options.partPath ? [] : [file.partPath]);
      await file.publish();
      expect(doomed.size).toBe(0);
    }
  });

  it('leaves a named pipe in its place if it is discarded', async () => {
    execFileSync('mkfifo', [path]);
    await Promise.all([readFile(path), begun('half').then((file) => file.discard())]);
    expect(fs.statSync(path).isFIFO()).toBe(true);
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

it('a file and a named pipe are read to their ends', async () => {
  await replaceFile(nodeFs, `${path}2`, Buffer.from('stored'));
  expect(String(await readWhole(nodeFs, `${path}2`))).toBe('stored');
  execFileSync('mkfifo', [path]);
  const [piped] = await Promise.all([readWhole(nodeFs, path), replaceFile(nodeFs, path, 'piped')]);
  expect(String(piped)).toBe('piped');
});

it('a stream is neither synced early nor removed at an exit', async () => {
  const removeAtExit = vi.fn();
  execFileSync('mkfifo', [path]);
  const reading = readFile(path);
  const file = await WholeFile.create({ ...nodeFs, removeAtExit }, path);
  const datasync = vi.spyOn(file.handle, 'datasync');
  vi.spyOn(file.handle, 'write').mockResolvedValue();
  await file.write([Buffer.alloc(WRITEBACK_BYTES)]);
  await Promise.all([file.publish(), reading]);
  expect([datasync.mock.calls, removeAtExit.mock.calls]).toEqual([[], []]);
});

it('a lost owner needs no listener', async () => {
  fs.writeFileSync(path, 'old');
  const file = await begun('new');
  file.handle.setAccess = async () => false;
  await file.publish();
  expect(textOf(path)).toBe('new');
});

it('a caller that names the temporary file keeps what is abandoned', async () => {
  const dead = newPartPath(path).replace(`-${process.pid}-`, `-${spawnSync('true').pid}-`);
  fs.writeFileSync(dead, '');
  await replaceFile(nodeFs, path, 'new', { partPath: `${path}.part` });
  expect(fs.existsSync(dead)).toBe(true);
});

it.each([
  ['the name was taken for a moment', errnoError('EEXIST', 'link', ''), [], 'EEXIST'],
  [
    'there are no links, and the name is taken',
    errnoError('EPERM', 'link', ''),
    ['other'],
    'EEXIST',
  ],
  ['the link fails for an unknown reason', new Error('unknown'), [], 'unknown'],
])('a new file is refused if %s', async (_title, error, others, message) => {
  const link = async () => {
    for (const text of others) fs.writeFileSync(path, text);
    throw error;
  };
  await expect(replaceFile({ ...nodeFs, link }, path, 'new', { isNew: true })).rejects.toThrow(
    message,
  );
  expect(fs.readdirSync(directory).map((name) => textOf(join(directory, name)))).toEqual(others);
});

it('an error without a path gets none', async () => {
  const error = errnoError('EIO', 'rename', '');
  delete error.path;
  const rename = () => Promise.reject(error);
  await expect(replaceFile({ ...nodeFs, rename }, path, 'new')).rejects.toBe(error);
  expect(error.path).toBeUndefined();
});
