import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import { FileAppender } from '../../../storage/file-appender.js';
import { chunksOfFile } from '../../../storage/file-chunks.js';
import { withHash } from '../../../storage/snap/snapshot-checksum.js';
import { readDatabase } from '../../files/database/database.js';
import { recordedMismatch } from '../../files/members/recorded-mismatch.js';
import { writeReplayed } from '../state/replayed-file.js';
import { type MemberStateOptions, memberState } from './member-state.js';

/**
 * Writes the latest state in a data directory to a new file, as `snapshot save` would have.
 * @throws ShortfallError if that state is not known; the errors of `readDatabase`
 */
export async function writeMemberSnapshot(
  fs: Fs,
  directory: string,
  to: string,
  options: MemberStateOptions,
): Promise<void> {
  const { path, shortfalls } = await memberState(fs, directory, options);
  const mismatch = await recordedMismatch(fs, directory, options.name);
  requireNoShortfall([...shortfalls, ...mismatch], 'nothing was written');
  await readDatabase(fs, path, async (database) => {
    if (database.kind === 'bbolt') return copyWithHash(fs, database.path, to);
    const converted = join(await options.temporaryDirectory(), 'db');
    const base = { fs, path: database.path };
    await writeReplayed({ fs, path: converted, base, valueKeys: new Set() }, async () => {});
    await copyWithHash(fs, converted, to);
  });
}

async function copyWithHash(fs: Fs, from: string, to: string): Promise<void> {
  await withOpenFile(fs, to, { write: true, exclusive: true }, async (file) => {
    const appender = new FileAppender(file);
    try {
      for await (const chunk of withHash(chunksOfFile(fs, from))) await appender.append(chunk);
      await appender.finish();
    } finally {
      await appender.settled();
    }
  });
}
