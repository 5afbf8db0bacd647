import { open, type RootDatabase } from 'lmdb';
import { keyText } from '../../src/base/bytes.js';
import { crc32c } from '../../src/base/crc32c.js';
import { lowerBound } from '../../src/base/sorted-keys.js';
import type { PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeKeyValue, summaryOf } from '../../src/protocol/proto/hot/key-value.js';
import { EventParts, listedEventSize, writeEvent } from '../../src/protocol/proto/hot/watch.js';

const COMMIT_MILLIS = 1000;
const CHECKSUM_BYTES = 4;
/** A watch may start this many revisions back. */
const KEPT_CHANGES = 256;

export interface Row {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The encoded KeyValue; undefined if it was written before the last start. */
  readonly bytes: Buffer | undefined;
}

export interface Watcher {
  readonly key: string;
  /** The end of the watched range. */
  readonly end: string;
  readonly send: (event: Buffer) => void;
}

/**
 * Keeps the newest row of each key in a Map, and adds the new rows to LMDB once a second. Each
 * change has a revision of its own. There are no older revisions, no leases and no compaction.
 */
export class Store {
  revision = 1;
  readonly rows = new Map<string, Row>();
  readonly watchers = new Set<Watcher>();
  readonly #database: RootDatabase<Buffer, number>;
  readonly #changes: EventParts[] = [];
  #unsaved: { readonly revision: number; readonly stored: Buffer }[] = [];
  #sortedKeys: string[] | undefined;

  constructor(path: string) {
    this.#database = open({ path, encoding: 'binary', keyEncoding: 'uint32' });
    for (const { key: modRevision, value } of this.#database.getRange()) {
      const { key, createRevision, version } = summaryOf(value.subarray(0, -CHECKSUM_BYTES));
      this.rows.set(key, { createRevision, modRevision, version, bytes: undefined });
      this.revision = modRevision;
    }
    this.#sortedKeys = [...this.rows.keys()].sort();
  }

  keys(from: string, end: string): string[] {
    if (end === '') return this.rows.has(from) ? [from] : [];
    this.#sortedKeys ??= [...this.rows.keys()].sort();
    const keys = this.#sortedKeys;
    return keys.slice(lowerBound(keys, from), lowerBound(keys, end));
  }

  /** Returns the encoded KeyValue of an existing key. */
  read(key: string): Buffer {
    const { bytes, modRevision } = this.rows.get(key) as Row;
    if (bytes !== undefined) return bytes;
    const shared = this.#database.getBinaryFast(modRevision) as Buffer;
    const length = shared.length - CHECKSUM_BYTES;
    const value = Buffer.from(shared.subarray(0, length));
    if (crc32c(value) !== shared.readUInt32LE(length)) throw new Error('a row is damaged');
    return value;
  }

  put({ key, value, lease }: PutRequest): void {
    const text = keyText(key);
    const old = this.rows.get(text);
    const modRevision = ++this.revision;
    const createRevision = old?.createRevision ?? modRevision;
    const version = (old?.version ?? 0) + 1;
    let stored = key;
    const bytes = encodeKeyValue(
      { key, createRevision, modRevision, version, value, lease },
      (size) => {
        stored = Buffer.allocUnsafe(size + CHECKSUM_BYTES);
        return stored.subarray(0, size);
      },
    );
    stored.writeUInt32LE(crc32c(bytes), bytes.length);
    if (this.#unsaved.push({ revision: modRevision, stored }) === 1) {
      setTimeout(() => this.save(), COMMIT_MILLIS);
    }
    if (old === undefined) this.#sortedKeys = undefined;
    this.rows.set(text, { createRevision, modRevision, version, bytes });
    this.#notify(text, bytes, old?.bytes);
  }

  /** Returns the deleted KeyValue. The key would be back after a restart. */
  delete(key: string): Buffer | undefined {
    if (!this.rows.has(key)) return undefined;
    const previous = this.read(key);
    this.rows.delete(key);
    this.#sortedKeys = undefined;
    this.revision++;
    this.#notify(key, undefined, previous);
    return previous;
  }

  watch(watcher: Watcher, from: number): void {
    this.watchers.add(watcher);
    for (const event of this.#changes) {
      if (from > 0 && event.change.modRevision >= from) deliver(event, watcher);
    }
  }

  save(): Promise<unknown> {
    const rows = this.#unsaved;
    this.#unsaved = [];
    return this.#database.batch(() => {
      for (const { revision, stored } of rows) void this.#database.put(revision, stored);
    });
  }

  #notify(key: string, keyValue: Buffer | undefined, previous: Buffer | undefined): void {
    const isDelete = keyValue === undefined;
    const change = { key, modRevision: this.revision, isDelete, keyValue: keyValue ?? Buffer.of() };
    const event = new EventParts(change, previous);
    if (this.#changes.push(event) === 2 * KEPT_CHANGES) this.#changes.splice(0, KEPT_CHANGES);
    for (const watcher of this.watchers) deliver(event, watcher);
  }
}

function deliver(event: EventParts, watcher: Watcher): void {
  const { key } = event.change;
  if (key < watcher.key || key >= watcher.end) return;
  const bytes = Buffer.allocUnsafe(listedEventSize(event));
  writeEvent(bytes, 0, event);
  watcher.send(bytes);
}
