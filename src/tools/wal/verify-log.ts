import { join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { findLog, type LogFiles, NoLogError } from '../../storage/offline/find-log.js';
import { LogReader } from '../../storage/offline/log-reader.js';
import type {
  LogDamage as DamagedPart,
  ScannedRecord,
} from '../../storage/offline/scan-records.js';
import { decodeLogEntry, type HardState, RecordType } from '../../storage/wal/record-types.js';
import { checkSnapshots, type SnapshotFacts } from './check-snapshots.js';
import { Contradiction, LogCheck, type LogExtent } from './log-check.js';

/** Readable records that follow a damaged region. */
interface RecordsBehind {
  /** Offset of the first of these records in the file. */
  readonly offset: number;
  readonly records: number;
  /** Indexes of the first and last entry in these records; 0 if they contain no entries. */
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/** The location of a record that cannot be read. */
export interface LogDamage {
  readonly file: string;
  /** Offset of the record in the file. */
  readonly offset: number;
  /** Number of the record in the file, starting at 1. */
  readonly record: number;
  readonly reason: string;
}

interface SegmentFacts {
  readonly name: string;
  /** Number of valid records. */
  readonly records: number;
  /** Offset of the end of the last valid record. */
  readonly usedBytes: number;
}

/** The result of checking a log. */
export interface LogVerdict {
  readonly directory: string;
  readonly isSound: boolean;
  /** The first damage that was found. */
  readonly damage: LogDamage | undefined;
  /**
   * Set if the log ends within a record, as after a crash. Nothing that was acknowledged is lost,
   * and the next start removes the incomplete record.
   */
  readonly torn: LogDamage | undefined;
  /** Readable records after the damage, in the same file. */
  readonly behind: RecordsBehind | undefined;
  readonly segments: readonly SegmentFacts[];
  /** The entries before the damage. */
  readonly extent: LogExtent;
  readonly hardState: HardState;
  /** Undefined if the directory of the `.snap` files is unknown. */
  readonly snapshots: readonly SnapshotFacts[] | undefined;
  /** Contradictions between records that are valid in themselves. */
  readonly problems: readonly string[];
}

/** Called with the number of bytes that were checked and the size of all files. */
type Progress = (done: number, total: number) => void;

export interface CheckedLog {
  /** The caller must close it. */
  readonly reader: LogReader;
  readonly verdict: LogVerdict;
}

export interface LogCheckOptions {
  /** The directory of the `.snap` files. Default: the one beside the log, if there is one. */
  readonly snapDirectory?: string | undefined;
  readonly onProgress?: Progress | undefined;
  /** Gets each entry up to the first damage, also those that a later leader has replaced. */
  readonly onEntry?: ((entry: EntryFields) => void) | undefined;
}

/**
 * Checks a log: record frames, CRCs, metadata and record types; the order of files, entries, terms
 * and commits; and the `.snap` files that the records refer to. Takes no locks and changes nothing.
 * @param path a data directory, a WAL directory, or a file of a log
 * @throws NoLogError, ErrnoException
 */
export async function inspectLog(fs: Fs, path: string, onProgress?: Progress): Promise<LogVerdict> {
  const { reader, verdict } = await openCheckedLog(fs, path, { onProgress });
  await reader.close();
  return verdict;
}

/** Like {@link inspectLog}, but leaves the log open, so that the caller can read its entries. */
export async function openCheckedLog(
  fs: Fs,
  path: string,
  { snapDirectory, onProgress, onEntry }: LogCheckOptions,
): Promise<CheckedLog> {
  if ((await fs.stat(path)) === undefined) throw new NoLogError(`"${path}" does not exist`);
  const files = await findLog(fs, path);
  const records = new RecordCheck();
  const reader = await LogReader.open(fs, files, {
    onProgress,
    onRecord: (record) => {
      records.take(record);
      if (record.type === RecordType.Entry && records.damage === undefined)
        onEntry?.(decodeLogEntry(record.data));
    },
    onDamage: (part) => records.takeDamage(part),
  });
  try {
    const snap = snapDirectory ?? (await snapDirectoryBeside(fs, files));
    return { reader, verdict: await verdictOf(fs, reader, records, snap) };
  } catch (error) {
    await reader.close();
    throw error;
  }
}

async function snapDirectoryBeside(fs: Fs, files: LogFiles): Promise<string | undefined> {
  const snap = join(files.directory, '..', 'snap');
  return files.isWhole && (await fs.stat(snap)) !== undefined ? snap : undefined;
}

async function verdictOf(
  fs: Fs,
  { files, outline }: LogReader,
  records: RecordCheck,
  snap: string | undefined,
): Promise<LogVerdict> {
  const { check, damage, behind } = records;
  const isWhole = damage === undefined;
  const { commit } = check.hardState;
  // A log is too short if it says that entries are committed which it lacks. But if the user named
  // a single file without any entries, its commit index may refer to entries of the file before it.
  const isShort = isWhole && commit > check.lastIndex && (files.isWhole || check.lastIndex > 0);
  const found = snap === undefined ? undefined : await checkSnapshots(fs, snap, outline, isWhole);
  const problems = [
    ...(isShort
      ? [`entries up to ${commit} are committed, but the log ends at ${check.lastIndex}`]
      : []),
    ...(found?.problems ?? []),
  ];
  const [only] = files.files;
  return {
    directory: files.isWhole || only === undefined ? files.directory : only.path,
    isSound: isWhole && problems.length === 0,
    damage,
    torn: isWhole && outline.torn !== undefined ? records.siteOf(outline.torn) : undefined,
    behind,
    segments: outline.segments.map(({ name, records, usedBytes }) => ({
      name,
      records,
      usedBytes,
    })),
    extent: check.extent,
    hardState: check.hardState,
    snapshots: found?.snapshots,
    problems,
  };
}

/**
 * Checks the records up to the first damage. Of the records after the damage, it counts those that
 * are in the same file, to tell the user how much is still readable.
 */
class RecordCheck {
  readonly check = new LogCheck();
  damage: LogDamage | undefined;
  behind: RecordsBehind | undefined;
  #file = '';
  /** The number of sound records so far in the file that is being read, `#file`. */
  #records = 0;

  take(record: ScannedRecord): void {
    const { file, offset } = record;
    if (this.damage !== undefined) {
      if (file.name === this.damage.file && offset > this.damage.offset) this.#takeBehind(record);
      return;
    }
    if (file.name !== this.#file) [this.#file, this.#records] = [file.name, 0];
    try {
      this.check.take(record, this.#records);
      this.#records += 1;
    } catch (error) {
      if (!(error instanceof Contradiction || error instanceof DecodeError)) throw error;
      const reason =
        error instanceof DecodeError ? `wal: cannot decode record: ${error.reason}` : error.message;
      this.damage = this.siteOf({ file: file.name, offset, reason });
    }
  }

  takeDamage(part: DamagedPart): void {
    this.damage ??= this.siteOf(part);
  }

  /**
   * Returns the location of a fault with the number of its record in the file. The fault is taken
   * to follow directly on the sound records that have been counted so far.
   */
  siteOf({ file, offset, reason }: Omit<LogDamage, 'record'>): LogDamage {
    return { file, offset, record: (file === this.#file ? this.#records : 0) + 1, reason };
  }

  #takeBehind({ type, data, offset }: ScannedRecord): void {
    const index = type === RecordType.Entry ? indexOf(data) : 0;
    const before = this.behind ?? { offset, records: 0, firstIndex: 0, lastIndex: 0 };
    this.behind = {
      offset: before.offset,
      records: before.records + 1,
      firstIndex: before.firstIndex || index,
      lastIndex: index || before.lastIndex,
    };
  }
}

/** Returns 0 if the data is no entry. */
function indexOf(data: Buffer): number {
  try {
    return decodeLogEntry(data).index;
  } catch (error) {
    if (error instanceof DecodeError) return 0;
    throw error;
  }
}
