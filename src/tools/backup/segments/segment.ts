import type { StoredFile } from '../../stores/store.js';

/*
 * A *segment* is a file of changes that the backup follower stores after a full backup. This module
 * builds and parses the names of segments. A name has the revisions and the time that the segment
 * covers, so a listing of the store shows the whole history, and nothing must be decrypted for it.
 * `segment-content.ts` has the format of the content.
 */

/** A point in the history of a cluster. */
export interface Position {
  /** All changes up to this revision are included. */
  readonly revision: number;
  /**
   * Hash of the rows of this revision (`hashRow` in `segment-content.ts`); undefined if it is not
   * known. The next segment records the same hash, which shows that it continues the same history.
   */
  readonly hash: number | undefined;
}

/** A file with the changes of a cluster after a full backup. */
export interface Segment {
  readonly file: string;
  readonly bytes: number;
  /** Name of the full backup that the segment extends. */
  readonly backup: string;
  readonly firstRevision: number;
  /** `end.revision` is `firstRevision - 1` if nothing changed. */
  readonly end: Position;
  /** The history is complete up to this time, in milliseconds since the Unix epoch. */
  readonly untilMillis: number;
  /**
   * Whether the backup follower was still catching up with the cluster when it wrote the segment.
   * It then cannot say up to which time the history is complete, so `untilMillis` is the same as in
   * the previous segment.
   */
  readonly isBehind: boolean;
  readonly isEncrypted: boolean;
}

/** Minimum number of digits of a revision, so that names sort by revision. */
const REVISION_DIGITS = 10;
/** The pattern of a time in the name of a file. */
export const NAME_TIME = String.raw`\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z`;
const SEGMENT_FILE = new RegExp(
  `^(${NAME_TIME})\\.(\\d{10,16})-(\\d{10,16})_(${NAME_TIME})(-behind)?(?:_([0-9a-f]{8}))?\\.log\\.gz(\\.age)?$`,
);

/**
 * Returns the name of a segment's file. The name begins with the name of the full backup, so that
 * both are removed together. It contains everything needed to list or continue the history, so the
 * files need not be read or decrypted. The name of an encrypted segment omits the hash.
 */
export function segmentFile(segment: Omit<Segment, 'file' | 'bytes'>): string {
  const { backup, firstRevision, end, untilMillis, isBehind, isEncrypted } = segment;
  const revisions = [firstRevision, end.revision].map((revision) =>
    String(revision).padStart(REVISION_DIGITS, '0'),
  );
  const until = new Date(untilMillis).toISOString().replaceAll(':', '-');
  const hash = end.hash === undefined || isEncrypted ? '' : `_${hex(end.hash)}`;
  const behind = isBehind ? '-behind' : '';
  return `${backup}.${revisions.join('-')}_${until}${behind}${hash}.log.gz${isEncrypted ? '.age' : ''}`;
}

/** Returns undefined if the file is not a segment. */
export function parseSegment({ name, bytes }: StoredFile): Segment | undefined {
  const match = SEGMENT_FILE.exec(name);
  if (match === null) return undefined;
  const [, backup = '', first, last, until = '', behind, hash, age] = match;
  const untilMillis = millisOfName(until);
  const [firstRevision, revision] = [Number(first), Number(last)];
  if (Number.isNaN(untilMillis) || revision < firstRevision - 1) return undefined;
  const end = { revision, hash: hash === undefined ? undefined : Number.parseInt(hash, 16) };
  const isBehind = behind !== undefined;
  return {
    file: name,
    bytes,
    backup,
    firstRevision,
    end,
    untilMillis,
    isBehind,
    isEncrypted: age !== undefined,
  };
}

/**
 * Returns the name of an empty file that records the SHA-256 of an encrypted segment, so that the
 * segment can be checked without its key.
 */
export function checksumFile({ file }: Segment, sha256: string): string {
  return `${file}.${sha256}.sha256`;
}

/**
 * Returns the name of the segment that a {@link checksumFile} is for; undefined for other files.
 */
export function checkedFile(name: string): string | undefined {
  return /^(.+\.log\.gz\.age)\.[0-9a-f]{64}\.sha256$/.exec(name)?.[1];
}

/** Parses a time in a file's name, which has hyphens in place of colons. */
export function millisOfName(time: string): number {
  return Date.parse(time.replace(/T(\d\d)-(\d\d)-/, 'T$1:$2:'));
}

/** An empty segment records that the cluster had no change until its time. */
export function isEmptySegment({ firstRevision, end }: Segment): boolean {
  return end.revision < firstRevision;
}

function hex(hash: number): string {
  return hash.toString(16).padStart(8, '0');
}
