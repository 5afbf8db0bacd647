import { readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { Spool } from '../../../../src/base/platform/files/spool.js';
import { temporaryDirectory } from '../../../../src/base/platform/files/temporary-directory.js';
import { replaceFile } from '../../../../src/base/platform/files/whole-file.js';
import type { Terminal } from '../../../../src/cli/terminal/terminal.js';
import { withRepeatableInput } from '../../../../src/cli/write/repeatable-input.js';
import { openScratchBackend } from '../../../../src/tools/replay/state/replayed-file.js';
import { tempDir, useOwnTmpdir } from '../../../support/temp-dir.js';

const BLOCK = Buffer.alloc(2000, 'b');

function reportFree(freeBytes: number): void {
  const space = { freeBytes, totalBytes: 1e12 };
  const spies = [
    vi.spyOn(nodeFs, 'diskSpace').mockResolvedValue(space),
    vi.spyOn(nodeFs, 'diskSpaceSync').mockReturnValue(space),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
}

async function inTemporary(
  work: (directory: string) => Promise<void>,
  options?: Parameters<typeof temporaryDirectory>[1],
): Promise<void> {
  const directory = await temporaryDirectory('etcdkit-source-', options);
  await work(directory.path).finally(directory.remove);
}

const writeFileIn = (directory: string) => replaceFile(nodeFs, join(directory, 'file'), BLOCK);

const WRITERS: Readonly<Record<string, () => Promise<void>>> = {
  'a file in a temporary directory': () => inTemporary(writeFileIn),
  'a temporary database': () =>
    inTemporary(async (directory) => {
      const backend = await openScratchBackend(nodeFs, directory);
      backend.put('meta', Buffer.from('row'), BLOCK);
      await backend.close();
    }),
  'a spool': async () => {
    const spool = new Spool(0);
    onTestFinished(() => spool.close());
    expect(spool.add(BLOCK)()).toEqual(BLOCK);
  },
  'the copy of standard input': () => {
    const terminal = { stdin: Readable.from([BLOCK, BLOCK]) } as unknown as Terminal;
    return withRepeatableInput('-', terminal, async () => {}, 0);
  },
};

beforeEach(useOwnTmpdir);

describe.each(Object.entries(WRITERS))('%s', (_name, write) => {
  it('is refused without room, names TMPDIR, and leaves nothing', async () => {
    reportFree(1000);
    await expect(write()).rejects.toThrow(/no space left on device.*reserve.*set TMPDIR/);
    expect(readdirSync(tmpdir())).toEqual([]);
  });

  it('is written if it leaves the reserve', async () => {
    reportFree(101_000_000);
    await write();
  });
});

it('does not name TMPDIR for a temporary directory that lies elsewhere', async () => {
  reportFree(1000);
  await expect(inTemporary(writeFileIn, { parent: await tempDir() })).rejects.toThrow(/reserve\)$/);
});

it("keeps no reserve for other files, such as a member's", async () => {
  reportFree(1000);
  await inTemporary(async () => writeFileIn(await tempDir()));
  await inTemporary(writeFileIn, { leavesRoom: false });
});

it('knows no size of a directory about which the system refuses to tell', async () => {
  const missing = join(tmpdir(), 'missing');
  expect(await nodeFs.diskSpace?.(missing)).toBeUndefined();
  expect(nodeFs.diskSpaceSync?.(missing)).toBeUndefined();
});
