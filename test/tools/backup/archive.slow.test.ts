import { execFileSync } from 'node:child_process';
import { mkdir, open, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { oneByOne, sha256Of } from '../../../src/base/chunks.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { archivedFiles } from '../../../src/tools/archives/archive.js';
import { tempDir } from '../../support/temp-dir.js';

it.each(['gnu', 'pax'])(
  'sparse files and long names are read from the tar format %s',
  async (format) => {
    const cwd = await tempDir();
    // A header has room for 100 characters, of which the last is then a slash.
    const directory = 'd'.repeat(99);
    await mkdir(join(cwd, directory));
    const names = [0, 1, 4, 5, 70].map((regions) => `${directory}/${regions}`);
    for (const name of names) {
      const regions = Number(name.split('/')[1]);
      const file = await open(join(cwd, name), 'w');
      for (let at = 0; at < regions; at++) await file.write(`region ${at}`, 100 + at * 65_536);
      if (regions !== 5) await file.truncate((regions + 1) * 65_536);
      await file.close();
    }
    await writeFile(join(cwd, 'plain'), 'text');
    execFileSync('tar', ['-czSf', 'a.tgz', `--format=${format}`, ...names, 'plain'], { cwd });

    const read: string[] = [];
    for await (const { name, content } of archivedFiles(nodeFs, join(cwd, 'a.tgz'))) {
      const original = await sha256Of(oneByOne([await readFile(join(cwd, name))]));
      expect(content && (await sha256Of(content())), name).toBe(original);
      read.push(name);
    }
    expect(read).toEqual([...names, 'plain']);
  },
);
