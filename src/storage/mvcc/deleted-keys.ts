import type { KeyText } from '../../base/bytes.js';
import { encodeTombstones } from '../../protocol/proto/hot/key-value.js';
import type { DeferredRows, Rows } from '../backend/sorted-rows.js';
import { DeleteEvent } from './delete-event.js';
import { revisionKeyText } from './revision-key.js';
import type { MvccEvent, MvccEvents } from './types.js';

/**
 * Keys that one transaction deleted, with consecutive sub revisions. Their rows and events are
 * created when they are needed: a deletion of many keys would otherwise fill the memory with small
 * objects, and collecting them would delay other requests.
 */
export class DeletedKeys implements DeferredRows<Buffer>, MvccEvents {
  readonly #keys: readonly KeyText[];
  readonly #main: number;
  /** Sub revision of the first key. */
  readonly #sub: number;

  constructor(keys: readonly KeyText[], main: number, sub: number) {
    this.#keys = keys;
    this.#main = main;
    this.#sub = sub;
  }

  get length(): number {
    return this.#keys.length;
  }

  get firstKey(): KeyText {
    return this.#rowKey(0);
  }

  get lastKey(): KeyText {
    return this.#rowKey(this.length - 1);
  }

  createRows(): Rows<Buffer> {
    return {
      keys: this.#keys.map((_, position) => this.#rowKey(position)),
      // A stored tombstone contains only the key. The event also contains mod_revision.
      values: encodeTombstones(this.#keys),
    };
  }

  *[Symbol.iterator](): Generator<MvccEvent> {
    for (const key of this.#keys) yield new DeleteEvent(key, this.#main);
  }

  #rowKey(position: number): KeyText {
    return revisionKeyText(this.#main, this.#sub + position, true);
  }
}

/** The events of a transaction that deleted many keys and may have made other changes. */
export class MixedEvents implements MvccEvents {
  readonly length: number;
  readonly #parts: readonly (MvccEvent | DeletedKeys)[];

  constructor(parts: readonly (MvccEvent | DeletedKeys)[], length: number) {
    this.#parts = parts;
    this.length = length;
  }

  *[Symbol.iterator](): Generator<MvccEvent> {
    for (const part of this.#parts) {
      if (part instanceof DeletedKeys) yield* part;
      else yield part;
    }
  }
}
