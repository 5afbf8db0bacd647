import { fieldOf } from './message-table.js';
import { BinaryReader } from './wire/reader.js';

const HEADER = fieldOf('etcdserverpb.WatchResponse', 'header').tag;
const WATCH_ID = fieldOf('etcdserverpb.WatchResponse', 'watch_id').tag;
const CREATED = fieldOf('etcdserverpb.WatchResponse', 'created').tag;
const CANCELED = fieldOf('etcdserverpb.WatchResponse', 'canceled').tag;
const COMPACT_REVISION = fieldOf('etcdserverpb.WatchResponse', 'compact_revision').tag;
const CANCEL_REASON = fieldOf('etcdserverpb.WatchResponse', 'cancel_reason').tag;
const REVISION = fieldOf('etcdserverpb.ResponseHeader', 'revision').tag;

/** What a WatchResponse says about its watcher. */
export interface WatchAnswer {
  watchId: bigint;
  revision: number;
  created: boolean;
  canceled: boolean;
  compactRevision: number;
  reason: string;
}

/**
 * Reads the fields before the events, in a WatchResponse that this server encoded. This is
 * sufficient because the server encodes fields in order.
 */
export function readWatchAnswer(message: Uint8Array): WatchAnswer {
  const reader = new BinaryReader(message);
  const answer: WatchAnswer = {
    watchId: 0n,
    revision: 0,
    created: false,
    canceled: false,
    compactRevision: 0,
    reason: '',
  };
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag === HEADER) answer.revision = readRevision(reader);
    else if (tag === WATCH_ID) answer.watchId = reader.int64();
    else if (tag === CREATED) answer.created = reader.bool();
    else if (tag === CANCELED) answer.canceled = reader.bool();
    else if (tag === COMPACT_REVISION) answer.compactRevision = reader.int64Saturated();
    else if (tag === CANCEL_REASON) answer.reason = reader.string();
    else break;
  }
  return answer;
}

function readRevision(reader: BinaryReader): number {
  const outerEnd = reader.len;
  const end = reader.enter(reader.lengthPrefix());
  let revision = 0;
  while (reader.pos < end) {
    const tag = reader.tag();
    if (tag === REVISION) revision = reader.int64Saturated();
    else reader.skip(tag);
  }
  reader.leave(outerEnd);
  return revision;
}
