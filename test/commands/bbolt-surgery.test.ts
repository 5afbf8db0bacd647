import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fixturePath } from '../support/fixtures.js';
import { runBinary } from '../support/run-binary.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

const PAGE_BYTES = 4096;

describe('etcdutl bbolt surgery', () => {
  let directory: TempDir;
  let source: string;
  let original: Buffer;
  let copies = 0;

  beforeAll(async () => {
    directory = await makeTempDir();
    source = join(directory.path, 'db');
    original = gunzipSync(await readFile(fixturePath('v3.4.23.snapshot.db.gz')));
    await writeFile(source, original);
  });

  afterAll(async () => {
    expect((await readFile(source)).equals(original)).toBe(true);
    await directory.remove();
  });

  const bbolt = async (...argv: string[]) => {
    const { stdout, stderr, exitCode } = await runBinary('etcdutl', ['bbolt', ...argv]);
    return { stdout: stdout.toString(), stderr, exitCode };
  };

  /** Runs a command that writes a new file, and returns the path of that file and the output. */
  const repair = async (path: string, ...argv: string[]) => {
    const output = join(directory.path, `copy-${++copies}`);
    const { stdout, stderr } = await bbolt('surgery', ...argv, '--output', output, path);
    expect(stderr).toBe('');
    return { output, stdout };
  };

  /** Returns the number of the first leaf page with at least this many elements. */
  const leafPage = async (elements: number): Promise<string> => {
    const { stdout } = await bbolt('pages', source);
    const leaves = [...stdout.matchAll(/^(\d+) +leaf +(\d+)/gm)];
    return leaves.find(([, , count]) => Number(count) >= elements)?.[1] ?? '';
  };

  it('removes elements of a page, and keeps the others', async () => {
    const page = await leafPage(4);
    const before = (await bbolt('page', source, page)).stdout.split('\n');
    const range = ['--from-index', '1', '--to-index', '3'];
    const { output, stdout } = await repair(
      source,
      ...['clear-page-elements', '--pageId', page, ...range],
    );
    expect(stdout).toContain(`All elements in [1, 3) in page ${page} were cleared\n`);
    const items = before.findIndex((line) => line.startsWith('Item Count')) + 2;
    const after = (await bbolt('page', output, page)).stdout.split('\n');
    expect(after.slice(items)).toEqual(before.toSpliced(items + 1, 2).slice(items));
  });

  it('removes the last elements of a page so that the file stays valid', async () => {
    const page = await leafPage(4);
    const range = ['--from-index', '2', '--to-index', '-1'];
    const arguments_ = ['clear-page-elements', '--pageId', page, ...range];
    const { output } = await repair(source, ...arguments_);
    expect((await bbolt('page', output, page)).stdout).toContain('Item Count: 2\n');
    expect((await bbolt('check', output)).stdout).toBe('OK\n');
  });

  it('removes all elements of a page', async () => {
    const page = await leafPage(1);
    const { output, stdout } = await repair(source, 'clear-page', '--pageId', page);
    expect(stdout).toContain(`The page (${page}) was cleared\n`);
    expect((await bbolt('page', output, page)).stdout).toContain('Item Count: 0\n');
  });

  it('abandons the freelist and builds it again', async () => {
    const abandoned = await repair(source, 'freelist', 'abandon');
    expect((await bbolt('page', abandoned.output, '0', '1')).stdout).toContain(
      'Freelist:   <pgid=18446744073709551615>',
    );
    const rebuilt = await repair(abandoned.output, 'freelist', 'rebuild');
    expect(rebuilt.stdout).toBe('The freelist was successfully rebuilt.\n');
    expect(await bbolt('check', rebuilt.output)).toMatchObject({ stdout: 'OK\n', exitCode: 0 });
    expect((await bbolt('pages', rebuilt.output)).stdout).toMatch(/^\d+ +freelist/m);
    expect(await bbolt('surgery', 'freelist', 'rebuild', '--output', 'x', rebuilt.output)).toEqual({
      stdout: '',
      stderr:
        'Error: the file already has freelist, please consider to abandon the freelist to forcibly rebuild it\n',
      exitCode: 1,
    });
  });

  it('copies a page over another one', async () => {
    const page = await leafPage(4);
    const { output, stdout } = await repair(
      source,
      ...['copy-page', '--from-page', page, '--to-page', '5'],
    );
    expect(stdout).toContain(`The page ${page} was successfully copied to page 5\n`);
    const text = (await bbolt('page', source, page)).stdout;
    expect((await bbolt('page', output, '5')).stdout).toBe(
      text.replace(/^(Page ID: +)\d+/, (_, label) => `${label}5`),
    );
  });

  it('finds and repairs a damaged meta page', async () => {
    const damaged = join(directory.path, 'damaged');
    const bytes = Buffer.from(original);
    bytes.writeUInt32LE(77, PAGE_BYTES + 20);
    await writeFile(damaged, bytes);
    expect((await bbolt('surgery', 'meta', 'validate', damaged)).stdout).toBe(
      "The meta page 0 is valid!\nWARNING: The meta page 1 isn't valid: version mismatch!\n",
    );
    const { output, stdout } = await repair(damaged, 'meta', 'update', '--meta-page', '1');
    expect(stdout).toBe('The meta page 1 has been updated!\n');
    expect((await bbolt('surgery', 'meta', 'validate', output)).stdout).toBe(
      'The meta page 0 is valid!\nThe meta page 1 is valid!\n',
    );
    expect((await repair(output, 'meta', 'update', '--meta-page', '1')).stdout).toBe(
      'Nothing changed!\n',
    );
  });

  it('changes fields of a meta page', async () => {
    const { output } = await repair(source, 'meta', 'update', '--fields', 'root:3,pgid:9');
    expect((await bbolt('page', output, '0')).stdout).toMatch(
      /Root: +<pgid=3>\nFreelist: .*\nHWM: +<pgid=9>\n/,
    );
    expect((await repair(source, 'revert-meta-page')).stdout).toBe('The meta page is reverted.\n');
  });

  it.each([
    [['clear-page'], 'required flag(s) "output", "pageId" not set'],
    [['clear-page', '--pageId=1', '--output=x'], 'the pageId must be at least 2, but got 1'],
    [
      ['clear-page-elements', '--pageId=3', '--from-index=5000', '--to-index=-1', '--output=x'],
      /^Error: clear-page-element command failed: the start index \(5000\) is out of range/,
    ],
    [
      ['copy-page', '--from-page=2', '--to-page=2', '--output=x'],
      "'--from-page' and '--to-page' have the same value: 2",
    ],
    [
      ['copy-page', '--from-page=2', '--to-page=9000000', '--output=x'],
      /page ID \(\d+\) out of range/,
    ],
    [
      ['meta', 'update', '--fields=txid:3', '--output=x'],
      'field "txid" isn\'t allowed to be updated',
    ],
    [['meta', 'update', '--fields=root:a', '--output=x'], 'invalid value "a" for field "root"'],
    [['meta', 'update', '--meta-page=2', '--output=x'], 'invalid meta page id: 2'],
  ])('refuses %j and leaves no file', async (argv, message) => {
    const before = await readdir(directory.path);
    const output = join(directory.path, 'x');
    const { stderr, exitCode } = await bbolt(
      'surgery',
      ...argv.map((word) => word.replace('=x', `=${output}`)),
      source,
    );
    if (typeof message === 'string') expect(stderr).toBe(`Error: ${message}\n`);
    else expect(stderr).toMatch(message);
    expect(exitCode).toBe(1);
    expect(await readdir(directory.path)).toEqual(before);
  });

  it('does not overwrite a file', async () => {
    expect(await bbolt('surgery', 'revert-meta-page', '--output', source, source)).toMatchObject({
      stderr: `Error: [revert-meta-page] copy file failed: output file "${source}" already exists\n`,
      exitCode: 1,
    });
  });
});
