import { Spool } from '../../../base/platform/files/spool.js';
import { hashOf } from '../../../base/value-hash.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { KeySource } from '../../sources/source.js';

/** So much of one source's values stays in memory. A usual namespace then needs no file. */
const MAX_MEMORY_BYTES = 16 * 1024 * 1024;

const bySource = new WeakMap<KeySource, WeakRef<HeldValues>>();
/** A plan has no end at which it could close its file: its report still refers to its objects. */
const unused = new FinalizationRegistry<Spool>((spool) => spool.close());

/**
 * The values that plans have read from one source, and need later. A plan must not read them again,
 * because a compaction of the source could then stop it half-way. So they wait in a spool, as they
 * are stored: an encrypted value stays encrypted.
 */
export class HeldValues {
  readonly #spool = new Spool(MAX_MEMORY_BYTES);
  /** By the hash of the value. A plan meets most values several times, and so does its rehearsal. */
  readonly #readers = new Map<string, () => Buffer>();

  private constructor() {
    unused.register(this, this.#spool);
  }

  static of(source: KeySource): HeldValues {
    const values = bySource.get(source)?.deref() ?? new HeldValues();
    bySource.set(source, new WeakRef(values));
    return values;
  }

  /**
   * Returns an equal key-value that shares no memory with a response. Each use of its `value` may
   * read the temporary file.
   * @throws ToolError if that file cannot be written
   */
  hold(keyValue: KeyValue): KeyValue {
    const { key, value, createRevision, modRevision, version, lease } = keyValue;
    const hash = hashOf(value);
    if (!this.#readers.has(hash)) this.#readers.set(hash, this.#spool.add(value));
    // Reading through this object keeps it alive, and so the file open.
    const values = this;
    return {
      // `Buffer.from` would put the key into a shared block, and keep the values beside it alive.
      key: Buffer.alloc(key.length, key),
      createRevision,
      modRevision,
      version,
      lease,
      get value(): Buffer {
        return (values.#readers.get(hash) as () => Buffer)();
      },
    };
  }
}
