import { WalError } from './wal-error.js';

/** The name of a WAL file: `<sequence>-<index>.wal`, both as 16 hexadecimal digits. */
export interface SegmentName {
  readonly name: string;
  /** Sequence number of the segment in the log, starting at 0. */
  readonly sequence: number;
  /** Index of the first entry that the segment may contain. */
  readonly index: number;
}

const SEGMENT_NAME = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;
const DIGITS = 16;

export function segmentName(sequence: number, index: number): SegmentName {
  return { name: `${hex16(sequence)}-${hex16(index)}.wal`, sequence, index };
}

/** Returns undefined if `name` is not the name of a segment. */
export function parseSegmentName(name: string): SegmentName | undefined {
  const match = SEGMENT_NAME.exec(name);
  const sequence = Number.parseInt(match?.[1] ?? '', 16);
  const index = Number.parseInt(match?.[2] ?? '', 16);
  if (!Number.isSafeInteger(sequence) || !Number.isSafeInteger(index)) return undefined;
  return { name, sequence, index };
}

/** Formats a number for file names, as 16 lower-case hexadecimal digits. */
export function hex16(value: number): string {
  return value.toString(16).padStart(DIGITS, '0');
}

/**
 * Returns the segments that contain the entries after `startIndex`: the last segment whose index is
 * at most `startIndex`, and all following ones. `segments` must be sorted by name.
 *
 * @throws {WalError} file-not-found, sequence-gap
 */
export function segmentsFrom(
  segments: readonly SegmentName[],
  startIndex: number,
): readonly SegmentName[] {
  if (segments.length === 0) throw new WalError('file-not-found', 'wal: file not found');
  const first = segments.findLastIndex((segment) => segment.index <= startIndex);
  if (first < 0) {
    throw new WalError(
      'file-not-found',
      `wal: file not found which matches the snapshot index '${startIndex}'`,
    );
  }
  const chosen = segments.slice(first);
  requireConsecutive(chosen, startIndex);
  return chosen;
}

/** Checks that no segment is missing. As in etcd, a gap after sequence number 0 is not detected. */
function requireConsecutive(segments: readonly SegmentName[], startIndex: number): void {
  let last = 0;
  for (const { name, sequence } of segments) {
    if (last !== 0 && sequence !== last + 1) {
      throw new WalError(
        'sequence-gap',
        `wal: file sequence numbers (starting from ${startIndex}) do not increase continuously`,
        { file: name },
      );
    }
    last = sequence;
  }
}
