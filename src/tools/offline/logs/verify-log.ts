import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../../base/logger.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import type { RecordFields } from '../../../protocol/proto/hot/record.js';
import { LENGTH_FIELD_BYTES } from '../../../storage/wal/frame.js';
import {
  type RecordPosition,
  readRecords,
  type WalEnd,
} from '../../../storage/wal/record-reader.js';
import {
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
  type WalIdentity,
} from '../../../storage/wal/record-types.js';
import type { SegmentName } from '../../../storage/wal/segment-name.js';
import { listSegments } from '../../../storage/wal/segments.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { checkSnapshots, type SnapshotFacts } from './check-snapshots.js';
import { Contradiction, LogCheck, type LogExtent } from './log-check.js';
import { snapDirectoryOf, walDirectoryOf } from './log-directory.js';
import { type RecordsBehind, scanBehind } from './scan-behind.js';

const CHUNK_BYTES = 1024 * 1024;
/** Records start at offsets that are multiples of this number. */
const FRAME_ALIGNMENT = 8;
/**
 * How long to wait for a running member to finish a write, in milliseconds. An unfinished write can
 * look like damage.
 */
const SETTLE_MILLIS = 50;
const MAX_LOOKS = 5;

/** The location of a record that cannot be read. */
export interface LogDamage {
  readonly file: string;
  /** Offset of the record in the file. */
  readonly offset: number;
  /** Number of the record in the file, starting at 1. */
  readonly record: number;
  readonly reason: string;
}

export interface SegmentFacts {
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
  readonly identity: WalIdentity;
  /** The entries before the damage. */
  readonly extent: LogExtent;
  readonly hardState: HardState;
  /** Undefined if the directory of the `.snap` files is unknown. */
  readonly snapshots: readonly SnapshotFacts[] | undefined;
  /** Contradictions between records that are valid in themselves. */
  readonly problems: readonly string[];
}

/** There is no log at the path. */
export class NoLogError extends Error {
  override readonly name = 'NoLogError';
}

/** Called with the number of bytes that were checked and the size of all files. */
type Progress = (done: number, total: number) => void;

/**
 * Like {@link inspectLog}, for a member that may be running. Repeats the check until it finds no
 * damage or the same damage is found twice in a row, but makes at most {@link MAX_LOOKS} checks. A
 * single check may find damage because a write is not visible all at once.
 * @throws NoLogError, ErrnoException
 */
export async function verifyLog(fs: Fs, path: string, onProgress?: Progress): Promise<LogVerdict> {
  let verdict = await inspectLog(fs, path, onProgress);
  for (let look = 1; look < MAX_LOOKS && !verdict.isSound; look++) {
    await sleep(SETTLE_MILLIS);
    const again = await inspectLog(fs, path, onProgress);
    if (isSamePlace(again.damage, verdict.damage)) return again;
    verdict = again;
  }
  return verdict;
}

/**
 * Checks the log in a data directory or WAL directory: record frames, CRCs, metadata and record
 * types; the order of files, entries, terms and commits; and the `.snap` files that the records
 * refer to. Takes no locks and changes nothing.
 * @throws NoLogError, ErrnoException
 */
export async function inspectLog(fs: Fs, path: string, onProgress?: Progress): Promise<LogVerdict> {
  return new LogVerifier(fs, await findLog(fs, path), onProgress).verify();
}

function isSamePlace(left: LogDamage | undefined, right: LogDamage | undefined): boolean {
  return left?.file === right?.file && left?.offset === right?.offset;
}

interface LogPlace {
  readonly wal: string;
  readonly snap: string | undefined;
}

async function findLog(fs: Fs, path: string): Promise<LogPlace> {
  if ((await fs.stat(path)) === undefined) throw new NoLogError(`"${path}" does not exist`);
  const candidates = [
    { wal: walDirectoryOf(path), snap: snapDirectoryOf(path) },
    { wal: path, snap: join(path, '..', 'snap') },
  ];
  for (const { wal, snap } of candidates) {
    if ((await fs.stat(wal))?.isDirectory !== true) continue;
    if ((await listSegments(fs, wal, silentLogger)).length === 0) continue;
    return { wal, snap: (await fs.stat(snap)) === undefined ? undefined : snap };
  }
  throw new NoLogError(`there is no write-ahead log in "${path}"`);
}

class LogVerifier {
  readonly #fs: Fs;
  readonly #place: LogPlace;
  readonly #onProgress: Progress | undefined;
  readonly #check = new LogCheck();
  readonly #segments: SegmentFacts[] = [];
  #damage: LogDamage | undefined;
  #torn: LogDamage | undefined;
  #behind: RecordsBehind | undefined;
  /** Running CRC at the end of the last segment that was read. */
  #crc = 0;

  constructor(fs: Fs, place: LogPlace, onProgress: Progress | undefined) {
    this.#fs = fs;
    this.#place = place;
    this.#onProgress = onProgress;
  }

