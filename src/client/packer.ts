import { isEtcdError, RpcError } from '../protocol/proto/errors.js';

/** The size of a transaction, or of what an item adds to one. */
export interface TransactionSize {
  readonly operations: number;
  readonly bytes: number;
}

/** etcd's default limit of operations, and a margin below its default of 1.5 MiB for a request. */
export const USUAL_LIMITS: TransactionSize = { operations: 128, bytes: 1024 * 1024 };

/** How one kind of items is written. */
export interface Packing<Item, Result> {
  sizeOf(item: Item): TransactionSize;
  /** Items with the same key do not share a transaction. */
  keyOf?(item: Item): string;
  /** Sends one transaction. The server's refusal must be thrown, or be the `cause` of the error. */
  send(items: readonly Item[]): Promise<Result>;
  /** Takes over an item that the server refuses even alone. Default: the error is thrown. */
  onRefused?(item: Item, error: unknown): Promise<Result>;
}

/**
 * Packs items into transactions. A server does not tell its limits, so the packer learns them: after
 * a refusal, which has no effect, it halves the limit and packs the same items again.
 */
export class Packer {
  readonly #limits: { operations: number; bytes: number };

  constructor(limits: Partial<TransactionSize> = {}) {
    this.#limits = { ...USUAL_LIMITS, ...limits };
  }

  /** Sends the items in order, one transaction at a time, and yields the result of each. */
  async *results<Item, Result>(
    batches: AsyncIterable<readonly Item[]> | Iterable<readonly Item[]>,
    packing: Packing<Item, Result>,
  ): AsyncGenerator<Result> {
    const keys = new Set<string>();
    let items: Item[] = [];
    let [operations, bytes] = [0, 0];
    for await (const batch of batches) {
      for (const item of batch) {
        const size = packing.sizeOf(item);
        const key = packing.keyOf?.(item);
        const isFull =
          operations + size.operations > this.#limits.operations ||
          bytes + size.bytes > this.#limits.bytes ||
          (key !== undefined && keys.has(key));
        if (isFull && items.length > 0) {
          yield* this.#send(items, { operations, bytes }, packing);
          [items, operations, bytes] = [[], 0, 0];
          keys.clear();
        }
        items.push(item);
        if (key !== undefined) keys.add(key);
        operations += size.operations;
        bytes += size.bytes;
      }
    }
    if (items.length > 0) yield* this.#send(items, { operations, bytes }, packing);
  }

  /** Like {@link results}, for a caller that needs none. */
  async write<Item>(items: readonly Item[], packing: Packing<Item, void>): Promise<void> {
    for await (const _sent of this.results([items], packing));
  }

  async *#send<Item, Result>(
    items: readonly Item[],
    size: TransactionSize,
    packing: Packing<Item, Result>,
  ): AsyncGenerator<Result> {
    try {
      yield await packing.send(items);
    } catch (error) {
      const limit = exceededLimit(error);
      if (limit === undefined || size[limit] === 0) throw error;
      if (items.length > 1) {
        this.#limits[limit] = Math.min(this.#limits[limit], size[limit] / 2);
        yield* this.results([items], packing);
      } else {
        if (packing.onRefused === undefined) throw error;
        yield await packing.onRefused(items[0] as Item, error);
      }
    }
  }
}

/** Returns the limit for which a transaction was refused, or undefined after any other error. */
export function exceededLimit(error: unknown): keyof TransactionSize | undefined {
  const refusal = error instanceof Error && !(error instanceof RpcError) ? error.cause : error;
  if (isEtcdError(refusal, 'TooManyOps')) return 'operations';
  if (isEtcdError(refusal, 'RequestTooLarge')) return 'bytes';
  // gRPC has a limit of its own on both ends. The server's is 512 KiB above that of a request.
  const isOfGrpc = refusal instanceof RpcError && /message larger than max/.test(refusal.message);
  return isOfGrpc ? 'bytes' : undefined;
}
