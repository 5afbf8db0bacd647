import { fieldOf } from '../../protocol/proto/message-table.js';

/** The header has the same field in all responses. */
const HEADER = fieldOf('etcdserverpb.PutResponse', 'header').tag;
const REVISION = fieldOf('etcdserverpb.ResponseHeader', 'revision').tag;

/**
 * Returns the revision in the header of a response that this server encoded; 0 if there is no
 * revision. The bytes are read directly, because a general decoder would cost as much as the rest
 * of the log line.
 */
export function revisionOf(bytes: Uint8Array): number {
  // The header has at most four numbers of ten bytes, so its length takes one byte.
  if (bytes[0] !== HEADER) return 0;
  const end = 2 + (bytes[1] ?? 0);
  let at = 2;
  while (at < end && bytes[at] !== REVISION) {
    at += 1;
    while ((bytes[at] ?? 0) >= 0x80) at += 1;
    at += 1;
  }
  if (at >= end) return 0;
  let revision = 0;
  let unit = 1;
  for (at += 1; ; at++) {
    const byte = bytes[at] ?? 0;
    revision += (byte & 0x7f) * unit;
    if (byte < 0x80) return revision;
    unit *= 128;
  }
}

/** Returns `,"revision":7`, or an empty string if the response header contains no revision. */
export function revisionMember(response: Uint8Array): string {
  const revision = revisionOf(response);
  return revision === 0 ? '' : `,"revision":${revision}`;
}