  async verify(): Promise<LogVerdict> {
    const { wal, snap } = this.#place;
    const segments = await listSegments(this.#fs, wal, silentLogger);
    const sizes: number[] = [];
    for (const { name } of segments) {
      // A running member may have removed the file since it was listed.
      sizes.push((await this.#fs.stat(join(wal, name)))?.size ?? 0);
    }
    const totalBytes = sizes.reduce((sum, size) => sum + size, 0);
    let checkedBytes = 0;
    for (const [at, segment] of segments.entries()) {
      const before = segments[at - 1];
      if (before !== undefined && segment.sequence !== before.sequence + 1) {
        const reason = `the file that comes between ${before.name} and this one is missing`;
        this.#damage = { file: segment.name, offset: 0, record: 1, reason };
      } else {
        await this.#readSegment(segment, segment === segments.at(-1));
      }
      if (this.#damage !== undefined) break;
      checkedBytes += sizes[at] ?? 0;
      this.#onProgress?.(checkedBytes, totalBytes);
    }
    const check = this.#check;
    const isWhole = this.#damage === undefined;
    const problems = isWhole ? commitProblems(check) : [];
    const found =
      snap === undefined ? undefined : await checkSnapshots(this.#fs, snap, check, isWhole);
    problems.push(...(found?.problems ?? []));
    return {
      directory: wal,
      isSound: isWhole && problems.length === 0,
      damage: this.#damage,
      torn: this.#torn,
      behind: this.#behind,
      segments: this.#segments,
      identity: check.identity,
      extent: check.extent,
      hardState: check.hardState,
      snapshots: found?.snapshots,
      problems,
    };
  }

  async #readSegment(segment: SegmentName, isLast: boolean): Promise<void> {
    const { name } = segment;
    const file = await this.#fs.open(join(this.#place.wal, name), { read: true });
    const progress: SegmentProgress = { name, records: 0, last: 0, offset: 0 };
    try {
      let end: WalEnd | undefined;
      try {
        end = await this.#readRecords(segment, progress);
      } catch (error) {
        if (error instanceof WalError) progress.offset = error.offset ?? progress.offset;
        else if (!(error instanceof Contradiction)) throw error;
        this.#damage = siteOf(progress, withoutPlace(error.message));
      }
      this.#segments.push({ name, records: progress.records, usedBytes: progress.offset });
      if (end === undefined) this.#behind = await scanBehind(file, name, progress.offset);
      else await this.#checkEnd(file, end, progress, isLast);
    } finally {
      await file.close();
    }
  }

  async #readRecords(segment: SegmentName, progress: SegmentProgress): Promise<WalEnd> {
    const visit = ({ type, crc, data }: RecordFields, { offset }: RecordPosition): void => {
      progress.offset = offset;
      if (progress.records === 0) this.#checkChain(type, crc);
      this.#check.take({ type, crc, data }, progress.records);
      progress.records += 1;
      progress.last = offset;
    };
    const end = await readRecords(this.#fs, this.#place.wal, [segment], visit);
    this.#crc = end.crc;
    progress.offset = end.offset;
    return end;
  }

  /** Checks that a segment begins with the running CRC of the previous segment. */
  #checkChain(type: number, crc: number): void {
    if (type !== RecordType.Crc || this.#crc === 0 || crc === this.#crc) return;
    throw new Contradiction(
      'walpb: crc mismatch: records at the end of the previous file are missing',
    );
  }

  /**
   * Checks what follows the last record of a segment. A length of zero marks the end, so damage to
   * a length field could hide later records. All bytes after the end must therefore be zero.
   */
  async #checkEnd(
    file: FileHandle,
    { torn }: WalEnd,
    progress: SegmentProgress,
    isLast: boolean,
  ): Promise<void> {
    const { name, offset } = progress;
    if (torn === undefined) {
      if (await isZeroFrom(file, offset)) return;
      // If the end marker has changed, a running member has written more records.
      const ended = await file.read(offset, LENGTH_FIELD_BYTES);
      if (ended.some((byte) => byte !== 0)) return;
    }
    const site = siteOf(
      progress,
      torn?.message ?? 'the unused space after the last record is not zero',
    );
    this.#behind = await scanBehind(file, name, site.offset);
    if (isLast && this.#behind === undefined) this.#torn = site;
    else this.#damage = site;
  }
}

/** Progress of reading a segment. */
interface SegmentProgress {
  readonly name: string;
  /** Number of valid records. */
  records: number;
  /** Offset of the last valid record. */
  last: number;
  /** Current offset. */
  offset: number;
}

/**
 * Returns the location of the damage. The CRC of a record does not cover its length field. A wrong
 * padding length in that field is only noticed at the next record, whose offset is then not
 * aligned. In that case the damage is attributed to the previous record.
 */
function siteOf({ name, records, last, offset }: SegmentProgress, reason: string): LogDamage {
  if (offset % FRAME_ALIGNMENT === 0) return { file: name, offset, record: records + 1, reason };
  return { file: name, offset: last, record: records, reason: `wrong padding: ${reason}` };
}

/** Removes the location from etcd's message, because the location is reported separately. */
function withoutPlace(message: string): string {
  return message.replace(/: in file '[^']*' at position: \d+$/, '');
}

async function isZeroFrom(file: FileHandle, offset: number): Promise<boolean> {
  for (let at = offset; ; ) {
    const chunk = await file.read(at, CHUNK_BYTES);
    if (chunk.length === 0) return true;
    if (!chunk.every((byte) => byte === 0)) return false;
    at += chunk.length;
  }
}

function commitProblems({ hardState, lastIndex }: LogCheck): string[] {
  const { commit } = hardState === EMPTY_HARD_STATE ? { commit: 0 } : hardState;
  if (commit <= lastIndex) return [];
  return [`entries up to ${commit} are committed, but the log ends at ${lastIndex}`];
}
