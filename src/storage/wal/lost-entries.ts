import { join } from 'node:path';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { RecordFields } from '../../protocol/proto/hot/record.js';
import { LENGTH_FIELD_BYTES, METADATA_OFFSET } from './frame.js';
import type { WalContents } from './reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
} from './record-types.js';
import { SegmentWindow } from './segment-window.js';
import { WalError } from './wal-error.js';

/**
 * Refuses a log whose end is not the end of what was acknowledged. A crash can tear only the last
 * write, because a write begins when the one before it is durable. Damage that lies entirely within
 * the last write looks the same, and is not found here.
 *
 * @param writer the program that wrote the log, if that is known
 * @throws {WalError} lost-entries
 */
export async function requireNoLostEntries(
  fs: Pick<Fs, 'open'>,
  directory: string,
  contents: WalContents,
  writer: 'etcd' | 'etcdkit' = 'etcdkit',
): Promise<void> {
  const { tail, torn, hardState } = contents;
  const last = tail.segments.at(-1)?.name ?? '';
  const file = torn?.file ?? last;
  const refuse = (evidence: string): never => {
    throw new WalError(
      'lost-entries',
      `wal: the log ends with entry ${tail.lastIndex} in file '${file}' at position ${tail.offset}, but ${evidence}`,
      { file, offset: tail.offset },
    );
  };
  if (file !== last) refuse('later files exist');
  // A segment gets its name only when its first records are durable.
  if (tail.offset <= METADATA_OFFSET) refuse('the file lacks its first records');
  const commit = hardState?.commit ?? 0;
  if (commit > tail.lastIndex) refuse(`entry ${commit} was committed`);
  const handle = await fs.open(join(directory, file), { read: true });
  try {
    const write = new LastWrite(tail.lastIndex, hardState ?? EMPTY_HARD_STATE, writer === 'etcd');
    const window = new SegmentWindow(handle, await handle.size());
    for await (const record of recordsBehind(window, tail.offset)) {
      const evidence = write.add(record);
      if (evidence !== undefined) refuse(evidence);
    }
    if (window.unreadable !== undefined) refuse('the disk cannot read what follows');
  } finally {
    await handle.close();
  }
}

/** What a record says about the write that contained it. */
type LoggedRecord =
  | { readonly kind: 'entry'; readonly index: number }
  | { readonly kind: 'state'; readonly state: HardState }
  | { readonly kind: 'other' }
  /** Further damage, which may hide any records. */
  | { readonly kind: 'gap' };

/**
 * Checks whether the records behind the end of a log can all belong to one write. A write, also one
 * of etcd, has hard states that needed no sync, and then either entries with an optional hard state,
 * or a hard state with a new term or vote, or a snapshot record.
 *
 * A hard state that etcdkit writes commits only entries of earlier writes, so it proves that they
 * were synced. Those of etcd and of earlier releases may commit the entries of their own write. One
 * that visibly does so proves nothing, and in a log of etcd neither does one that may end its write.
 */
class LastWrite {
  readonly #lastIndex: number;
  readonly #saved: HardState;
  readonly #isOfEtcd: boolean;
  #hasEntry = false;
  /** The lowest index of the entries since the last gap. */
  #lowestIndex = Number.POSITIVE_INFINITY;
  #previous: LoggedRecord['kind'] = 'gap';
  #isComplete = false;

  constructor(lastIndex: number, saved: HardState, isOfEtcd: boolean) {
    this.#isOfEtcd = isOfEtcd;
    this.#lastIndex = lastIndex;
    this.#saved = saved;
  }

  /** Returns the evidence of lost entries that the next record gives, if any. */
  add(record: LoggedRecord): string | undefined {
    const later = 'records of later writes follow';
    const followsState = this.#previous === 'state';
    this.#previous = record.kind;
    if (record.kind === 'gap') {
      this.#lowestIndex = Number.POSITIVE_INFINITY;
      return undefined;
    }
    if (this.#isComplete) return later;
    if (record.kind === 'entry') {
      // The missing entries must have come before the hard state.
      if (followsState && record.index > this.#lastIndex + 1) return later;
      this.#hasEntry = true;
      this.#lowestIndex = Math.min(this.#lowestIndex, record.index);
    } else if (record.kind === 'state') {
      const { term, vote, commit } = record.state;
      // The first write of a cluster, in term 1, always commits its own entries.
      const commitsOwnWrite =
        term === 1 || commit >= this.#lowestIndex || (this.#isOfEtcd && !followsState);
      if (commit > this.#lastIndex && !commitsOwnWrite) return `entry ${commit} was committed`;
      this.#isComplete = this.#hasEntry || term !== this.#saved.term || vote !== this.#saved.vote;
    } else {
      if (this.#hasEntry) return later;
      this.#isComplete = true;
    }
    return undefined;
  }
}

/**
 * Yields the records behind the frame at `end`. A record counts if the CRC of its successor continues
 * its own CRC, or if it is such a successor.
 */
async function* recordsBehind(window: SegmentWindow, end: number): AsyncGenerator<LoggedRecord> {
  let { offset } = await window.search(end + LENGTH_FIELD_BYTES);
  /** The record before `offset`, and what it says if it has not been yielded. */
  let previous: { readonly crc: number; readonly held: LoggedRecord | undefined } | undefined;
  while (offset !== undefined) {
    const frame = await window.read(offset);
    if (frame.kind !== 'record') {
      previous = undefined;
      ({ offset } = await window.search(offset + LENGTH_FIELD_BYTES));
      continue;
    }
    const record = loggedRecord(frame);
    const follows = previous !== undefined && crc32c(frame.data, previous.crc) === frame.crc;
    if (!follows) yield { kind: 'gap' };
    if (follows && previous?.held !== undefined) yield previous.held;
    if (follows && record !== undefined) yield record;
    previous = { crc: frame.crc, held: follows ? undefined : record };
    offset = frame.end;
  }
}

/** Returns undefined if the record's data is damaged. */
function loggedRecord({ type, data }: RecordFields): LoggedRecord | undefined {
  try {
    if (type === RecordType.Entry) return { kind: 'entry', index: decodeLogEntry(data).index };
    if (type === RecordType.State) return { kind: 'state', state: decodeHardState(data) };
    return { kind: 'other' };
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
