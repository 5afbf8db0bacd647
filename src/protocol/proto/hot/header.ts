import { writeBytes } from '../../../base/bytes.js';
import {
  bytesFieldSize,
  optionalBigintFieldSize,
  optionalNumberFieldSize,
  writeLengthPrefix,
  writeOptionalBigintField,
  writeOptionalNumberField,
} from '../wire/fields.js';

/**
 * Encodes the response headers of one member. The ids are encoded once. The last header is cached,
 * because many responses have the same revision and term.
 */
export class ResponseHeaderEncoder {
  readonly #ids: Buffer;
  #lastRevision = -1;
  #lastTerm = -1;
  #last: Buffer;

  constructor(clusterId: bigint, memberId: bigint) {
    const ids = Buffer.alloc(
      optionalBigintFieldSize(clusterId) + optionalBigintFieldSize(memberId),
    );
    const offset = writeOptionalBigintField(ids, 0, 1, clusterId);
    writeOptionalBigintField(ids, offset, 2, memberId);
    this.#ids = ids;
    this.#last = ids;
  }

  /**
   * Returns the encoded ResponseHeader. A revision of 0 is omitted, as in responses of the Cluster
   * service. The buffer is shared with other callers, so do not change it.
   */
  encode(revision: number, raftTerm: number): Buffer {
    if (revision === this.#lastRevision && raftTerm === this.#lastTerm) return this.#last;
    const buffer = Buffer.allocUnsafe(this.#size(revision, raftTerm));
    this.#write(buffer, 0, revision, raftTerm);
    this.#lastRevision = revision;
    this.#lastTerm = raftTerm;
    this.#last = buffer;
    return buffer;
  }

  /** Encodes a response that contains only a header, in its field 1. */
  encodeResponse(revision: number, raftTerm: number): Buffer {
    const size = this.#size(revision, raftTerm);
    const buffer = Buffer.allocUnsafe(bytesFieldSize(size));
    this.#write(buffer, writeLengthPrefix(buffer, 0, 1, size), revision, raftTerm);
    return buffer;
  }

  #size(revision: number, raftTerm: number): number {
    return this.#ids.length + optionalNumberFieldSize(revision) + optionalNumberFieldSize(raftTerm);
  }

  #write(buffer: Buffer, start: number, revision: number, raftTerm: number): void {
    const offset = writeOptionalNumberField(
      buffer,
      writeBytes(buffer, start, this.#ids),
      3,
      revision,
    );
    writeOptionalNumberField(buffer, offset, 4, raftTerm);
  }
}

/** Encodes a header that contains only a revision, as in the responses inside a transaction. */
export function encodeRevisionHeader(revision: number): Buffer {
  const buffer = Buffer.allocUnsafe(optionalNumberFieldSize(revision));
  writeOptionalNumberField(buffer, 0, 3, revision);
  return buffer;
}
