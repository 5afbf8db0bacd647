import { join } from 'node:path';
import { silentLogger } from '../../src/base/logger.js';
import type { Fs } from '../../src/base/platform/files/fs.js';
import type { Random } from '../../src/base/platform/random/random.js';
import { readRecords } from '../../src/storage/wal/record-reader.js';
import { decodeLogEntry, RecordType } from '../../src/storage/wal/record-types.js';
import type { SegmentName } from '../../src/storage/wal/segment-name.js';
import { listSegments } from '../../src/storage/wal/segments.js';

export const LOG_DAMAGES = [
  'zeroed block',
  'garbled block',
  'flipped bit',
  'zeroed end',
  'cut end',
  'removed files',
] as const;
export type LogDamage = (typeof LOG_DAMAGES)[number];

const SECTOR_BYTES = 512;
/** The fifth byte of a record's CRC. Only its low four bits belong to the 32 that are read. */
const LAST_CRC_BYTE = 15;
/** A hole leaves this many writes behind it intact. */
const INTACT_WRITES = 3;

interface Place {
  readonly segment: SegmentName;
  readonly offset: number;
}

/**
 * Damages a log at a random place, in a way that leaves a trace on the disk: later writes follow a
 * hole, and a lost end includes an entry that the database has. Returns what was done, or undefined
 * if the log is too short.
 * @param appliedIndex the last entry that the database has
 */
export async function damageLog(
  fs: Fs,
  directory: string,
  damage: LogDamage,
  appliedIndex: number,
  random: Random,
): Promise<string | undefined> {
  const segments = await listSegments(fs, directory, silentLogger);
  const records: Place[] = [];
  const writeEnds: number[] = [];
  let lastApplied = -1;
  let previous = 0;
  await readRecords(fs, directory, segments, ({ type, data }, place) => {
    if (type === RecordType.Entry && decodeLogEntry(data).index <= appliedIndex) {
      lastApplied = records.length;
    }
    if (type === RecordType.State && previous === RecordType.Entry) writeEnds.push(records.length);
    previous = type;
    records.push(place);
  });
  const isHole = damage.endsWith('block') || damage === 'flipped bit';
  const last = isHole ? (writeEnds.at(-INTACT_WRITES - 1) ?? -1) : lastApplied;
  if (last < 0) return undefined;
  // Old records are often not needed any more, so prefer recent ones.
  const chosen = last - Math.floor(random.float() ** 3 * (last + 1));
  const { segment, offset } = records[chosen] as Place;
  const later = segments.filter(({ sequence }) => sequence > segment.sequence);
  if (!isHole) for (const { name } of later) await fs.remove(join(directory, name));
  const path = join(directory, segment.name);
  if (damage === 'removed files') {
    await fs.remove(path);
    await fs.syncDirectory(directory);
    return `removed ${segment.name} and ${later.length} later files`;
  }
  const file = await fs.open(path, { read: true, write: true });
  const size = await file.size();
  const next = records[chosen + 1];
  const recordBytes = next?.segment === segment ? next.offset - offset : 16;
  // Nothing reads the padding, which is shorter than 8 bytes, or most bits of the byte that counts it.
  const drawn = random.integer(recordBytes - 8);
  const at = offset + (drawn === 7 ? 0 : drawn);
  const intact = records[last + 1];
  const limit = intact?.segment === segment ? intact.offset : size;
  const start = at - (at % SECTOR_BYTES);
  const length = Math.min(SECTOR_BYTES * (1 + random.integer(8)), limit - start);
  if (damage === 'zeroed block') await file.write([Buffer.alloc(length)], start);
  else if (damage === 'garbled block') await file.write([random.bytes(length)], start);
  else if (damage === 'flipped bit') {
    const byte = (await file.read(at, 1)).readUInt8(0);
    const bit = random.integer(8) % (drawn === LAST_CRC_BYTE ? 4 : 8);
    await file.write([Buffer.of(byte ^ (1 << bit))], at);
  } else {
    await file.truncate(damage === 'cut end' ? at : start);
    if (damage === 'zeroed end') await file.truncate(size);
  }
  await file.sync();
  await file.close();
  await fs.syncDirectory(directory);
  return `${damage} at ${at} of ${segment.name}`;
}
