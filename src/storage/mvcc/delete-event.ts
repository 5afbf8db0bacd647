import type { KeyText } from '../../base/bytes.js';
import { encodeDeletedKeyValue } from '../../protocol/proto/hot/key-value.js';
import type { MvccEvent } from './types.js';

/** A deletion. Its KeyValue is encoded only on request. */
export class DeleteEvent implements MvccEvent {
  readonly key: KeyText;
  readonly modRevision: number;

  constructor(key: KeyText, modRevision: number) {
    this.key = key;
    this.modRevision = modRevision;
  }

  get isDelete(): boolean {
    return true;
  }

  get isCreate(): boolean {
    return false;
  }

  get keyValue(): Buffer {
    return encodeDeletedKeyValue(this);
  }
}
