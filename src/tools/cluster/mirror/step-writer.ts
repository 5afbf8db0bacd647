import { type KeyText, keyText } from '../../../base/bytes.js';
import { quoteGo } from '../../../base/go-format.js';
import { exceededLimit, Packer } from '../../../client/packer.js';
import { operation } from '../../../client/transactions.js';
import type { RequestOp, ResponseOp } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Checkpoint } from './checkpoint.js';
import { isRefusal, MirrorError } from './errors.js';
import type { MirroredLeases } from './mirrored-leases.js';
import type { Position } from './position.js';

/** Estimated size of an operation without its key and value. */
const OPERATION_BYTES = 30;
/**
 * How many times a transaction is tried if the destination lacks one of its leases. The lease is
 * granted again each time, but a short one can expire before the transaction arrives.
 */
const LEASE_ATTEMPTS = 10;
/**
 * Fewer operations than this are never put into nested transactions, because the nesting takes up
 * operations itself and would gain little or nothing; see `#withRoomForCheckpoint`.
 */
const MIN_NESTED_OPERATIONS = 8;

/** A put or a deletion in the destination. */
export interface Write {
  readonly key: Buffer;
  /** Undefined for a deletion. */
  readonly content: { readonly value: Buffer; readonly lease: bigint } | undefined;
}

/**
 * Writes that belong together, such as those of a revision, and the position after them: the
 * revision of the source of which the destination is then a copy (`position.ts`).
 */
export interface Step {
  readonly writes: readonly Write[];
  readonly position: Position;
}

export interface StepWriterOptions {
  readonly checkpoint: Checkpoint;
  /** Undefined if leases are not copied. */
  readonly leases: MirroredLeases | undefined;
  /** Maximum number of writes in a transaction; 0 for no limit. */
  readonly maxTxnOps: number;
  readonly notify: (line: string) => void;
}

/**
 * Writes the changes of a resumable mirror to the destination, in order and one transaction at a
 * time. To keep up with a source that has many writers, it joins several steps in a transaction. It
 * splits a step only if the step is too large for one, so readers of the destination normally see
 * each revision of the source whole.
 */
export class StepWriter {
  readonly #options: StepWriterOptions;
  readonly #maxWrites: number;
  readonly #packer: Packer;
  #isSplitTold = false;
  /** Number of keys that were put, and deleted. */
  readonly counts = { written: 0, deleted: 0 };

  constructor(options: StepWriterOptions) {
    this.#options = options;
    this.#maxWrites = options.maxTxnOps || Number.POSITIVE_INFINITY;
    // Each transaction also writes the position to the checkpoint key (`checkpoint.ts`), which
    // takes one of its operations.
    this.#packer = new Packer({ operations: this.#maxWrites - 1 });
  }

  /** @throws MirrorError */
  write(steps: readonly Step[]): Promise<void> {
    return this.#packer.write(steps, {
      sizeOf: ({ writes }) => ({ operations: writes.length, bytes: sizeOf(writes) }),
      send: (joined) => {
        const writes = lastWrites(joined.flatMap((step) => step.writes));
        const { position } = joined.at(-1) as Step;
        const fits = writes.length <= this.#maxWrites;
        return fits ? this.#commit(writes, position) : this.#split(writes, position);
      },
      onRefused: (step, error) => {
        const writes = lastWrites(step.writes);
        if (writes.length > 1) return this.#split(writes, step.position);
        throw writes[0] && exceededLimit(error) === 'bytes' ? tooLarge(writes[0], error) : error;
      },
    });
  }

  /**
   * Writes one step in parts. The recorded revision does not advance until the last part is
   * written.
   */
  #split(writes: readonly Write[], position: Position): Promise<void> {
    const { checkpoint, notify } = this.#options;
    if (!this.#isSplitTold) {
      notify(
        `the ${writes.length} changes of revision ${position.revision} do not fit into one transaction of the destination; such revisions are written in parts`,
      );
    }
    this.#isSplitTold = true;
    const partial: Position = { ...checkpoint.position, state: 'partial' };
    return this.write(
      writes.map((write, index) => ({
        writes: [write],
        position: index === writes.length - 1 ? position : partial,
      })),
    );
  }

  async #commit(writes: readonly Write[], position: Position): Promise<void> {
    const { checkpoint, leases } = this.#options;
    const ids = new Set(writes.map(({ content }) => content?.lease ?? 0n));
    ids.delete(0n);
    await leases?.provide(ids);
    // The deletion of a key may mean that its lease has ended in the source, so ask which lease
    // each deleted key had. That does not apply while the mirror compares all keys of both
    // clusters: it then deletes keys that only the destination has, whose leases are not the
    // mirror's.
    const asksForLeases = leases !== undefined && checkpoint.position.state !== 'comparing';
    const operations = this.#withRoomForCheckpoint(
      writes.map(({ key, content }) =>
        content === undefined
          ? operation.deleteRange({ key, prevKv: asksForLeases })
          : operation.put({ key, ...content }),
      ),
    );
    for (let attempt = 1; ; attempt++) {
      try {
        const responses = await checkpoint.commit(operations, position);
        for (const id of leasesOfDeleted(responses)) leases?.review(id);
        break;
      } catch (error) {
        if (!isRefusal(error, 'LeaseNotFound') || attempt === LEASE_ATTEMPTS) throw error;
        await leases?.provideAgain(ids);
      }
    }
    for (const { content } of writes) this.counts[content ? 'written' : 'deleted']++;
  }

  /**
   * A revision may have exactly as many operations as a transaction allows, and the checkpoint
   * would be one more. Such operations are put into two nested transactions. etcd counts only the
   * larger of the two towards the limit, which leaves room.
   */
  #withRoomForCheckpoint(operations: RequestOp[]): RequestOp[] {
    const { length } = operations;
    if (length < Math.max(this.#maxWrites, MIN_NESTED_OPERATIONS)) return operations;
    const halves = [operations.slice(0, length >> 1), operations.slice(length >> 1)];
    return halves.map((success) => operation.txn({ success }));
  }
}

/** Returns the last write of each key. A transaction must not write a key twice. */
export function lastWrites(writes: readonly Write[]): Write[] {
  const last = new Map<KeyText, Write>();
  for (const write of writes) last.set(keyText(write.key), write);
  return [...last.values()];
}

export function sizeOf(writes: readonly Write[]): number {
  let bytes = 0;
  for (const { key, content } of writes) {
    bytes += OPERATION_BYTES + key.length + (content?.value.length ?? 0);
  }
  return bytes;
}

function tooLarge({ key, content }: Write, error: unknown): MirrorError {
  return new MirrorError(
    `the key ${quoteGo(key)} with its ${content?.value.length ?? 0} bytes is too large for the destination`,
    "raise the destination's --max-request-bytes and, above 2 MiB, that of this command",
    error,
  );
}

function* leasesOfDeleted(responses: readonly ResponseOp[]): Generator<bigint> {
  for (const { response } of responses) {
    if (response?.$case === 'responseTxn') yield* leasesOfDeleted(response.value.responses);
    if (response?.$case !== 'responseDeleteRange') continue;
    for (const { lease } of response.value.prevKvs) if (lease !== 0n) yield lease;
  }
}
