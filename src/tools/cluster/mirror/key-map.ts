import { startsWith } from '../../../base/bytes.js';
import { prefixRange, type SourceRange } from '../../sources/source.js';

/**
 * Which keys `make-mirror` copies, and what they are called in the destination. With the prefix
 * `/app/` and the destination prefix `/copy/`, the key `/app/a` becomes `/copy/a`.
 */
export class KeyMap {
  /** Empty for all keys. */
  readonly prefix: Buffer;
  /** Replaces the prefix in the destination. */
  readonly destinationPrefix: Buffer;
  readonly range: SourceRange;
  readonly destinationRange: SourceRange;

  constructor(prefix: Buffer, destinationPrefix: Buffer) {
    this.prefix = prefix;
    this.destinationPrefix = destinationPrefix;
    this.range = prefixRange(prefix);
    this.destinationRange = prefixRange(destinationPrefix);
  }

  /** Whether a key of the source is copied. */
  isCopied(key: Buffer): boolean {
    return startsWith(key, this.prefix);
  }

  /** Whether a key of the destination is among those that the mirror writes. */
  isWritten(key: Buffer): boolean {
    return startsWith(key, this.destinationPrefix);
  }

  /** Whether copies would be copied again, or replace originals, if both sides were one cluster. */
  get overlaps(): boolean {
    return this.isCopied(this.destinationPrefix) || this.isWritten(this.prefix);
  }

  destinationKey(key: Buffer): Buffer {
    if (this.prefix.equals(this.destinationPrefix)) return key;
    return Buffer.concat([this.destinationPrefix, key.subarray(this.prefix.length)]);
  }

  sourceKey(key: Buffer): Buffer {
    return Buffer.concat([this.prefix, key.subarray(this.destinationPrefix.length)]);
  }
}
