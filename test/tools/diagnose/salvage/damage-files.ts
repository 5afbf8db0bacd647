import { existsSync } from 'node:fs';
import { copyFile, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Random } from '../../../../src/base/platform/random/random.js';
import type { Aged } from '../../../support/aged/aged-directory.js';

const KINDS = ['flip', 'zero', 'cut', 'empty', 'remove', 'roll back'] as const;
const SECTOR_BYTES = 512;

export interface FileDamage {
  readonly part: 'log' | 'database' | 'snapshot';
  readonly kind: (typeof KINDS)[number];
  readonly text: string;
}

function pick<T>(items: readonly T[], random: Random): T {
  return items[random.integer(items.length)] as T;
}

/** Damages one file of a member, or two. The newest files are hit most often. */
export async function damageFiles(
  aged: Aged,
  random: Random,
  member = aged.members[0],
): Promise<readonly FileDamage[]> {
  const { dataDirectory, walDirectory } = member;
  const snap = join(dataDirectory, 'member', 'snap');
  const parts = [
    { part: 'log', directory: walDirectory, pattern: /\.wal$/ },
    { part: 'database', directory: snap, pattern: /^db(\.lmdb)?$/ },
    { part: 'snapshot', directory: snap, pattern: /\.snap$/ },
  ] as const;
  const done: FileDamage[] = [];
  const count = 1 + random.integer(2);
  while (done.length < count) {
    const { part, directory, pattern } = parts[pick([0, 0, 1, 1, 2], random)] ?? parts[0];
    const names = (await readdir(directory)).filter((name) => pattern.test(name)).sort();
    const name = random.integer(2) === 0 ? names.at(-1) : pick(names, random);
    if (name === undefined) continue;
    const kind = pick(KINDS, random);
    // The first copy of a restored member is of its former life. Only the first member has copies.
    const copies = aged.record.olderCopies.slice(aged.shape === 'restored' ? 1 : 0);
    if (kind === 'roll back' && part === 'log' && member !== aged.members[0]) continue;
    const older = pick(copies, random).directory;
    const earlier = join(older, 'member', part === 'log' ? 'wal' : 'snap', name);
    const how = await damage(join(directory, name), kind, earlier, random);
    done.push({ part, kind, text: `${kind} ${name}${how}` });
  }
  return done;
}

async function damage(
  path: string,
  kind: FileDamage['kind'],
  earlier: string,
  random: Random,
): Promise<string> {
  if (kind === 'roll back' && existsSync(earlier)) {
    await copyFile(earlier, path);
    return ` to ${basename(join(earlier, '../../..'))}`;
  }
  // A file that is rolled back to before it was made is gone.
  if (kind === 'remove' || kind === 'roll back') return rm(path).then(() => '');
  let bytes = await readFile(path);
  const at = usedOffset(bytes, random);
  if (kind === 'flip' && at < bytes.length)
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << random.integer(8)), at);
  if (kind === 'zero') {
    const start = at - (at % SECTOR_BYTES);
    bytes.fill(0, start, Math.min(bytes.length, start + SECTOR_BYTES * pick([1, 8, 16], random)));
  }
  if (kind === 'cut' || kind === 'empty') bytes = bytes.subarray(0, kind === 'cut' ? at : 0);
  await writeFile(path, bytes);
  return kind === 'empty' ? '' : ` at ${at}`;
}

/** Returns the offset of a byte in a sector that holds something. */
function usedOffset(bytes: Buffer, random: Random): number {
  const isUsed = (at: number) => bytes.subarray(at, at + 16).some((byte) => byte !== 0);
  for (let attempt = 0; attempt < 1000; attempt++) {
    const at = random.integer(bytes.length);
    if (isUsed(at)) return at;
  }
  return 0;
}
