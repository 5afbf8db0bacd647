import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fixturePath } from '../support/fixtures.js';
import { runBinary } from '../support/run-binary.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

describe('etcdutl bbolt', () => {
  let directory: TempDir;
  let path: string;

  beforeAll(async () => {
    directory = await makeTempDir();
    path = join(directory.path, 'db');
    await writeFile(path, gunzipSync(await readFile(fixturePath('v3.4.23.snapshot.db.gz'))));
  });

  afterAll(() => directory.remove());

  const bbolt = async (...argv: string[]) => {
    const { stdout, stderr, exitCode } = await runBinary('etcdutl', ['bbolt', ...argv]);
    return { stdout: stdout.toString(), stderr, exitCode };
  };

  const output = async (...argv: string[]): Promise<string> => (await bbolt(...argv)).stdout;

  it('lists buckets, keys and values', async () => {
    expect((await output('buckets', path)).split('\n')).toContain('members');
    expect(await output('keys', path, 'meta')).toContain('consistent_index\n');
    expect(await output('get', '--format=hex', path, 'meta', 'consistent_index')).toMatch(
      /^[0-9a-f]{16}\n$/,
    );
    expect(await output('info', path)).toBe('Page Size: 4096\n');
  });

  it('accepts a valid file, and lists all faults of a damaged file', async () => {
    expect(await bbolt('check', path)).toEqual({ stdout: 'OK\n', stderr: '', exitCode: 0 });
    const damaged = join(directory.path, 'damaged');
    const bytes = await readFile(path);
    // Write wrong page numbers into the headers of two leaf pages. The last leaf is the root.
    const leaves = [...(await output('pages', path)).matchAll(/^(\d+) +leaf/gm)].slice(-3, -1);
    expect(leaves).toHaveLength(2);
    for (const [, leaf] of leaves) bytes.writeUInt32LE(99_999, Number(leaf) * 4096);
    await writeFile(damaged, bytes);
    const { stdout, stderr, exitCode } = await bbolt('check', damaged);
    for (const [, leaf] of leaves) {
      expect(stdout).toContain(`the header of page ${leaf} has the number 99999`);
    }
    const lines = stdout.trimEnd().split('\n');
    expect(lines.at(-1)).toBe(`${lines.length - 1} errors found`);
    expect([stderr, exitCode]).toEqual(['Error: invalid value\n', 1]);
  });

  it('prints its version', async () => {
    expect(await output('version')).toMatch(
      /^bbolt Version: \d+\.\d+\.\d+\nGo Version: node\S+\nGo OS\/Arch: \w+\/\w+\n$/,
    );
  });

  it('writes a compact copy with the same contents', async () => {
    const copy = join(directory.path, 'copy');
    expect(await output('compact', '-o', copy, path)).toMatch(/^\d+ -> \d+ bytes \(gain=\d/);
    expect(await output('inspect', copy)).toBe(await output('inspect', path));
    expect(await bbolt('compact', '-o', copy, path)).toMatchObject({
      stderr: `Error: ${copy} already exists\n`,
      exitCode: 1,
    });
  });

  it('explains wrong arguments', async () => {
    expect(await bbolt('check')).toMatchObject({
      stderr: 'Error: accepts 1 arg(s), received 0\n',
      exitCode: 1,
    });
    expect((await bbolt('info', '/no/such/file')).stderr).toBe(
      'Error: source database file "/no/such/file" doesn\'t exist\n',
    );
    expect((await bbolt('keys', path, 'nothing')).stderr).toBe('Error: bucket not found\n');
  });
});
