import { crc32c } from '../../../src/base/crc32c.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';

/** One operation of a write transaction. */
export type ModelWrite =
  | { readonly kind: 'put'; readonly key: string; readonly value: string; readonly lease: bigint }
  | { readonly kind: 'delete'; readonly key: string; readonly end: string };

/** An expected row of the bucket `key`. */
export interface ModelRow {
  readonly main: number;
  readonly sub: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly keyValue: KeyValue | undefined;
}

export type ModelState = ReadonlyMap<string, ModelRow & { readonly keyValue: KeyValue }>;

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/**
 * A simple model of the store. It keeps the full state at every revision and every row ever
 * written. A compaction only sets {@link compactRevision}.
 */
export class MvccModel {
  readonly #states: ModelState[] = [new Map(), new Map()];
  readonly #rows: ModelRow[] = [];
  compactRevision = -1;

  get currentRevision(): number {
    return this.#states.length - 1;
  }

  stateAt(revision: number): ModelState {
    return this.#states[revision] ?? new Map();
  }

  write(operations: readonly ModelWrite[]): void {
    const main = this.currentRevision + 1;
    const state = new Map(this.stateAt(this.currentRevision));
    const rows: ModelRow[] = [];
    for (const operation of operations) {
      const sub = rows.length;
      if (operation.kind === 'put') {
        const { key } = operation;
        const row = {
          main,
          sub,
          key,
          keyValue: putOver(state.get(key)?.keyValue, operation, main),
        };
        rows.push(row);
        state.set(key, row);
        continue;
      }
      const { key, end } = operation;
      const deleted = [...state.keys()].filter((k) =>
        end === '' ? k === key : k >= key && k < end,
      );
      for (const k of deleted.sort()) {
        rows.push({ main, sub: rows.length, key: k, keyValue: undefined });
        state.delete(k);
      }
    }
    if (rows.length > 0) {
      this.#states.push(state);
      this.#rows.push(...rows);
    }
  }

  /** Returns the rows that remain after a finished compaction. */
  survivingRows(): ModelRow[] {
    const compacted = this.compactRevision;
    const visible = this.stateAt(Math.max(0, compacted));
    return this.#rows.filter(
      (row) =>
        row.main > compacted ||
        visible.get(row.key) === row ||
        (row.main === compacted && row.keyValue === undefined),
    );
  }

  /**
   * Computes the result of HashKV from all rows ever written.
   *
   * Covers the rows after `compactRevision` up to `revision`, and the older rows that are visible
   * at `revision`. If no key is visible at `revision`, a HashKV request covers all older rows that
   * still exist. The hash that a compaction computes covers those older rows only if no key was
   * deleted at `revision`, because the compaction keeps the row of such a deletion.
   */
  hashAt(revision: number, compactRevision: number, isTakenByCompaction = false): number {
    const keep = new Map<string, ModelRow>(this.stateAt(revision));
    if (isTakenByCompaction) {
      for (const row of this.#rows) {
        if (row.main === revision && row.keyValue === undefined && !keep.has(row.key)) {
          keep.set(row.key, row);
        }
      }
    }
    const compacted = this.stateAt(Math.max(0, compactRevision));
    let crc = crc32c(bytes('key'));
    for (const row of this.#rows) {
      const { main, keyValue, key } = row;
      const isOld = main <= compactRevision;
      // If no key is visible at the revision, etcd hashes every row that still exists. An old row
      // still exists if the compaction kept it.
      const isLeftOut = isOld && (keep.size > 0 ? keep : compacted).get(key) !== row;
      if (main > revision || isLeftOut) {
        continue;
      }
      const [rowKey, value] = encodeRow(row);
      if (keyValue !== undefined || main !== compactRevision) {
        crc = crc32c(value, crc32c(rowKey, crc));
      }
    }
    return crc;
  }
}

/** Encodes a row without using the store's code. */
export function encodeRow({ main, sub, key, keyValue }: ModelRow): [Buffer, Buffer] {
  const rowKey = Buffer.alloc(keyValue === undefined ? 18 : 17, 't');
  rowKey.writeBigUInt64BE(BigInt(main), 0);
  rowKey.write('_', 8);
  rowKey.writeBigUInt64BE(BigInt(sub), 9);
  const message = keyValue ?? KeyValue.create({ key: bytes(key) });
  return [rowKey, Buffer.from(KeyValue.encode(message).finish())];
}

function putOver(
  before: KeyValue | undefined,
  { key, value, lease }: Extract<ModelWrite, { kind: 'put' }>,
  main: number,
): KeyValue {
  return {
    key: bytes(key),
    createRevision: before?.createRevision ?? main,
    modRevision: main,
    version: (before?.version ?? 0) + 1,
    value: bytes(value),
    lease,
  };
}
