import type { Fs } from '../../src/base/platform/files/fs.js';
import { readWal, type WalContents, type WalStart } from '../../src/storage/wal/reader.js';
import { repairWal } from '../../src/storage/wal/repair.js';

/** Reads a log as etcd does at its start: cuts off a last record that is incomplete. */
export async function readWalWithRepair(
  fs: Fs,
  directory: string,
  start: WalStart,
): Promise<WalContents> {
  const contents = await readWal(fs, directory, start);
  if (contents.torn === undefined) return contents;
  if (contents.metadata.length === 0) throw contents.torn;
  await repairWal(fs, directory);
  const repaired = await readWal(fs, directory, start);
  if (repaired.torn !== undefined) throw repaired.torn;
  return repaired;
}
